"""Every check, test and demonstration by name: ``nox -l`` lists them, ``nox`` alone does what CI does.

Sessions run in the environment nox itself runs in, which the Makefile made from the locked requirements: one environment, one set of
versions, and no minutes spent on making seven alike. Call it as ``.venv/bin/nox``.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import IO

import nox

nox.needs_version = ">=2024.10"
nox.options.default_venv_backend = "none"
nox.options.sessions = ["lint", "checks", "other-pythons", "clusters"]
nox.options.error_on_missing_interpreters = False

# A `kill` of nox ends what it runs, as Ctrl-C does; else a playground would stay behind.
signal.signal(signal.SIGTERM, signal.default_int_handler)

_BIN = Path(sys.executable).parent


def _python(session: nox.Session, module: str, *arguments: str, codes: tuple[int, ...] = (0,), **env: str) -> None:
    session.run(
        sys.executable,
        "-m",
        module,
        *arguments,
        env=env,
        success_codes=codes,
        interrupt_timeout=30,
        terminate_timeout=30,
    )


def _build_control_plane(session: nox.Session) -> None:
    """Builds with its progress in sight. Without Go it says so in one line; the tests then skip, or fail when CI is set."""
    _python(session, "controller_runtime.testing.control_plane", codes=(0, 1))


class _Stream(threading.Thread):
    """Commands one after the other until one fails, their output into a file; runs beside others."""

    def __init__(self, name: str, commands: Sequence[Sequence[str]], output: IO[bytes]) -> None:
        super().__init__(name=name, daemon=True)
        self.commands, self.output = commands, output
        self.failed: Sequence[str] | None = None
        self._running: subprocess.Popen[bytes] | None = None
        self._stopped = False

    def run(self) -> None:
        for command in self.commands:
            if self._stopped:
                return
            self._running = subprocess.Popen(
                command, stdout=self.output, stderr=subprocess.STDOUT, start_new_session=True
            )
            if self._running.wait() != 0:
                self.failed = command
                return

    def stop(self) -> None:
        self._stopped = True
        if self._running is not None and self._running.poll() is None:
            os.killpg(
                self._running.pid, signal.SIGINT
            )  # as Ctrl-C does: pytest ends its clusters, and its workers what they play
        self.join(timeout=60)


def _side_by_side(session: nox.Session, **streams: Sequence[Sequence[str]]) -> None:
    """Streams that mostly wait run at once; the output of each is shown whole when it ends."""
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        running = []
        for name, commands in streams.items():
            stream = _Stream(name, commands, stack.enter_context(tempfile.TemporaryFile()))
            stack.callback(stream.stop)
            stream.start()
            running.append(stream)
        session.log(f"Side by side: {', '.join(streams)}")
        failed = []
        while running:
            for stream in [each for each in running if not each.is_alive()]:
                running.remove(stream)
                stream.output.seek(0)
                sys.stdout.write(stream.output.read().decode(errors="replace"))
                session.log(
                    f"{stream.name} {'FAILED' if stream.failed else 'passed'} after {time.monotonic() - began:.0f} s"
                )
                failed += [stream.name] if stream.failed else []
            time.sleep(0.2)
    if failed:
        session.error(f"failed: {', '.join(failed)}")


def _pytest(*arguments: str) -> list[str]:
    return [sys.executable, "-m", "pytest", *arguments]


def _with_what_is_left(command: Sequence[str]) -> list[str]:
    """The command, at the lowest priority. Linux gives each session of processes its own share too, hence the file in /proc."""
    return ["sh", "-c", '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"', "sh", *command]


def _sharing_cores(command: Sequence[str]) -> list[str]:
    """The command, with control planes that share the machine: Go collects garbage more rarely, and takes half of the cores."""
    return ["env", "GOGC=300", f"GOMAXPROCS={max((os.cpu_count() or 1) // 2, 1)}", *command]


_SPREAD = ["-n", "auto", "--dist", "worksteal"]
_UNIT = ["tests/unit", "tests/e2e"]
_LINT = (
    [sys.executable, "-m", "ruff", "check", "."],
    [sys.executable, "-m", "ruff", "format", "--check", "."],
    [str(_BIN / "lint-imports")],
)


@nox.session
def lint(session: nox.Session) -> None:
    """Style, format, and the walls between the packages."""
    for command in _LINT:
        session.run(*command)


@nox.session
def types(session: nox.Session) -> None:
    """Types, strictly."""
    _python(session, "mypy", *session.posargs)


@nox.session
def unit(session: nox.Session) -> None:
    """Tests that need nothing but Python."""
    _python(session, "pytest", *_SPREAD, *(session.posargs or _UNIT))


@nox.session
def checks(session: nox.Session) -> None:
    """`types` and `unit` side by side."""
    _side_by_side(session, types=[[sys.executable, "-m", "mypy"]], unit=[_pytest(*_SPREAD, *_UNIT)])


@nox.session
def quick(session: nox.Session) -> None:
    """Most faults within three minutes and without Go: lint, types, unit tests of the rooms that changed, the embedded cluster."""
    rooms = session.run(sys.executable, "-m", "tests.changed_rooms", silent=True)
    checks = [*_LINT, [sys.executable, "-m", "mypy"], _pytest("-n", "auto", *str(rooms).split())]
    _side_by_side(
        session, checks=checks, embedded=[_pytest("-p", "no:xdist", "--backend", "embedded", "tests/cluster")]
    )


@nox.session(name="other-pythons", python=["3.12", "3.13"], venv_backend="venv", reuse_venv=True)
def other_pythons(session: nox.Session) -> None:
    """The tests of `unit` on the other Pythons that are installed; those that are not are left out."""
    session.install("--quiet", "--require-hashes", "-r", "requirements/dev.txt")
    session.install("--quiet", "--no-deps", "--no-build-isolation", "-e", ".")
    session.run("python", "-m", "pytest", "-n", "auto", *(session.posargs or ["tests/unit"]))


@nox.session
def simulation(session: nox.Session) -> None:
    """The whole operator in virtual time, from 500 seeds, with faults at any request; then with planted bugs, which have to be found."""
    session.run(*_simulation(*session.posargs))


def _simulation(*chosen: str) -> list[str]:
    seeds = os.environ.get("NODEWRIGHT_SIMULATION_SEEDS", "500")
    return [
        "env",
        f"NODEWRIGHT_SIMULATION_SEEDS={seeds}",
        *_pytest(*_SPREAD, *(chosen or ["tests/simulation"])),
    ]


_CONTRACT = ["-n", "3", "--dist", "worksteal", "tests/contract"]
_SEEDS = "tests/simulation/test_simulation.py::test_no_seed_breaks_an_invariant_and_all_converge"
_CHART = ["-p", "no:xdist", "tests/chart"]
_FAULTS = ["-n", "2", "--dist", "worksteal", "tests/faults"]


@nox.session
def clusters(session: nox.Session) -> None:
    """`contract`, `cluster` on either backend, `chart` and `faults`: much of it waits, and `simulation` takes the time that leaves."""
    _build_control_plane(session)
    embedded, control_plane = (
        _pytest("-p", "no:xdist", "--backend", backend, "tests/cluster") for backend in ("embedded", "control-plane")
    )
    # The seeds run first: only their timeout is long enough to get almost no CPU while the other streams are busy.
    seeds, others = _simulation(_SEEDS), _simulation("tests/simulation", "--deselect", _SEEDS)
    _side_by_side(
        session,
        contract=[_sharing_cores(_pytest(*_CONTRACT)), _with_what_is_left(seeds), _with_what_is_left(others)],
        embedded=[_sharing_cores(embedded), _pytest(*_CHART), _sharing_cores(_pytest(*_FAULTS))],
        control_plane=[_sharing_cores(control_plane)],
    )


@nox.session
def contract(session: nox.Session) -> None:
    """What the embedded API server and its controllers are held against the real ones by; mostly waiting, so side by side."""
    _build_control_plane(session)
    _python(session, "pytest", *(session.posargs or _CONTRACT))


@nox.session
def cluster(session: nox.Session) -> None:
    """Tests of behaviour on the embedded cluster and on a real control plane: ``-- --backend embedded`` needs no Go."""
    chosen = list(session.posargs)
    if "embedded" not in chosen and "--backend=embedded" not in chosen:
        _build_control_plane(session)
    where = [] if any(argument.startswith("tests") for argument in chosen) else ["tests/cluster"]
    _python(session, "pytest", "-p", "no:xdist", *chosen, *where)  # all share one cluster and one operator


@nox.session
def faults(session: nox.Session) -> None:
    """Tests that kill, stop and cut what they can, two at a time: each has a control plane of its own."""
    _build_control_plane(session)
    _python(session, "pytest", *(session.posargs or _FAULTS))


@nox.session
def chart(session: nox.Session) -> None:
    """The Helm chart against kustomize's manifests, its schema and a real control plane; Helm is built from its Go module."""
    _build_control_plane(session)
    _python(session, "pytest", *(session.posargs or _CHART))


