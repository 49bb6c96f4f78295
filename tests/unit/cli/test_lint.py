"""`nodewright lint` says everything that is wrong, where, and nothing else (CLI-9)."""

import io
import json
import subprocess
import sys
from pathlib import Path

import pytest

from nodewright.cli import lint

SAMPLES = Path(__file__).parents[3] / "deploy" / "samples"
GOOD = """\
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: demo
spec:
  packages:
    tuning:
      version: 1.2.3
      image: ghcr.io/x/tuning
"""
BAD = GOOD.replace("1.2.3", "v1").replace("ghcr.io/x/tuning", "ghcr.io/X/tuning:1").replace("demo", "other")
POLICY = """\
apiVersion: nodewright.nvidia.com/v1alpha1
kind: DeploymentPolicy
metadata: {name: slow}
spec:
  default:
    budget: {count: 1}
    strategy:
      fixed: {failureThreshold: 1, safetyLimit: 50}
"""
POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: p}\n"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "a.yaml"


def linted(file: Path, text: str, capsys: pytest.CaptureFixture[str], **options: object) -> tuple[int, list[str]]:
    file.write_text(text, encoding="utf-8")
    code = lint.run([str(file)], output=str(options.get("output", "text")), verbose=bool(options.get("verbose")))
    return code, capsys.readouterr().out.splitlines()


def test_an_empty_name_is_no_file(capsys: pytest.CaptureFixture[str]) -> None:
    """CLI-9: `lint "$FILE"` with the variable unset looked into the current directory, and passed"""
    assert lint.run([""], output="text", verbose=False) == 1
    assert "the file name is empty" in capsys.readouterr().out


def test_the_samples_have_neither_faults_nor_warnings_also_together(capsys: pytest.CaptureFixture[str]) -> None:
    """Whoever applies the folder gets every object of it."""
    assert lint.run([str(SAMPLES)], output="text", verbose=False) == 0
    assert capsys.readouterr() == ("", "0 errors, 0 warnings\n")


