"""Every check, test suite and demonstration by name: ``nox -l`` lists them, ``nox`` alone is ``make test``.

Sessions run in the environment that the Makefile made from the locked requirements, unless they need other versions.
Call it as ``.venv/bin/nox``. ``tests/tiers.py`` lists the sessions of each make target.
"""

import os
import re
import shutil
import signal
import sys
import tomllib
from collections.abc import Sequence
from pathlib import Path

import nox

from controller_runtime.testing.control_plane import GoMissingError, find_helm, ready_made
from tests import selection

nox.needs_version = ">=2024.10"
nox.options.default_venv_backend = "none"
nox.options.sessions = ["test"]
nox.options.error_on_missing_interpreters = False

# A `kill` of nox ends what it runs, as Ctrl-C does; else a playground would stay behind.
signal.signal(signal.SIGTERM, signal.default_int_handler)

_BIN = Path(sys.executable).parent
_OLDEST_KUBERNETES = "1.30.3"
_SEEDS = int(os.environ.get("NODEWRIGHT_SIMULATION_SEEDS", "500"))
_CORES = os.cpu_count() or 1
_SPREAD = ["-n", "auto", "--dist", "worksteal"]
_UNIT = ["tests/unit", "tests/browser"]
_HISTORIES = "tests/simulation/test_simulation.py"
_FEW_EXAMPLES = {"NODEWRIGHT_FEW_EXAMPLES": "1"}
# Several control planes share the machine: Go collects garbage less often, and each server takes half of the cores.
_SHARED_CORES = {"GOGC": "300", "GOMAXPROCS": str(max(_CORES // 2, 1))}


def _python(session: nox.Session, module: str, *arguments: str, codes: tuple[int, ...] = (0,), **env: str) -> None:
    session.run(
        "python" if session.venv_backend != "none" else sys.executable,
        "-m",
        module,
        *arguments,
        env=env,
        success_codes=codes,
        interrupt_timeout=30,
        terminate_timeout=30,
    )


def _report(session: nox.Session) -> Path:
    """Where `tests/tiers.py` looks for the session's results.

    `other-pythons-3.12` reports as a part of `other-pythons`.
    """
    folder = Path("build/reports", re.sub(r"-3\.\d+$", "", session.name))
    folder.mkdir(parents=True, exist_ok=True)
    return folder / f"{session.name}.xml"


def _pytest(session: nox.Session, paths: Sequence[str], *options: str, **env: str) -> None:
    """Run pytest. Arguments after `--` are added to the options; test paths among them replace `paths`."""
    chosen = [] if any(each.startswith("tests") for each in session.posargs) else paths
    if seed := os.environ.get("NODEWRIGHT_SAMPLE_SEED"):
        options = (f"--hypothesis-seed={seed}", *options)
    _python(session, "pytest", f"--junitxml={_report(session)}", *options, *session.posargs, *chosen, **env)


def _build_control_plane(session: nox.Session, *, newest: bool = False) -> None:
    """Get the programs, with the progress in sight. Without Go the tests then skip, or fail when CI is set."""
    source = ready_made.NEWEST if newest else os.environ.get(ready_made.VARIABLE, "")
    _python(session, "controller_runtime.testing.control_plane", codes=(0, 1), NODEWRIGHT_PROGRAMS=source)


def _installed(session: nox.Session, folder: Path | None, what: str) -> Path:
    """Return the folder of an installation from conda-forge. Without micromamba, the session is skipped."""
    if folder is None and shutil.which("micromamba") is None:
        session.skip(f"micromamba is not on the PATH; it installs {what}")
    if folder is None:
        session.error(f"micromamba could not install {what}")
    return folder


@nox.session
def test(session: nox.Session) -> None:
    """`make test`: the short run."""
    _python(session, "tests.tiers", "test")


@nox.session(name="test-rest")
def test_rest(session: nox.Session) -> None:
    """`make test-rest`: what else every change has to pass."""
    _python(session, "tests.tiers", "test-rest")


@nox.session(name="test-all")
def test_all(session: nox.Session) -> None:
    """`make test-all`: every suite."""
    _python(session, "tests.tiers", "test-all", NODEWRIGHT_PROGRAMS=ready_made.NEWEST)


# --- the suites of `make test`


@nox.session
def lint(session: nox.Session) -> None:
    """Style, format, and the import rules between the packages."""
    _python(session, "ruff", "check", ".")
    _python(session, "ruff", "format", "--check", ".")
    session.run(str(_BIN / "lint-imports"))


@nox.session
def types(session: nox.Session) -> None:
    """mypy, strictly, on the source."""
    _python(session, "mypy", *session.posargs)


@nox.session
def short(session: nox.Session) -> None:
    """The cheap unit tests, the public names, the last release's stored data, and one story of the recipes."""
    _part(session, "short", ["tests/promises", selection.SHORT_STORIES, "tests/unit"], *_SPREAD, **_FEW_EXAMPLES)


@nox.session(name="short-cluster")
def short_cluster(session: nox.Session) -> None:
    """A few rollouts on one real control plane."""
    _build_control_plane(session)
    _part(session, "short", selection.SHORT_CLUSTER, "--backend", "control-plane", **_SHARED_CORES)


def _part(session: nox.Session, part: str, paths: Sequence[str], *options: str, **env: str) -> None:
    _pytest(session, paths, "-m", "not slow", f"--part={part}", *options, **env)


# --- the suites of `make test-rest`


@nox.session
def rest(session: nox.Session) -> None:
    """The unit and compatibility tests that are neither in `short` nor marked `slow`."""
    _part(session, "rest", [*_UNIT, "tests/promises"], *_SPREAD, **_FEW_EXAMPLES)


@nox.session(name="rest-simulation")
def rest_simulation(session: nox.Session) -> None:
    """`simulation-short` without the story of `short`."""
    _part(session, "rest", ["tests/simulation"], *_SPREAD)


def _cluster(session: nox.Session, backend: str, *options: str, **env: str) -> None:
    """Each worker has a cluster and an operator of its own.

    There are more workers than cores, since they mostly wait.
    """
    workers = ["-n", str(min(_CORES + 1, 4))]
    _pytest(session, ["tests/cluster"], *workers, "--backend", backend, *options, **_SHARED_CORES, **env)


@nox.session(name="rest-cluster")
def rest_cluster(session: nox.Session) -> None:
    """`cluster-control-plane` without the rollouts of `short-cluster`."""
    _build_control_plane(session)
    _cluster(session, "control-plane", "-m", "not slow", "--part=rest")


@nox.session
def chart(session: nox.Session) -> None:
    """The Helm chart against kustomize's manifests, its schema and a real control plane."""
    _build_control_plane(session)
    _pytest(session, ["tests/chart"], "-m", "not slow", **_SHARED_CORES)


# --- what `make test-all` adds


def _slow_simulation(session: nox.Session, path: str, *options: str) -> None:
    patience = "--timeout=7200"  # in the background of `make test-all`, it gets little of the CPU
    _pytest(session, [path], *_SPREAD, patience, "-m", "slow", *options, NODEWRIGHT_SIMULATION_SEEDS=str(_SEEDS))


@nox.session(name="histories-long")
def histories_long(session: nox.Session) -> None:
    """A sample of the tables and seeds, or share K of all with NODEWRIGHT_SHARD=K/N; and the planted bugs."""
    _slow_simulation(session, _HISTORIES)


@nox.session(name="stories-long")
def stories_long(session: nox.Session) -> None:
    """The simulation's stories of the recipes that are marked `slow`."""
    _slow_simulation(session, "tests/simulation", f"--ignore={_HISTORIES}")


@nox.session
def contract(session: nox.Session) -> None:
    """Compares the embedded API server and its controllers with the real ones."""
    _build_control_plane(session, newest=True)
    _pytest(session, ["tests/contract"], "-n", "3", "--dist", "worksteal", **_SHARED_CORES)


@nox.session(name="cluster-slow")
def cluster_slow(session: nox.Session) -> None:
    """The tests on a real control plane that are marked `slow`: large fleets, long tables, and the test doubles."""
    _build_control_plane(session)
    _cluster(session, "control-plane", "-m", "slow")


@nox.session(name="chart-slow")
def chart_slow(session: nox.Session) -> None:
    """The chart's tests that are marked `slow`: the platform values on a real control plane."""
    _build_control_plane(session)
    _pytest(session, ["tests/chart"], "-m", "slow")


@nox.session(name="cluster-embedded")
def cluster_embedded(session: nox.Session) -> None:
    """Tests of behaviour on the embedded cluster; needs no Go."""
    _cluster(session, "embedded")


@nox.session(name="cluster-oldest")
def cluster_oldest(session: nox.Session) -> None:
    """`cluster-control-plane` on the oldest Kubernetes that the chart allows; ``-- -m slow`` runs the other tests."""
    programs = _installed(session, ready_made.conda_kubernetes(_OLDEST_KUBERNETES), f"Kubernetes {_OLDEST_KUBERNETES}")
    _build_control_plane(session)  # for etcd
    # These two are about the built programs and the current kubectl, not about the server's version.
    others = [f"--ignore=tests/cluster/test_{name}.py" for name in ("control_plane", "same_as_kubectl")]
    others.append("--ignore=tests/cluster/test_devices.py")  # ResourceSlices are newer
    _cluster(session, "control-plane", "-m", "not slow", *others, NODEWRIGHT_TEST_KUBERNETES=str(programs))


@nox.session
def faults(session: nox.Session) -> None:
    """Tests that kill, stop and disconnect processes, three at a time: each has a control plane of its own."""
    _build_control_plane(session)
    _pytest(session, ["tests/faults"], "-n", "3", "--dist", "worksteal", **_SHARED_CORES)


@nox.session(name="package-managers")
def package_managers(session: nox.Session) -> None:
    """OS updates with the real apt and dnf in a chroot; needs root and mmdebstrap."""
    _pytest(session, ["tests/package_managers"], "-p", "no:xdist")


@nox.session(name="unit-slow")
def unit_slow(session: nox.Session) -> None:
    """The unit and compatibility tests marked `slow`, and the property tests with all their examples."""
    _pytest(session, [*_UNIT, "tests/promises"], *_SPREAD, "-m", "slow or hypothesis")


@nox.session(venv_backend="venv")
def lowest(session: nox.Session) -> None:
    """The tests of `unit` with the lowest version that pyproject.toml allows of each dependency."""
    allowed = tomllib.loads(Path("pyproject.toml").read_text("utf-8"))["project"]["dependencies"]
    tools = r"^(?:pytest[-\w]*|hypothesis|looptime|nox|hatchling|editables)==\S+"
    locked = re.findall(tools, Path("requirements/dev.txt").read_text("utf-8"), re.MULTILINE)
    session.install("--quiet", *(each.replace(">=", "==") for each in allowed), *locked)
    session.install("--quiet", "--no-deps", "--no-build-isolation", "-e", ".")
    _pytest(session, ["tests/unit"], *_SPREAD, "-m", "not slow", **_FEW_EXAMPLES)


@nox.session(name="other-pythons", python=["3.12", "3.13"], venv_backend="venv")
def other_pythons(session: nox.Session) -> None:
    """The tests of `unit` on the other Pythons that are installed; the others are skipped."""
    session.install("--quiet", "--require-hashes", "-r", "requirements/dev.txt")
    session.install("--quiet", "--no-deps", "--no-build-isolation", "-e", ".")
    _pytest(session, ["tests/unit"], *_SPREAD, "-m", "not slow", **_FEW_EXAMPLES)


@nox.session(name="agent-oldest")
def agent_oldest(session: nox.Session) -> None:
    """The agent on Python 3.9, which micromamba installs from conda-forge."""
    programs = _installed(session, ready_made.from_conda_forge("python-3.9", ["python=3.9"]), "Python 3.9")
    tests = ["tests/unit/agent/test_pythons.py", "tests/unit/host/test_libraries.py"]
    _pytest(session, tests, "-k", "[9]", PATH=f"{programs}{os.pathsep}{os.environ['PATH']}")


@nox.session
def release(session: nox.Session) -> None:
    """Builds the wheel, the chart and the krew archive into dist/, and tests them: ``-- --repository OWNER/NAME``."""
    try:
        find_helm()
    except GoMissingError as error:
        session.skip(str(error))
    session.run(sys.executable, "deploy/release.py", *session.posargs)
    _python(session, "pytest", f"--junitxml={_report(session)}", "tests/release", NODEWRIGHT_TEST_DIST="dist")


def _linters(session: nox.Session) -> Path:
    names = ["actionlint", "shellcheck"]
    return _installed(session, ready_made.from_conda_forge("actionlint", names), " and ".join(names))


@nox.session
def workflows(session: nox.Session) -> None:
    """actionlint and shellcheck on the GitHub workflows; micromamba installs them from conda-forge."""
    programs = _linters(session)
    session.run(str(programs / "actionlint"), "-shellcheck", str(programs / "shellcheck"), external=True)


@nox.session
def shellcheck(session: nox.Session) -> None:
    """shellcheck on every shell script; micromamba installs it from conda-forge."""
    program = str(_linters(session) / "shellcheck")
    scripts = [path for folder in ("deploy", "nodewright", "tests") for path in sorted(Path(folder).rglob("*.sh"))]
    # The agent runs its scripts with the host's sh.
    agents = [path for path in scripts if path.is_relative_to("nodewright/agent")]
    session.run(program, "--severity=warning", "--shell=sh", *agents, external=True)
    session.run(program, "--severity=warning", ".ci/run", *sorted({*scripts} - {*agents}), external=True)


# --- several suites under one name


@nox.session
def unit(session: nox.Session) -> None:
    """Tests that need nothing but Python, without those marked `slow`; property tests draw few examples."""
    _pytest(session, _UNIT, *_SPREAD, "-m", "not slow", **_FEW_EXAMPLES)


@nox.session
def promises(session: nox.Session) -> None:
    """What earlier releases offered and stored still works."""
    _pytest(session, ["tests/promises"], *_SPREAD, "-m", "not slow")


@nox.session(name="cluster-control-plane")
def cluster_control_plane(session: nox.Session) -> None:
    """Tests of behaviour on a real control plane, without those marked `slow`."""
    _build_control_plane(session)
    _cluster(session, "control-plane", "-m", "not slow")


@nox.session(name="simulation-short")
def simulation_short(session: nox.Session) -> None:
    """The whole operator in virtual time: the regressions, and a sample of each kind of history."""
    _pytest(session, ["tests/simulation"], *_SPREAD, "-m", "not slow")


@nox.session(name="simulation-long")
def simulation_long(session: nox.Session) -> None:
    """`histories-long` and `stories-long`."""
    _slow_simulation(session, "tests/simulation")


@nox.session
def quick(session: nox.Session) -> None:
    """Another name for `test`."""
    session.notify("test", [])


@nox.session
def checks(session: nox.Session) -> None:
    """`types` and `unit`."""
    for each in ("types", "unit"):
        session.notify(each, [])


@nox.session
def cluster(session: nox.Session) -> None:
    """Tests of behaviour on both backends, in one process: ``-- --backend embedded`` needs no Go."""
    if not {"embedded", "--backend=embedded"} & set(session.posargs):
        _build_control_plane(session)
    _pytest(session, ["tests/cluster"])


@nox.session
def simulation(session: nox.Session) -> None:
    """`simulation-short` and `simulation-long`."""
    _pytest(session, ["tests/simulation"], *_SPREAD, NODEWRIGHT_SIMULATION_SEEDS=str(_SEEDS))


@nox.session
def clusters(session: nox.Session) -> None:
    """`contract`, the cluster suite on both backends, `chart`, `chart-slow`, `faults` and `simulation`."""
    for each in (
        "contract",
        "cluster-embedded",
        "cluster-control-plane",
        "cluster-slow",
        "chart",
        "chart-slow",
        "faults",
        "simulation",
    ):
        session.notify(each, [])


# --- tools and demonstrations


@nox.session
def manifests(session: nox.Session) -> None:
    """Writes the generated manifests: the CRDs from the models, and the chart's copies of what kustomize applies."""
    _python(session, "nodewright.api.crd")
    files = Path("deploy/chart/files")
    shutil.rmtree(files, ignore_errors=True)
    for folder in ("crds", "deploy/cluster", "deploy/monitoring", "deploy/operator", "nodewright/manifests/policy"):
        shutil.copytree(
            folder, files / Path(folder).name, ignore=shutil.ignore_patterns("kustomization.yaml", "legacy")
        )


@nox.session
def kubelets(session: nox.Session) -> None:
    """The chart on a cluster with real kubelets and a pod network; needs root, and the packages that the skip names."""
    _build_control_plane(session)
    _pytest(session, ["tests/kubelets"], "-p", "no:xdist", "-v", "--durations=0", "--durations-min=10")


@nox.session
def neighbours(session: nox.Session) -> None:
    """The recipes beside Karpenter, Helm and Argo CD's health script; needs root, and what the skip names."""
    _build_control_plane(session)
    _pytest(session, ["tests/neighbours"], "-p", "no:xdist", "-v")


@nox.session
def e2e(session: nox.Session) -> None:
    """The earlier name of `kubelets`."""
    session.notify("kubelets", session.posargs)


@nox.session
def containerd(session: nox.Session) -> None:
    """The agent's verdicts on configurations, against the installed containerd and 2.x; needs root and Go."""
    _pytest(session, ["tests/containerd"], "-p", "no:xdist")


@nox.session
def vm(session: nox.Session) -> None:
    """Reboots, restarts and power cuts on a Debian guest under QEMU; needs root, and fails with what else it lacks."""
    _pytest(session, ["tests/vm"], "-p", "no:xdist", "-v", "--durations=0", "--durations-min=10", CI="true")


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
    """The benchmark: wall, CPU, memory, requests beside a floor; others by name: ``-- admission``, ``costs``, ``fleet``
    …
    """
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
    """A kind cluster with images built from the checkout, and the demonstration rolled out on it; skipped without
    Docker.
    """
    missing = [program for program in ("docker", "kind", "kubectl") if shutil.which(program) is None]
    if missing:
        session.skip(f"not on the PATH: {', '.join(missing)}")
    # `kubectl nodewright` is found beside this Python.
    session.run("deploy/kind/run.sh", external=True, env={"PATH": f"{_BIN}{os.pathsep}{os.environ['PATH']}"})


@nox.session
def demo(session: nox.Session) -> None:
    """Two simulated Saturdays of security updates. With options of `simulate`, a rollout of the sample instead."""
    if session.posargs:
        _python(session, "nodewright", "simulate", "deploy/samples/demo.yaml", *session.posargs)
    else:
        _python(session, "nodewright.cli.demo")


@nox.session(name="demo-control-plane")
def demo_control_plane(session: nox.Session) -> None:
    """A rollout on 20 simulated nodes of a real control plane, watched until it is complete."""
    _python(session, "nodewright.simulator.playground", "--demo", *session.posargs)