@nox.session
def manifests(session: nox.Session) -> None:
    """Writes the generated manifests: the CRDs from the models, and the chart's copies of what kustomize applies."""
    _python(session, "nodewright.api.crd")
    files = Path("deploy/chart/files")
    shutil.rmtree(files, ignore_errors=True)
    for folder in ("crds", "deploy/cluster", "deploy/monitoring", "deploy/operator"):
        shutil.copytree(
            folder, files / Path(folder).name, ignore=shutil.ignore_patterns("kustomization.yaml", "legacy")
        )


@nox.session
def e2e(session: nox.Session) -> None:
    """Rollouts on two real kubelets with containerd; needs root, and Debian's packages that the skip names."""
    _build_control_plane(session)
    _python(session, "pytest", "-p", "no:xdist", *(session.posargs or ["tests/kubelets"]))


@nox.session(venv_backend="venv")
def site(session: nox.Session) -> None:
    """The documentation as a site, strictly: a page that a link does not find fails it. build/site."""
    session.install("mkdocs-material==9.8.1")
    # Not --quiet: what is not logged does not fail a strict build.
    session.run(
        "mkdocs",
        "build",
        "--strict",
        "--site-dir",
        "build/site",
        *session.posargs,
        env={"NO_MKDOCS_2_WARNING": "1"},
    )


