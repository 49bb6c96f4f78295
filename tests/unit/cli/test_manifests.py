"""Manifests are read with positions, and each fault says file, line, object, field and the way out (CLI-13)."""

import json
from pathlib import Path

import pytest
import yaml

from nodewright.manifests import kubectl_yaml
from nodewright.manifests.reader import ManifestError, read_manifests
from nodewright.manifests.unknown_fields import unknown_fields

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
POLICY = """\
apiVersion: nodewright.nvidia.com/v1alpha1
kind: DeploymentPolicy
metadata: {name: slow}
spec:
  default: {budget: {count: 1}}
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "manifests.yaml"


def faults(file: Path, text: str) -> str:
    file.write_text(text, encoding="utf-8")
    with pytest.raises(ManifestError) as caught:
        read_manifests([str(file)])
    return str(caught.value)


def test_all_documents_of_a_file_are_read(file: Path) -> None:
    file.write_text(f"{GOOD}---\n{POLICY}---\n", encoding="utf-8")
    found = read_manifests([str(file)])
    assert list(found.nodewrights) == ["demo"]
    assert list(found.policies) == ["slow"]


@pytest.mark.parametrize(("between", "indent"), [("\n", 2), ("", None), ("\n\t", None), ("\n---\n", 2)])
def test_json_documents_follow_each_other_without_a_separator(file: Path, between: str, indent: int | None) -> None:
    """CLI-13: as `jq '.items[]'` prints them and `kubectl apply` takes them."""
    documents = [yaml.safe_load(text) for text in (GOOD, POLICY, GOOD.replace("demo", "other"))]
    text = between.join(json.dumps(document, indent=indent) for document in documents) + "\n"
    file.write_text(text, encoding="utf-8")
    found = read_manifests([str(file)])
    assert (list(found.nodewrights), list(found.policies)) == (["demo", "other"], ["slow"])
    line = text[: text.rindex("1.2.3")].count("\n") + 1
    before, _, after = text.rpartition("1.2.3")
    assert faults(file, f"{before}v1.2.3{after}").startswith(f"{file}:{line}: NodeWright other: spec.packages[tuning].")


@pytest.mark.parametrize("text", ["{a: 1}\n{b: 2}\n", '{"a": 1}\n{"b": 2\n', '{"a": 1}\nb: 2\n'])
def test_only_json_goes_without_separators(file: Path, text: str) -> None:
    """CLI-13."""
    assert "is not YAML" in faults(file, text)


def test_a_fault_names_the_line_of_its_field(file: Path) -> None:
    said = faults(file, GOOD.replace("1.2.3", "v1.2.3"))
    assert said.startswith(f"{file}:8: NodeWright demo: spec.packages[tuning].version:")
    assert "without a leading v" in said


def test_all_faults_are_told_at_once(file: Path) -> None:
    said = faults(file, GOOD.replace("1.2.3", "v1").replace("ghcr.io/x/tuning", "x:latest"))
    assert len(said.splitlines()) == 2


def test_text_that_is_no_yaml_has_a_line(file: Path) -> None:
    assert faults(file, f"{GOOD}  - [\n").startswith(f"{file}:")


def test_what_looks_like_a_date_stays_text(file: Path) -> None:
    file.write_text(GOOD + "      configMap: {day: 2026-01-01}\n", encoding="utf-8")
    assert read_manifests([str(file)]).nodewrights["demo"].packages["tuning"].config_map == {"day": "2026-01-01"}


def test_a_list_is_taken_apart(file: Path) -> None:
    item = "\n".join(f"  {line}" for line in GOOD.splitlines())
    file.write_text(f"kind: List\napiVersion: v1\nitems:\n-{item[1:]}\n", encoding="utf-8")
    assert list(read_manifests([str(file)]).nodewrights) == ["demo"]


def test_other_kinds_are_left_out_and_said(file: Path) -> None:
    file.write_text(f"{GOOD}---\napiVersion: v1\nkind: Namespace\nmetadata: {{name: x}}\n", encoding="utf-8")
    assert "Namespace x: skipped" in read_manifests([str(file)]).notes[0]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (POLICY, "there is no NodeWright"),
        (GOOD.replace("nodewright.nvidia.com/", "skyhook.nvidia.com/"), "use nodewright.nvidia.com/v1alpha1"),
        (GOOD.replace("v1alpha1", "v2"), "use nodewright.nvidia.com/v1alpha1"),
        (GOOD.replace("  name: demo", "  labels: {}"), "metadata.name: is required"),
        (f"{GOOD}---\n{GOOD}", "is defined twice"),
        ("- 1\n", "is not an object"),
    ],
)
def test_what_cannot_be_simulated_is_refused(file: Path, text: str, said: str) -> None:
    assert said in faults(file, text)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (GOOD.replace("packages:", "interruptionBudgets: {count: 1}\n  packages:"),
         ":6: NodeWright demo: spec.interruptionBudgets: is not a known field; did you mean interruptionBudget"),
        (GOOD + "      verson: 1.2.3\n",
         ":10: NodeWright demo: spec.packages[tuning].verson: is not a known field; did you mean version"),
        (GOOD.replace("spec:", "  lables: {}\nspec:"), "metadata.lables: is not a known field; did you mean labels"),
        (POLICY.replace("count", "zzz") + "---\n" + GOOD,
         "spec.default.budget.zzz: is not a known field; the valid fields are "),
        (GOOD + "      image: other\n", ":10: is not YAML: duplicate key 'image'"),
        ("a\0b: 1\n", "is not YAML: special characters are not allowed"),
    ],
)  # fmt: skip
def test_what_kubectl_apply_would_refuse_is_refused(file: Path, text: str, said: str) -> None:
    """A misspelt budget would be dropped without a word, and the rollout would not be the one that was asked for."""
    assert said in faults(file, text)


def test_no_field_of_a_sample_is_unknown() -> None:
    for sample in sorted(SAMPLES.glob("*.yaml")):
        for document in yaml.safe_load_all(sample.read_text(encoding="utf-8")):
            assert unknown_fields(document["kind"], document) == []


def test_a_directory_stands_for_its_files(tmp_path: Path) -> None:
    for name, text in (("b.yml", POLICY), ("a.yaml", GOOD), ("readme.md", "no YAML: [")):
        (tmp_path / name).write_text(text, encoding="utf-8")
    assert [document.kind for document in read_manifests([str(tmp_path)]).documents] == [
        "NodeWright",
        "DeploymentPolicy",
    ]


def test_a_directory_without_manifests_is_said(tmp_path: Path) -> None:
    with pytest.raises(ManifestError, match=r"has no files that end in \.yaml, \.yml, \.json"):
        read_manifests([str(tmp_path)])


def test_a_file_that_is_not_there_is_named() -> None:
    with pytest.raises(ManifestError, match=r"gone\.yaml: cannot be read: No such file"):
        read_manifests(["gone.yaml"])


SCALARS = """\
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata: {{name: demo}}
spec:
  packages:
    tuning:
      version: 1.2.3
      image: ghcr.io/x/tuning
      configMap: {{{entry}}}
