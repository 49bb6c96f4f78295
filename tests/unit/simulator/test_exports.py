"""Nodes and pods are read in every form that kubectl, jq and the API server print (CLI-15)."""

import json

import pytest
import yaml

from nodewright.manifests.objects import ObjectsError, objects_in
from nodewright.simulator.made_nodes import read_nodes
from nodewright.simulator.made_pods import read_pods

NODES = [{"kind": "Node", "metadata": {"name": name, "labels": {"pool": "gpu"}}} for name in ("a", "b")]
PODS = [
    {
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "prod"},
        "spec": {"nodeName": "a"},
        "status": {"phase": "Running"},
    }
    for name in ("a", "b")
]


def typed_list(items):
    bare = [{key: value for key, value in item.items() if key != "kind"} for item in items]
    return json.dumps({"kind": f"{items[0]['kind']}List", "items": bare})


FORMS = {
    "json": lambda items: json.dumps({"kind": "List", "items": items}),
    "yaml": lambda items: yaml.safe_dump({"kind": "List", "items": items}),
    "yaml with CRLF": lambda items: yaml.safe_dump({"kind": "List", "items": items}).replace("\n", "\r\n"),
    "yaml documents": lambda items: yaml.safe_dump_all(items) + "---\n",
    "jq .items": json.dumps,
    "jq .items[]": lambda items: "\n".join(map(json.dumps, items)),
    "two lists": lambda items: "\n".join(json.dumps({"kind": "List", "items": [item]}) for item in items),
    "typed list": typed_list,
}


@pytest.mark.parametrize("form", FORMS)
def test_every_form_gives_the_same_nodes_and_pods(form):
    assert read_nodes(FORMS[form](NODES)) == read_nodes(FORMS["json"](NODES))
    assert read_nodes(FORMS[form](NODES)).names == ["a", "b"]
    assert [pod["metadata"]["name"] for pod in read_pods(FORMS[form](PODS), ["a"]).pods] == ["a", "b"]


def test_a_whole_number_with_a_decimal_point_is_an_integer():
    assert repr(objects_in('{"a": 1.0, "b": 1.5}', plural="Nodes")) == "[{'a': 1, 'b': 1.5}]"


def test_yaml_values_mean_what_they_mean_to_kubectl():
    (node,) = objects_in("metadata: {labels: {a: , b: 22:30, c: 2026-01-01}}\nspec: {unschedulable: y}", plural="Nodes")
    assert node == {"metadata": {"labels": {"a": "", "b": "22:30", "c": "2026-01-01"}}, "spec": {"unschedulable": True}}


@pytest.mark.parametrize("text", ['{"kind": "List", "items": []}', "kind: List\nitems:\n"])
def test_a_cluster_without_pods_is_a_note(text):
    made = read_pods(text, ["a"])
    assert (made.pods, made.notes) == ((), ("there are no running workload pods, so drains have nothing to evict",))


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("items:\n- kind:\u00a0Node\n  metadata: {}\n", r"line 2: column 8 has U\+00A0 \(no-break space\)"),
        ("a: " + "[" * 1_500, "nested too deeply"),
        ("a: &a [*a]", "contains itself"),
        ("NAME STATUS\nnode-1 Ready\n", "is not a list of Nodes"),
        ("\n", "is empty, so the command that wrote it may have failed"),
    ],
    ids=["no-break space", "deep", "recursive", "table", "empty"],
)
def test_unreadable_text_is_one_error(text, said):
    with pytest.raises(ObjectsError, match=said):
        objects_in(text, plural="Nodes")
