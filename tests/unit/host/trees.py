"""A directory that stands for a host. No test here runs a program of this machine's on it."""

import stat
from pathlib import Path

from nodewright.agent.declared.machine import Machine
from nodewright.agent.declared.package import HostPackage, locked
from nodewright.agent.host import Host as HostRoot
from nodewright.agent.output import Output
from nodewright.api.host import Host
from nodewright.api.host_validation import host_faults
from nodewright.api.shape import parse


class Log(Output):
    def __init__(self):
        super().__init__()
        self.text = ""

    def out(self, line):
        self.text += line.decode() + "\n"

    err = out


class Tree:
    def __init__(self, root: Path):
        self.root, self.log = root, Log()
        (root / "var/lib").mkdir(parents=True)

    def __truediv__(self, path):
        return self.root / path.lstrip("/")

    def put(self, path, content="", mode=0o644):
        (self / path).parent.mkdir(parents=True, exist_ok=True)
        (self / path).write_bytes(content if isinstance(content, bytes) else content.encode())
        (self / path).chmod(mode)

    def text(self, path):
        return (self / path).read_bytes().decode()

    def apply(self, host, owner="demo/tuning", **options):
        return self._call(HostPackage.apply, host, owner, **options)

    def compare(self, host, owner="demo/tuning", **options):
        return self.comparison(host, owner, **options).differences

    def comparison(self, host, owner="demo/tuning", **options):
        return self._call(HostPackage.compare, host, owner, **options)

    def _call(self, method, host, owner, *, peers=None, live=False, machine=Machine, **options):
        root = HostRoot(str(self.root))
        with locked(root, self.log) as ledger:
            return method(
                HostPackage(machine(root, ledger, self.log, live, **options), owner, declared(host), peers or {})
            )

    def snapshot(self, *, times=False, state=True):
        found = {}
        for path in self.root.rglob("*"):
            name, status = str(path.relative_to(self.root)), path.lstat()
            if state or not name.startswith("var/lib/nodewright"):
                content = path.readlink() if path.is_symlink() else path.is_file() and path.read_bytes()
                found[name] = (content, stat.filemode(status.st_mode), status.st_uid, status.st_gid)
                found[name] += (status.st_ino, status.st_ctime_ns) if times else ()
        return found


def declared(host):
    parsed = parse(Host, host, path="host")
    assert isinstance(parsed, Host), parsed
    assert list(host_faults(parsed, "host")) == []
    return parsed.declaration


def manifest(name="demo", selector=None, **packages):
    return {
        "apiVersion": "nodewright.nvidia.com/v1alpha1",
        "kind": "NodeWright",
        "metadata": {"name": name},
        "spec": {
            "nodeSelectors": selector or {},
            "interruptionBudget": {"count": 1},
            "packages": {name: {"version": "1.0.0", **package} for name, package in packages.items()},
        },
    }
