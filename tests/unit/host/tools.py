"""Stand-ins for a host's programs. They follow the manuals and sources; tests/vm runs the real ones."""

import re

from nodewright.agent.declared.machine import Machine, Result
from nodewright.agent.systemd import Systemd

BOOT_ID = "/proc/sys/kernel/random/boot_id"
UNITS = "/usr/lib/systemd/system"


class Tools:
    """Installs programs in a tree. A program is a function of its arguments that returns text or (code, text)."""

    def __init__(self, tree, monkeypatch):
        self.tree, self.calls, self.programs = tree, [], {}
        self.enabled, self.active, self.aliases, self.entry = set(), set(), {}, ["ro"]
        self.installed = {}
        monkeypatch.setattr(Machine, "_call", lambda _, command, *rest: self._run(*command))
        monkeypatch.setattr(Machine, "flush", lambda _: None)
        monkeypatch.setattr(Systemd, "stays_up", lambda *_: 0)
        tree.put(BOOT_ID, "first")
        tree.put("/proc/uptime", "100.0 0")

    def add(self, name, program=lambda *_: ""):
        self.tree.put(f"/usr/bin/{name}")
        self.programs[name] = program

    def ran(self, name):
        return [each for each in self.calls if each[0] == name]

    def apply(self, host, owner="demo/tuning", **options):
        return self.tree.apply(host, owner, live=True, **options)

    def compare(self, host, **options):
        return self.tree.comparison(host, live=True, **options)

    def reboot(self):
        self.tree.put(BOOT_ID, self.tree.text(BOOT_ID) + "+")
        self.tree.put("/proc/cmdline", " ".join(self.entry))

    def _run(self, *command):
        command = command[command.index("--") + 1 :] if command[0] == "systemd-run" else command
        self.calls.append(command)
        result = self.programs[command[0]](*command[1:])
        code, text = result if isinstance(result, tuple) else (0, result or "")
        return Result(command[0], code, text, "")

    def systemd(self, *running):
        (self.tree / "/run/systemd/system").mkdir(parents=True)
        for unit in running:
            self.tree.put(f"{UNITS}/{unit}")
        self.enabled.update(running)
        self.active.update(running)
        self.add("systemctl", self._systemctl)

    def _systemctl(self, verb, *rest):
        name = rest[-1] if rest else ""
        unit = self.aliases[name] if self.aliases.get(name) in self.enabled else name
        found = (self.tree / f"{UNITS}/{unit}").is_file()
        if verb == "show":
            state = "active" if unit in self.active else "inactive"
            return f"Id={unit}\nLoadState={'loaded' if found else 'not-found'}\nActiveState={state}\n"
        if verb == "is-enabled":
            return "alias" if unit != name else "enabled" if unit in self.enabled else "disabled" * found
        changes = {"enable": self.enabled.add, "disable": self.enabled.discard}
        changes |= {"start": self.active.add, "stop": self.active.discard}
        if verb in changes and not found:
            return 5, f"Unit {unit} not found."
        return changes.get(verb, lambda _: None)(unit)

    def modprobe(self, *known):
        def run(*arguments):
            name = arguments[-1]
            if name not in known:
                return 1, f"Module {name} not found"
            if "--remove" in arguments:
                (self.tree / f"/sys/module/{name}/initstate").unlink()
            elif "-n" not in arguments:
                self.tree.put(f"/sys/module/{name}/initstate", "live")
            return ""

        self.add("modprobe", run)

    def update_grub(self, *own):
        def run():
            texts = (path.read_text() for path in sorted((self.tree / "/etc/default/grub.d").glob("*.cfg")))
            self.entry = ["ro", *own, *(word for text in texts for word in text.split("'")[1].split())]
            self.tree.put("/boot/grub/grub.cfg", f"linux /vmlinuz {' '.join(self.entry)}\n")

        run()
        self.add("update-grub", run)

    def grubby(self, defaults):
        """It overwrites every line of /etc/default/grub that begins with GRUB_CMDLINE_LINUX, as that of EL9 does."""

        def edited(words, options):
            gone = options.get("--remove-args", "").split()
            return [each for each in words if each.split("=")[0] not in gone] + options.get("--args", "").split()

        def run(*arguments):
            if arguments == ("--default-kernel",):
                return ""  # these hosts have no kernel in /boot
            options = dict(each.split("=", 1) for each in arguments)
            if "--update-kernel" in options:
                self.entry, text = edited(self.entry, options), self.tree.text("/etc/default/grub")
                if found := re.search('^GRUB_CMDLINE_LINUX="(.+)"', text, re.MULTILINE):
                    line = f'GRUB_CMDLINE_LINUX="{" ".join(edited(found[1].split(), options))}"'
                    self.tree.put("/etc/default/grub", re.sub("(?m)^GRUB_CMDLINE_LINUX.*", line, text))
            return f'args="{" ".join(self.entry)}"\n'

        self.tree.put("/etc/default/grub", defaults)
        self.add("grubby", run)

    def packages(self, manager, **offered):
        """`offered` maps each name that can be installed to the real package and its unit."""

        def install(*arguments):
            for name in (
                [e for e in arguments[arguments.index("install") :][1:] if e[0] != "-"]
                if "install" in arguments
                else ()
            ):
                if name not in offered:
                    return 1, f"Unable to find a match: {name}"
                real, unit = offered[name]
                self.installed[real] = (name, unit)
                self.tree.put(f"{UNITS}/{unit}")
                self.enabled.add(unit)
            return ""

        def query(*arguments):
            name, provided = arguments[-1], [each for each, _ in self.installed.values()]
            if "Provides" in name:
                return "".join(f"installed other (= 1), {each}\n" for each in provided)
            if "--whatprovides" in arguments:
                return int(name not in provided), ""
            if name not in self.installed:
                return 1, ""
            return f"{UNITS}/{self.installed[name][1]}\n" if arguments[0] in ("-L", "-ql") else "installed 1.0\n"

        self.add(manager, install)
        self.add("dpkg-query" if manager == "apt-get" else "rpm", query)
        self.programs["apt-cache"] = lambda *each: "Filename: a.deb\n" * (offered.get(each[-1], "?")[0] == each[-1])
