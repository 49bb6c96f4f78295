"""A host with several kernels, whose `update-grub` writes a menu in Debian's shape."""

import re

from nodewright.agent.declared.revert.store import Store
from nodewright.agent.host import Host as AgentHost
from nodewright.agent.output import Output
from tests import boot_menus
from tests.unit.revert.hosts import Host

OLD, NEW, LATER = (f"6.1.0-{each}-cloud-amd64" for each in (9, 10, 11))
_UPDATE_GRUB = """#!/bin/sh -e
GRUB_DEFAULT=0
for file in /etc/default/grub.d/*.cfg; do [ ! -e $file ] || . $file; done
entry() {
  echo "menuentry 'Linux' --unrestricted --id '$1' {"
  echo " linux /boot/vmlinuz-$2 ro$GRUB_CMDLINE_LINUX_DEFAULT$3"; echo " initrd /boot/initrd.img-$2"; echo "}"
}
head=$(cat /etc/grub.d/head); set -- $(ls -vr /boot/vmlinuz-*)
{
  echo "${head%@DEFAULT@*}$GRUB_DEFAULT${head#*@DEFAULT@}"
  entry simple ${1#*-}
  echo "submenu 'Advanced' --id advanced {"
  for image; do entry ${image#*-}-advanced ${image#*-}; entry ${image#*-}-recovery ${image#*-} ' single'; done
  echo "}"; cat /etc/grub.d/tail
} >/boot/grub/grub.cfg
"""


class KernelHost(Host):
    """It runs `OLD`. A kernel panics if its initramfs has the word `broken`."""

    def __init__(self, root, programs):
        super().__init__(root, programs)
        self.put("/usr/local/sbin/update-grub", _UPDATE_GRUB, mode=0o755)
        self.put("/etc/grub.d/head", boot_menus.header("@DEFAULT@"))
        self.put("/etc/grub.d/tail", boot_menus.CUSTOM)
        self.install(OLD)
        self.boot()

    @property
    def machine(self):
        return Store.of(AgentHost(self.root), Output()).machine

    @property
    def kernel(self):
        return self.text("/proc/sys/kernel/osrelease")

    def install(self, kernel, initramfs="good"):
        self.put(f"/boot/vmlinuz-{kernel}")
        self.put(f"/boot/initrd.img-{kernel}", initramfs)
        self.update_grub()

    def update_grub(self):
        assert self.sh("/usr/local/sbin/update-grub") == 0

    def boot(self, state="running", command_line=""):
        menu = self.text("/boot/grub/grub.cfg")
        if "submenu" not in menu:
            return super().boot(state, command_line)
        name = re.findall(r'set default="(.*)"', menu)[-1].rpartition(">")[2]
        if (self / "/boot/grub/nodewright.cfg").exists() and "nodewright.cfg" in self.text("/boot/grub/custom.cfg"):
            menu = self.text("/boot/grub/nodewright.cfg")
            name = "nodewright-trial" if (self / "/boot/grub/next").exists() else "nodewright-earlier"
        entry = re.split(f"--id '?{'simple' if name == '0' else name}", menu)[1]
        kernel, arguments, initramfs = re.search(r"linux /boot/vmlinuz-(\S+) (.*)\s+initrd (\S+)", entry).groups()
        super().boot(state, f"BOOT_IMAGE=/boot/vmlinuz-{kernel} {arguments}")
        self.put("/proc/sys/kernel/osrelease", kernel)
        if "broken" in self.text(initramfs):
            assert "panic=10" in arguments, f"the host is lost on {kernel}"
            self.boot()
        return None