@nox.session(venv_backend="venv")
def sbom(session: nox.Session) -> None:
    """What is in the operator's image, as CycloneDX: build/sbom.json, of the locked requirements."""
    session.install("cyclonedx-bom==7.5.0")
    Path("build").mkdir(exist_ok=True)
    output = session.posargs[0] if session.posargs else "build/sbom.json"
    session.run(
        "cyclonedx-py", "requirements", "requirements/runtime.txt", "--pyproject", "pyproject.toml",
        "--output-reproducible", "--of", "JSON", "-o", output,
    )  # fmt: skip


@nox.session(venv_backend="venv")
def audit(session: nox.Session) -> None:
    """Known vulnerabilities of the locked requirements; fails where PyPI's advisories are not to be had."""
    session.install("pip-audit==2.10.1")
    session.run(
        "pip-audit", "--strict", "--disable-pip", "--require-hashes", "-r", "requirements/runtime.txt", *session.posargs
    )


@nox.session
def bench(session: nox.Session) -> None:
    """The benchmark: wall, CPU, memory, requests beside a floor; others by name: ``-- admission``, ``costs``, ``fleet`` …"""
    module, arguments = "tests.benchmarks", list(session.posargs)
    if arguments and arguments[0].isidentifier():
        module = f"{module}.{arguments.pop(0)}"
    _python(session, module, *arguments, codes=(0, 1) if module.endswith(("admission", "simulation")) else (0,))


@nox.session
def playground(session: nox.Session) -> None:
    """A control plane, simulated nodes and the operator, until Ctrl-C: ``nox -s playground -- --nodes 50``."""
    _python(session, "nodewright.simulator.playground", *session.posargs)


@nox.session
def kind(session: nox.Session) -> None:
    """A kind cluster with images built from the checkout, and the demonstration rolled out on it; skipped without Docker."""
    missing = [program for program in ("docker", "kind", "kubectl") if shutil.which(program) is None]
    if missing:
        session.skip(f"not on the PATH: {', '.join(missing)}")
    # `kubectl nodewright` is found beside this Python.
    session.run("deploy/kind/run.sh", external=True, env={"PATH": f"{_BIN}{os.pathsep}{os.environ['PATH']}"})


@nox.session
def demo(session: nox.Session) -> None:
    """A rollout on 50 simulated nodes of an embedded cluster, in seconds, and a page that draws it."""
    chosen = session.posargs or ["--nodes", "50", "--report", "rollout.html"]
    _python(session, "nodewright", "simulate", "deploy/samples/demo.yaml", *chosen)


@nox.session(name="demo-control-plane")
def demo_control_plane(session: nox.Session) -> None:
    """A rollout on 20 simulated nodes of a real control plane, watched until it is complete."""
    _python(session, "nodewright.simulator.playground", "--demo", *session.posargs)
