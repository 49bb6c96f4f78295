"""``python -m tests.benchmarks.host``: what the agent needs to compare a host, start-up included.

The host is a temporary directory, and its sysctls are plain files. Exits with 1 if comparing takes a second of CPU, or
more than 40 MiB for 100 files and 100 sysctls, or more than 60 MiB for 100 keys in ten files.
"""

import json
import subprocess
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path

import tomlkit
import yaml

from nodewright.agent.declared.contract import VARIABLE, Assignment

COUNT = 100
_AGENT = """
import re, sys, time
from nodewright.agent.main import main
code = main(sys.argv[1:])
print(time.process_time(), re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1])
sys.exit(code)
"""


def files_and_sysctls(root):
    Path(root, "proc/sys/vm").mkdir(parents=True)
    for number in range(COUNT):
        Path(root, f"proc/sys/vm/key{number}").write_text("0\n")
    return {
        "files": [{"path": f"/etc/many/{number}", "content": "x" * 4096} for number in range(COUNT)],
        "sysctls": {f"vm.key{number}": "1" for number in range(COUNT)},
    }


def keys(root):
    """Each file has 300 keys, which is about as many as containerd's full configuration."""
    content = {f"table{table}": {f"key{key}": "some value" for key in range(30)} for table in range(10)}
    texts = [tomlkit.dumps(content), yaml.safe_dump(content), json.dumps(content, indent=2)]
    for number in range(10):
        Path(root, f"file{number}").write_text(texts[number % 3])
    return {
        "configFiles": [
            {"path": f"/file{number}", "set": {name: {"key0": 1} for name in content}} for number in range(10)
        ]
    }


def is_within(furnish, mib):
    with tempfile.TemporaryDirectory() as root:
        Path(root, "host.json").write_text(json.dumps(furnish(root)))
        environment = {VARIABLE: json.dumps(asdict(Assignment("demo/tuning", "1.0.0", f"{root}/host.json")))}
        for name, mode in (("apply", "config"), ("compare", "config-check")):
            output = subprocess.check_output([sys.executable, "-c", _AGENT, mode, root, "/copy"], env=environment)
            seconds, kib = map(float, output.splitlines()[-1].split())
            print(f"{furnish.__name__.replace('_', ' ')}, {name}: {seconds:.2f} s of CPU, {kib / 1024:.0f} MiB")
    return seconds < 1 and kib < mib * 1024


def main() -> int:
    return int(not all([is_within(files_and_sysctls, 40), is_within(keys, 60)]))


if __name__ == "__main__":
    sys.exit(main())
