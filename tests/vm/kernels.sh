# shellcheck shell=bash disable=SC2016,SC2034,SC2154
# A variant for build.sh: the kernel of Debian's last point release, with its headers, DKMS and the module `gpu`.
# It leaves security/, a repository with the security archive's kernel and headers, and with an update of `up-fix`.
packages=${packages/linux-image-cloud-amd64/linux-image-cloud-amd64/bookworm}
packages=${packages/,dnf,rpm,createrepo-c/},linux-headers-cloud-amd64/bookworm,dkms

mmdebstrap() {
  mkdir -p security/partial
  command mmdebstrap --customize-hook="APT_CONFIG=\$MMDEBSTRAP_APT_CONFIG apt-get --yes --download-only \
    -o Dir::Cache::archives='$PWD/security' install linux-image-cloud-amd64 linux-headers-cloud-amd64" "$@"
}

small_package() { # VERSION FILE
  printf 'Package: up-fix\nVersion: %s\nArchitecture: all\nMaintainer: tests\nDescription: test\n' "$1" |
    put /tmp/up-fix/DEBIAN/control
  dpkg-deb --build "$root/tmp/up-fix" "$2"
}

customize() {
  ls security/linux-image-[0-9]*.deb # for some days after a point release, there is no newer kernel
  small_package 1 "$root/srv/up-fix.deb"
  small_package 2 security/up-fix.deb
  chroot "$root" dpkg --install /srv/up-fix.deb

  local kernel
  kernel=$(ls "$root/lib/modules")
  echo 'obj-m := gpu.o' | put /usr/src/gpu-1/Makefile
  printf '#include <linux/module.h>\nMODULE_LICENSE("GPL");\n' | put /usr/src/gpu-1/gpu.c
  printf '%s\n' PACKAGE_NAME=gpu PACKAGE_VERSION=1 'BUILT_MODULE_NAME[0]=gpu' 'DEST_MODULE_LOCATION[0]=/updates' \
    AUTOINSTALL=yes | put /usr/src/gpu-1/dkms.conf
  mount -t proc proc "$root/proc"
  chroot "$root" dkms install gpu/1 -k "$kernel"
  umount "$root/proc"

  (
    cd security || exit
    for file in *.deb; do
      dpkg-deb --raw-extract "$file" unpacked # xz is slow under emulation
      dpkg-deb -Zzstd -z3 --build unpacked "$file" >&2
      rm -r unpacked
      printf '%s\nFilename: ./%s\nSize: %s\nSHA256: %.64s\n\n' \
        "$(dpkg-deb --field "$file")" "$file" "$(stat -c%s "$file")" "$(sha256sum <"$file")"
    done >Packages
    printf '%s\n' 'Origin: Debian' 'Label: Debian-Security' 'Suite: oldstable-security' 'Codename: bookworm-security' \
      'Date: Sat, 01 Jan 2000 00:00:00 UTC' SHA256: >Release
    printf ' %.64s %s Packages\n' "$(sha256sum <Packages)" "$(stat -c%s Packages)" >>Release
  )
}
