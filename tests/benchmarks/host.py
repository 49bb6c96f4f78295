"""``python -m tests.benchmarks.host``: what the agent needs to compare 100 files and 100 sysctls, start-up included.

The host is a temporary directory, and its sysctls are plain files. Exits with 1 above a second of CPU or 40 MiB.
"""

import json
import subprocess
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path

from nodewright.agent.declared.contract import VARIABLE, Assignment

COUNT = 100
_AGENT = """
import re, sys, time
from nodewright.agent.main import main
code = main(sys.argv[1:])
print(time.process_time(), re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1])
sys.exit(code)
"""


def main() -> int:
    with tempfile.TemporaryDirectory() as root:
        Path(root, "proc/sys/vm").mkdir(parents=True)
        for number in range(COUNT):
            Path(root, f"proc/sys/vm/key{number}").write_text("0\n")
        declaration = {
            "files": [{"path": f"/etc/many/{number}", "content": "x" * 4096} for number in range(COUNT)],
            "sysctls": {f"vm.key{number}": "1" for number in range(COUNT)},
        }
        Path(root, "host.json").write_text(json.dumps(declaration))
        environment = {VARIABLE: json.dumps(asdict(Assignment("demo/tuning", "1.0.0", f"{root}/host.json")))}
        for name, mode in (("apply", "config"), ("compare", "config-check")):
            output = subprocess.check_output([sys.executable, "-c", _AGENT, mode, root, "/copy"], env=environment)
            seconds, kib = map(float, output.splitlines()[-1].split())
            print(f"{name}: {seconds:.2f} s of CPU, {kib / 1024:.0f} MiB")
    return int(seconds >= 1 or kib >= 40 * 1024)


if __name__ == "__main__":
    sys.exit(main())
