"""Helpers for the tests of host packages: their stages, and package repositories in the guest."""

from pathlib import Path

RECIPES = Path(__file__).parents[2] / "deploy/samples/host"

_INDEX = """
cd /srv/debs
for deb in *.deb; do
  dpkg-deb -f "$deb" | grep .
  printf 'Filename: ./%s\\nSize: %s\\nSHA256: %s\\n\\n' "$deb" $(stat -c%s "$deb") $(sha256sum <"$deb" | cut -c-64)
done >Packages
echo 'deb [trusted=yes] file:/srv/debs ./' >/etc/apt/sources.list.d/tests.list
"""


def stage(quick, name, host, *, mode="config", reboot=False, check=True, **options):
    """Run one stage of a host package."""
    package = {"version": "1.0.0", "host": host} | ({"interrupt": {"type": "reboot"}} if reboot else {})
    result = quick.stage(mode, name, package, check=False, **options)
    print(result.log, flush=True)
    assert not check or result.code == 0, result.log
    return result


def observe(guest, commands):
    """Return each command's output on one line. One connection serves all of them."""
    script = "\n".join(f"echo @@; {{ {command}; }} 2>/dev/null || true" for command in commands.values())
    found = dict(zip(commands, (" ".join(each.split()) for each in guest.sh(script).split("@@")[1:]), strict=True))
    print(found, flush=True)
    return found


def apt_repository(guest, *packages):
    """Offer the guest's spare packages, and a new one for each (name, version, dependencies).

    A new package also provides `<name>-virtual`.
    """
    for name, version, depends in packages:
        control = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: tests\nDescription: test\n"
        control += f"Provides: {name}-virtual\n"
        guest.sh(f"""
rm -rf /tmp/deb; mkdir -p /tmp/deb/DEBIAN /tmp/deb/etc; cd /tmp/deb
printf '{control}{depends and f"Depends: {depends}"}\\n' >DEBIAN/control
echo {version} >etc/{name}.conf; echo /etc/{name}.conf >DEBIAN/conffiles
printf '#!/bin/sh\\necho $NEEDRESTART_SUSPEND $(cat /proc/self/cgroup) >/var/tmp/installer\\n' >DEBIAN/postinst
chmod 755 DEBIAN/postinst; dpkg-deb -Znone -b . /srv/debs
""")
    guest.sh(_INDEX)


def dnf_repository(guest, name, *versions):
    """Offer versions of an empty package, which also provides `<name>-virtual`."""
    spec = f"Name: {name}\nVersion: %v\nRelease: 1\nSummary: test\nLicense: none\nBuildArch: noarch\n"
    guest.write("/tmp/test.spec", f"{spec}Provides: {name}-virtual\n%description\n%files\n")
    for version in versions:
        guest.sh(f"rpmbuild -bb --quiet -D '_topdir /tmp/rpm' -D '_rpmdir /srv/rpms' -D 'v {version}' /tmp/test.spec")
    guest.sh("createrepo_c -q --no-database /srv/rpms")
    guest.write("/etc/yum.repos.d/tests.repo", "[tests]\nname=tests\nbaseurl=file:///srv/rpms\ngpgcheck=0\n")