"""


@pytest.mark.parametrize(
    ("entry", "key", "value"),
    [
        ("window: 22:30", "window", "22:30"),  # no time of day in Go
        ("on: '1'", "true", "1"),  # a key that is none becomes a text
        ("1: a", "1", "a"),
        ("1.5: a", "1.5", "a"),
        ("1.0: a", "1", "a"),
        ("a: 2001-01-01", "a", "2001-01-01"),
        ("a: 0b_", "a", "0b_"),
        ("a: '1e6'", "a", "1e6"),
        ("a: " + "9" * 5000, "a", "9" * 5000),
    ],
)
def test_scalars_and_keys_mean_what_they_mean_to_kubectl(file: Path, entry: str, key: str, value: str) -> None:
    """CLI-13: as `kubectl annotate --local -f FILE x=y -o json` shows."""
    file.write_text(SCALARS.format(entry=entry), encoding="utf-8")
    assert read_manifests([str(file)]).nodewrights["demo"].packages["tuning"].config_map == {key: value}


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("a:\tb", {"a": "b"}),
        ("a: b\t# why", {"a": "b"}),
        ("a: [b,\tc]", {"a": ["b", "c"]}),
        ("a: b\tc \t d\t\n  e\t", {"a": "b\tc \t d e"}),
        ("p: &p {a: 1}\nq:\n  a: 2\n  <<: *p", {"p": {"a": 1}, "q": {"a": 1}}),
        ("p: &p {a: 1}\nq:\n  <<: *p\n  a: 2", {"p": {"a": 1}, "q": {"a": 2}}),
    ],
)
def test_tabs_and_merges_are_read_as_by_kubectl(text: str, value: object) -> None:
    """CLI-13: as `kubectl annotate --local` shows; a tab before a comment made a manifest that it
    applies `not YAML`.
    """
    loader = kubectl_yaml.Loader(text)
    assert loader.check_node()
    assert loader.construct_document(loader.get_node()) == value


def test_a_tab_is_no_indentation() -> None:
    """CLI-13"""
    with pytest.raises(yaml.YAMLError):
        kubectl_yaml.Loader("a:\n\tb: c").get_single_node()


def test_numbers_as_keys_are_written_as_by_kubectl() -> None:
    """CLI-13: in single precision, as Go does; `1e6` passed as the key `1000000`, which the API server never sees."""
    written = ["1e6", "100000.0", "1.2345678", "123456789.5", "0.0001", "1e-5", "1e300", "-1e300"]
    loader = kubectl_yaml.Loader("{" + ", ".join(f"{key}: a" for key in written) + "}")
    assert loader.check_node()
    assert list(loader.construct_document(loader.get_node())) == [
        "1e+06", "100000", "1.2345678", "1.2345679e+08", "0.0001", "1e-05", ".inf", "-.inf",
    ]  # fmt: skip


@pytest.mark.parametrize("value", ["5", "5.0", "5e0", "0o5"])
def test_a_whole_number_is_one_however_it_is_written(file: Path, value: str) -> None:
    """CLI-13: kubectl sends 5 for 5.0, and the API server takes it; `lint` said that it is no integer."""
    text = SCALARS.format(entry="a: b").replace("spec:\n", f"spec:\n  priority: {value}\n")
    file.write_text(text, encoding="utf-8")
    assert read_manifests([str(file)]).nodewrights["demo"].priority == 5


@pytest.mark.parametrize(
    "value",
    ["y", "Y", "n", "yes", "On", "off", "1e6", "017", "0o17", "0x1F", "0b11", "1_000", ".5", "+1", "08"],
)
def test_what_is_no_text_to_kubectl_is_none_here(file: Path, value: str) -> None:
    """CLI-13: a text is wanted, and the line is named."""
    assert ":9: NodeWright demo: spec.packages[tuning].configMap" in faults(file, SCALARS.format(entry=f"a: {value}"))


@pytest.mark.parametrize(
    "entry",
    [
        "a: !!bool foo",
        "a: !!int x",
        "a: !!timestamp 2001-99-99, b: !!set {x}",
        "a: !!binary aGk=",
        "a: !python/name:os.system x",
        "a: .nan",
        "a: .inf",
        'a: "\\ud800"',
        "? [a] : b",
        "~: a",
        "a: '1', a: '2'",
        "on: '1', true: '2'",
    ],
)
def test_what_is_no_json_value_is_one_line_with_its_place(file: Path, entry: str) -> None:
    """CLI-13: no traceback, whatever the tag."""
    told = faults(file, SCALARS.format(entry=entry))
    assert f"{file}:9: is not YAML: " in told
    assert "\n" not in told


def test_aliases_that_blow_up_are_refused_at_once(file: Path) -> None:
    """CLI-13, M5: nine levels of nine."""
    lines = ["a0: &a0 [x, x, x, x, x, x, x, x, x]"]
    lines += [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 9)]
    assert "aliases expand to more than" in faults(file, "\n".join(lines))


@pytest.mark.parametrize(
    ("start", "item", "end"),
    [
        ("", "- a\n", ""),
        ("", "-\n", ""),
        ("[", "a,", "]"),
        ('{"a":[', "{},", "1]}"),
        ("", "a: b\n", ""),
        ("", "---\n{}\n", ""),
    ],
)
def test_too_many_values_are_rejected_before_the_slow_loader_starts(file, monkeypatch, start, item, end) -> None:
    """CLI-9a"""
    monkeypatch.setattr("nodewright.manifests.value_count.MOST_VALUES", 100)
    monkeypatch.setattr("nodewright.manifests.value_count.MOST_IN_A_FILE", 400)
    monkeypatch.delattr("nodewright.manifests.kubectl_yaml.Loader")
    assert f"limit of {400 if '---' in item else 100} values" in faults(file, start + item * 500 + end)


def test_an_anchor_that_holds_itself_is_refused(file: Path) -> None:
    """CLI-13."""
    assert "contains itself" in faults(file, "a: &a [*a]")


def test_a_merged_key_may_be_given_again(file: Path) -> None:
    """CLI-13: `<<` is a merge, as kubectl has it."""
    entry = "<<: {a: '1', b: '2'}, a: '3'"
    file.write_text(SCALARS.format(entry=entry), encoding="utf-8")
    assert read_manifests([str(file)]).nodewrights["demo"].packages["tuning"].config_map == {"a": "3", "b": "2"}


@pytest.mark.parametrize("encoding", ["utf-16", "utf-8-sig", "utf-8"])
def test_a_file_of_powershell_is_read_as_by_kubectl(file: Path, encoding: str) -> None:
    """CLI-13: its `>` writes UTF-16 with a mark."""
    file.write_text(SCALARS.format(entry="a: é"), encoding=encoding)
    assert read_manifests([str(file)]).nodewrights["demo"].packages["tuning"].config_map == {"a": "é"}


def test_a_list_of_the_api_is_taken_apart_as_one_of_kubectl(file: Path) -> None:
    """CLI-13: `kubectl get --raw` has a kind of its own, which `kubectl apply` takes."""
    one = yaml.safe_load(SCALARS.format(entry="a: b"))
    file.write_text(json.dumps({"apiVersion": one["apiVersion"], "kind": "NodeWrightList", "items": [one]}))
    assert list(read_manifests([str(file)]).nodewrights) == ["demo"]