def test_every_fault_of_every_document_is_told_with_line_and_column(
    file: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    code, lines = linted(file, f"{BAD}---\n{GOOD}---\n{GOOD.replace('packages', 'package')}", capsys)
    assert code == 1
    assert lines[0].startswith(f"{file}:8:7: error: NodeWright other: spec.packages[tuning].version: 'v1' ")
    assert lines[1].startswith(f"{file}:9:7: error: NodeWright other: spec.packages[tuning].image: ")
    assert lines[2].startswith(f"{file}:24:3: error: NodeWright demo: metadata.name: ")
    assert f"is defined twice; the first is at {file}:11" in lines[2]
    assert (
        lines[3] == f"{file}:26:3: error: NodeWright demo: spec.package: is not a known field; did you mean packages?"
    )
    assert len(lines) == 4


def test_a_warning_is_no_fault(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """ADM-21a"""
    code, lines = linted(file, POLICY, capsys)
    assert code == 0
    assert lines == [
        f"{file}:8:15: warning: DeploymentPolicy slow: spec.default.strategy.fixed.failureThreshold: "
        "1 is ignored once the compartment's progress reaches 50 percent (safetyLimit)"
    ]


def test_a_name_in_two_files_may_be_two_variants(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for name in ("a.yaml", "b.yaml"):
        (tmp_path / name).write_text(GOOD, encoding="utf-8")
    assert lint.run([str(tmp_path)], output="text", verbose=False) == 0
    assert "b.yaml:4:3: warning: NodeWright demo: metadata.name: 'demo' is defined twice" in capsys.readouterr().out


def test_a_misshapen_spec_is_not_warned_about_what_was_left_out(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    text = GOOD.replace("packages:", "autoTaintNewNodes: true\n  runtimeRequired: 'yes'\n  packages:")
    code, lines = linted(file, text, capsys)
    assert code == 1
    assert len(lines) == 1


def test_what_else_is_in_a_file_is_told_when_asked(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert linted(file, f"{GOOD}---\n{POD}", capsys) == (0, [])
    code, lines = linted(file, f"{GOOD}---\n{POD}", capsys, verbose=True)
    assert code == 0
    assert [line.partition(": note: ")[2] for line in lines] == [
        "NodeWright demo: spec.nodeSelectors: is empty: every node is selected",
        "Pod p: kind: 'Pod' is not a kind that NodeWright defines; skipped",
    ]


def test_what_cannot_be_read_does_not_hide_the_rest(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "a.yaml").write_text("a: [\n", encoding="utf-8")
    (tmp_path / "b.yaml").write_text(BAD, encoding="utf-8")
    assert lint.run([str(tmp_path)], output="text", verbose=False) == 1
    lines = capsys.readouterr().out.splitlines()
    assert lines[0].startswith(f"{tmp_path}/a.yaml:2:1: error: is not YAML")
    assert len(lines) == 3


@pytest.mark.parametrize("name", ["gone.yaml", ""])
def test_a_file_or_a_folders_files_that_are_not_there_are_a_fault(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert lint.run([str(tmp_path / name)], output="text", verbose=False) == 1
    assert f"{tmp_path / name}: error: " in capsys.readouterr().out


def test_standard_input_is_read_and_its_lists_taken_apart(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    items = [{"apiVersion": "nodewright.nvidia.com/v1alpha1", "kind": "NodeWright", "metadata": {"name": "n" * 51}}]
    monkeypatch.setattr("sys.stdin", io.StringIO(json.dumps({"apiVersion": "v1", "kind": "List", "items": items})))
    assert lint.run(["-"], output="text", verbose=False) == 1
    assert "stdin:1:" in (out := capsys.readouterr().out)
    assert "longer than 50" in out


def test_json_and_annotations_are_for_programs(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    found = json.loads("".join(linted(file, BAD, capsys, output="json")[1]))
    assert [(each["line"], each["column"], each["severity"], each["path"]) for each in found] == [
        (8, 7, "error", "spec.packages[tuning].version"),
        (9, 7, "error", "spec.packages[tuning].image"),
    ]
    lines = linted(file, BAD, capsys, output="github")[1]
    assert lines[0].startswith(
        f"::error file={file},line=8,col=7,title=NodeWright other::spec.packages[tuning].version"
    )
    assert len(lines) == 2


def test_a_name_that_no_object_can_have_is_a_fault(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """CLI-9: the API server refuses it whatever the kind"""
    file.write_text(
        '{"apiVersion": "nodewright.nvidia.com/v1alpha1", "kind": "NodeWright", "metadata": {"name": "A_b"}}', "utf-8"
    )
    assert lint.run([str(file)], output="text", verbose=False) == 1
    assert "metadata.name: 'A_b' is not a valid name" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("field", "said"),
    [
        (
            "resources: {cpuRequest: 0.5, cpuLimit: 1, memoryRequest: 1Gi, memoryLimit: 1Gi}",
            "spec.packages[tuning].resources.cpuRequest: 0.5 must be in quotes",
        ),
        (
            "env: [{name: A, valueFrom: {secretKeyRef: {name: a, key: b, optional: 1}}}]",
            "spec.packages.tuning.env[0].valueFrom.secretKeyRef.optional: ",
        ),
    ],
)
def test_what_only_the_schema_refuses_is_told_once_and_at_its_field(
    field: str, said: str, file: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """CLI-9: an unquoted `cpuRequest: 0.5` was answered with four lines, two of them about `<nil>` at the top of the
    file.
    """
    code, lines = linted(file, f"{GOOD}      {field}\n", capsys)
    assert code == 1
    assert len(lines) == 1
    assert lines[0].startswith(f"{file}:10:")
    assert said in lines[0]


@pytest.mark.parametrize("kind", ["NodeWright", "DeploymentPolicy"])
def test_labels_and_annotations_that_no_object_can_have_are_faults(
    kind: str, file: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """CLI-9: the API server refuses them whatever the kind; in the prefix of an annotation's key it
    takes upper case.
    """
    metadata = {
        "name": "slow",
        "labels": {"a b": "c", "team": "x y"},
        "annotations": {"a b": "c", "EXAMPLE.com/a": "b"},
    }
    document = {"apiVersion": "nodewright.nvidia.com/v1alpha1", "kind": kind, "metadata": metadata}
    code, lines = linted(file, json.dumps(document), capsys)
    assert code == 1
    assert [line.partition(" slow: ")[2].partition(" is ")[0] for line in lines if ": error: " in line] == [
        "metadata.labels: 'a b'",
        "metadata.labels[team]: 'x y'",
        "metadata.annotations: 'a b'",
    ]


def test_an_object_of_an_unknown_kind_is_not_warned_about_as_if_it_were_a_policy(
    file: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """CLI-9, ADM-21a"""
    code, lines = linted(file, GOOD.replace("NodeWright", "Nodewright"), capsys)
    assert (code, len(lines)) == (1, 1)
    assert "kind: 'Nodewright' is not a known kind" in lines[0]


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="there is no device that is always full")
def test_a_full_disk_is_a_sentence(file: Path) -> None:
    """CLI-1: no traceback"""
    file.write_text(BAD, encoding="utf-8")
    command = [sys.executable, "-m", "nodewright", "lint", str(file)]
    with Path("/dev/full").open("w") as full:
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert done.stderr.splitlines()[-1] == "The output cannot be written: No space left on device"
    assert "Traceback" not in done.stderr
