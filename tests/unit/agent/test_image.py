"""The agent as its image starts it: made by the Dockerfile, in a directory."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.unit.agent.rig import COPY_DIR, Rig, step

ROOT = Path(__file__).resolve().parents[3]


@pytest.fixture
def agent(tmp_path: Path) -> Path:
    """The program that the image's entry point names, without the libraries, which no image package may need."""

    def inside(text: str) -> str:
        return text.replace("/opt/", f"{tmp_path}/opt/").replace("/usr/local/bin/", f"{tmp_path}/bin/")

    last_stage = (ROOT / "deploy/agent/Dockerfile").read_text("utf-8").rpartition("\nFROM ")[2]
    for line in last_stage.splitlines():
        instruction, _, rest = line.partition(" ")
        if instruction == "COPY" and not rest.startswith("--from=libraries "):
            source, target = rest.split()
            path = Path(inside(target))
            if (ROOT / source).is_dir():
                shutil.copytree(ROOT / source, path, ignore=shutil.ignore_patterns("__pycache__"))
            else:
                path.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / source, path)
        elif instruction == "RUN":
            subprocess.run(["/bin/sh", "-c", inside(rest)], check=True)
    program = tmp_path / "bin/nodewright-agent"
    program.write_text(inside(program.read_text("utf-8")), "utf-8")
    return program


def test_a_packages_variables_stop_no_agent_and_reach_its_steps_whatever_their_names(rig: Rig, agent: Path) -> None:
    """AGT-3: the container's environment, which has the package's `env` (CON-21).

    No shell can have a variable `tuning.profile`.
    """
    script = 'note "$1 $PATH ${LC_CTYPE-no locale}"'
    rig.package({"apply": [step("a", arguments=["env:tuning.profile"])]}, scripts={"a.sh": script})
    own = {
        "PATH": "/opt/tuning/bin",
        "PYTHONPATH": "/opt/tuning",
        "PYTHONHOME": "/opt/tuning",
        "tuning.profile": "fast",
    }
    done = subprocess.run(
        [agent, "apply", rig.root, COPY_DIR],
        env={**rig.environment, **own},
        capture_output=True,
        text=True,
        check=False,
        timeout=30,
    )
    assert done.returncode == 0, done.stderr
    assert rig.ran == ["fast /opt/tuning/bin no locale"]
