# shellcheck shell=bash disable=SC2154
# The variant of build.sh that is unlike Debian: dracut, dnf without apt, tuned and enforcing SELinux.
# As on EKS, a unit writes the kubelet's JSON file and its flags again at each boot, and there is no --config-dir.
packages+=,dracut,dnf-plugins-core,tuned,selinux-policy-default
arguments+=' security=selinux'
export INITRD=No # the kernel's package would build a large one

with_proc() {
  mount -t proc proc "$root/proc"
  chroot "$root" "$@"
  umount "$root/proc"
}

build_initrd() {
  rm -r "$root/etc/initramfs-tools"
  put /etc/dracut.conf.d/small.conf <<'END'
dracutmodules+=" bash base rootfs-block kernel-modules fs-lib "
drivers+=" virtio_pci virtio_blk "
filesystems+=" ext4 "
compress=cat
do_strip=no
END
  kernel=$(ls "$root/lib/modules")
  with_proc dracut --force "/boot/initrd.img-$kernel" "$kernel"
  ln -s "boot/initrd.img-$kernel" "$root/initrd.img"
}

customize() {
  rm "$root"/usr/bin/apt{,-get} "$root/etc/kubernetes/kubelet.yaml"

  echo virtual-guest | put /etc/tuned/active_profile
  echo manual | put /etc/tuned/profile_mode
  sed -i 's/^dynamic_tuning = 1/dynamic_tuning = 0/; s/^sleep_interval = 1/sleep_interval = 10/' \
    "$root/etc/tuned/tuned-main.conf"

  put /usr/local/bin/node-config 755 <<'END'
#!/bin/sh
set -e
mkdir -p /etc/kubernetes/kubelet
cat >/etc/kubernetes/kubelet/config.json <<'JSON'
{
    "kind": "KubeletConfiguration",
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "authentication": {"anonymous": {"enabled": true}, "webhook": {"enabled": false}},
    "authorization": {"mode": "AlwaysAllow"},
    "cgroupDriver": "systemd",
    "cpuCFSQuota": false,
    "evictionHard": {
        "memory.available": "100Mi",
        "nodefs.available": "10%",
        "nodefs.inodesFree": "5%"
    },
    "localStorageCapacityIsolation": false,
    "makeIPTablesUtilChains": false,
    "maxPods": 58,
    "resolvConf": "",
    "runtimeRequestTimeout": "10m"
}
JSON
flags='--config=/etc/kubernetes/kubelet/config.json --kubeconfig=/etc/kubernetes/kubeconfig'
echo "KUBELET_ARGS=\"$flags --node-ip=192.0.2.2 --housekeeping-interval=60s\"" >/etc/kubernetes/kubelet/environment
END
  put /etc/systemd/system/node-config.service <<'END'
[Unit]
Before=kubelet.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/bin/node-config
[Install]
WantedBy=multi-user.target
END
  sed -i '/^ExecStart=/,/--node-ip/c EnvironmentFile=/etc/kubernetes/kubelet/environment\nExecStart=/usr/local/bin/kubelet $KUBELET_ARGS' \
    "$root/etc/systemd/system/kubelet.service"
  chroot "$root" systemctl -q enable node-config tuned

  sed -i 's/^SELINUX=.*/SELINUX=enforcing/' "$root/etc/selinux/config"
  # Debian's rules for tuned do not let it start. So it runs unconfined, like containerd and the kubelet, which have none.
  echo '/usr/sbin/tuned -- system_u:object_r:bin_t:s0' | put /etc/selinux/default/contexts/files/file_contexts.local
  # The confined mount may not read the kubelet's descriptors, which a subPath needs. This copy is not confined.
  install "$root/usr/bin/mount" "$root/usr/local/bin/mount"
  with_proc setfiles -F -e /proc /etc/selinux/default/contexts/files/file_contexts /
}
