"""The first run takes ready-made programs where it can, and builds only what is missing."""

import pytest

from controller_runtime.testing.control_plane import (
    BuildError,
    GoMissingError,
    build,
    build_programs,
    check_findable,
    find_helm,
    find_programs,
)
from controller_runtime.testing.control_plane.ready_made import conda_kubernetes

SERVERS = ("kube-apiserver", "kube-controller-manager")
ALL = ("etcd", *SERVERS, "kubectl")
GO = """while [ "$1" != -o ]; do shift; done
out=$2; shift 2
for each; do
  case $out in */) file=$out${each##*/} ;; *) file=$out ;; esac
  echo go >"$file"; /bin/chmod +x "$file"
done"""
MICROMAMBA = """/bin/mkdir -p "$5/bin"
for each in kube-apiserver kube-controller-manager kubectl helm; do
  echo conda >"$5/bin/$each"; /bin/chmod +x "$5/bin/$each"
done"""


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """Set up an empty cache, stand-ins for the given tools, and a folder with the named programs."""

    def machine(named=(), **tools):
        for name, text in (
            *((f"bin/{k}", f"#!/bin/sh\n{v}") for k, v in tools.items()),
            *((f"own/{k}", "own") for k in named),
        ):
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(text)
            (tmp_path / name).chmod(0o755)
        monkeypatch.setenv("NODEWRIGHT_PROGRAMS", str(tmp_path / "own") if named else "")

    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("NODEWRIGHT_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(build, "_USUAL_GO", tmp_path / "none")
    return machine


def sources():
    """Say where etcd, the two servers, kubectl and Helm come from."""
    check_findable()
    folder = find_programs().folder
    assert folder.parent == build.cache_root() / "control-plane"
    return " ".join(path.read_text().strip() for path in (*(folder / name for name in ALL), find_helm()))


@pytest.mark.parametrize(
    ("named", "tools", "expected"),
    [
        ((), {"go": GO}, "go go go go go"),
        ((), {"go": GO, "micromamba": MICROMAMBA}, "go conda conda conda conda"),
        ((), {"go": GO, "micromamba": "echo offline >&2; exit 1"}, "go go go go go"),
        (("etcd",), {"micromamba": MICROMAMBA}, "own conda conda conda conda"),
        (SERVERS, {"go": GO}, "go own own go go"),
        (("helm",), {"go": GO}, "go go go go own"),
        ((*ALL, "helm"), {}, "own own own own own"),
    ],
)
def test_each_program_comes_from_the_first_source_that_has_it(machine, monkeypatch, named, tools, expected):
    machine(named, **tools)
    assert sources() == expected
    monkeypatch.setenv("PATH", "")
    assert sources() == expected, "the second run needs no tool"


def test_an_earlier_build_is_used_unless_the_user_names_a_program(machine):
    machine(go=GO, micromamba="exit 1")
    built = build_programs()
    machine(go="exit 1")
    assert find_programs() == built
    machine(["kubectl", "helm"])
    assert sources() == "go go go own own"


def test_newest_builds_although_ready_made_programs_are_cached(machine, monkeypatch):
    machine(go=GO, micromamba=MICROMAMBA)
    assert "conda" in sources()
    monkeypatch.setenv("NODEWRIGHT_PROGRAMS", "newest")
    assert sources() == "go go go go go"


def test_a_removed_installation_is_made_again(machine):
    machine(go=GO, micromamba=MICROMAMBA)
    prefix = find_programs().kubectl.resolve().parents[1]
    prefix.rename(prefix.with_name("gone"))
    assert sources() == "go conda conda conda conda"


@pytest.mark.parametrize("left", ["", '"$5/.ready"'], ids=["empty", "marked-as-ready"])
def test_an_installation_without_programs_is_made_again(machine, left):
    """An interrupted micromamba exits with 0."""
    machine(micromamba=f'/bin/mkdir -p "$5/conda-meta" {left}')
    assert conda_kubernetes("1.34.3") is None
    machine(micromamba=MICROMAMBA)
    assert (conda_kubernetes("1.34.3") / "kubectl").read_text() == "conda\n"


def test_without_go_nothing_is_installed_in_vain(machine):
    machine(micromamba=MICROMAMBA)
    with pytest.raises(GoMissingError):
        check_findable()
    assert not build.cache_root().exists()


@pytest.mark.parametrize("named", [["other"], ["kube-apiserver"]])
def test_an_unusable_folder_is_an_error_that_names_the_variable(machine, named):
    machine(named, go=GO)
    with pytest.raises(BuildError, match=r"NODEWRIGHT_PROGRAMS: .*/own "):
        find_programs()
