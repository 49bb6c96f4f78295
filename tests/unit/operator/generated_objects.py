"""NodeWrights and DeploymentPolicies for laws: sound ones that use every field, and what becomes of them when something
is changed.
"""

import copy
import json
import string
from typing import Any, Final

from hypothesis import strategies as st

from nodewright.api import keys
from nodewright.manifests.reader import ManifestError, documents_in, faults_of
from tests.unit.operator.reviewing import cr, policy

Json = Any
VERSIONS: Final = ["1.2.3", "0.0.1", "2.0.0-rc.1", "1.2.3+build.5", "10.20.30-a.b+c"]
IMAGES: Final = ["org/tuning", "ghcr.io/nvidia/skyhook-packages/tuning", "localhost:5000/a_b/c--d", "a", "x.y.z:1/r"]
DURATIONS: Final = ["0", "0s", "10m", "1h30m", "1.5h", "500ms", "100us"]
LABELS: Final = ["gpu", "node.example.com/kind", "a_b.c-d", "A"]
VALUES: Final = ["", "yes", "A-1_b.c", "0"]
CONFIG_KEYS: Final = ["a.conf", "b", "-x", "_", ".hidden", "z" * 253]
TEXTS: Final = st.one_of(st.sampled_from(["", "x", "käse\n", "#!/bin/sh\n"]), st.text(max_size=8))
QUANTITIES: Final = [(1, 2), ("100m", "1"), ("1Gi", "1Gi"), ("0.5", 1), ("1e3", "1k"), ("0.25", "250m"), ("1M", "1Mi")]
package_names = st.one_of(
    st.sampled_from(["tuning", "drivers", "aa", "a" * 43, "a-1-b", "a--b"]),
    st.from_regex(r"\A[a-z][-a-z0-9]{0,41}[a-z]\Z", fullmatch=True),
)


def _optional(**fields: st.SearchStrategy[Any]) -> st.SearchStrategy[dict[str, Any]]:
    return st.fixed_dictionaries({}, optional=fields)


def _requirement(operator: str) -> st.SearchStrategy[dict[str, Any]]:
    key = st.sampled_from(LABELS)
    fields = {"key": key, "operator": st.just(operator)}
    if operator in ("In", "NotIn"):
        fields["values"] = st.lists(st.sampled_from(VALUES), min_size=1, max_size=3)  # type: ignore[assignment]
    return st.fixed_dictionaries(fields)


selectors = _optional(
    matchLabels=st.dictionaries(st.sampled_from(LABELS), st.sampled_from(VALUES), max_size=2),
    matchExpressions=st.lists(
        st.sampled_from(["In", "NotIn", "Exists", "DoesNotExist"]).flatmap(_requirement), max_size=2
    ),
)
durations = st.sampled_from(DURATIONS)
tolerations = st.lists(
    st.sampled_from(
        [
            {"operator": "Exists"},
            {"key": "a", "operator": "Exists", "effect": "NoSchedule"},
            {"key": "node.example.com/a", "operator": "Equal", "value": "b", "effect": "PreferNoSchedule"},
            {"key": "a", "value": "b"},
            {"key": "a", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 0},
            {"key": "a", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": -5},
            {"key": "a", "operator": "Exists", "effect": ""},
        ]
    ),
    max_size=3,
)
ENV_NAMES: Final = ["A", "my.var", "_x", "a-b", "1a", "PATH", "with space", "A:B/C", "STEP_ROOT", "COPY_RESOLV"]
env = st.lists(
    st.one_of(
        _optional(value=TEXTS.filter(lambda text: "\0" not in text)),
        st.sampled_from(
            [
                {"valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
                {"valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.name"}}},
                {"valueFrom": {"fieldRef": {"fieldPath": "metadata.annotations['a/b']"}}},
                {"valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['a']"}}},
                {"valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}},
                {"valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}},
                {"valueFrom": {"resourceFieldRef": {"resource": "requests.memory", "divisor": "1Mi"}}},
                {"valueFrom": {"configMapKeyRef": {"name": "a", "key": "b.c"}}},
                {"valueFrom": {"secretKeyRef": {"name": "a", "key": "b", "optional": True}}},
                {"value": "", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}},
            ]
        ),
    ).flatmap(lambda rest: st.sampled_from(ENV_NAMES).map(lambda name: {"name": name, **rest})),
    max_size=3,
)
interrupts = st.one_of(
    st.sampled_from([{"type": kind} for kind in ("reboot", "noop", "restartAllServices", "service")]),
    st.just({"type": "service", "services": ["containerd", "a@b.service"]}),
)
resources = st.tuples(st.sampled_from(QUANTITIES), st.sampled_from(QUANTITIES)).map(
    lambda pairs: {
        "cpuRequest": pairs[0][0],
        "cpuLimit": pairs[0][1],
        "memoryRequest": pairs[1][0],
        "memoryLimit": pairs[1][1],
    }
)
UNINSTALLS: Final = [{}, {"enabled": True}, {"enabled": True, "apply": True}, {"enabled": False, "apply": False}]


@st.composite
def packages(draw: st.DrawFn) -> dict[str, Any]:
    """Packages that depend on those before them."""
    made: dict[str, Any] = {}
    for name in draw(st.lists(package_names, max_size=4, unique=True)):
        body: dict[str, Any] = {"version": draw(st.sampled_from(VERSIONS)), "image": draw(st.sampled_from(IMAGES))}
        body |= draw(
            _optional(
                containerSHA=st.sampled_from(["", "sha256:" + "0a" * 32]),
                interrupt=interrupts,
                configMap=st.dictionaries(st.sampled_from(CONFIG_KEYS), TEXTS, max_size=3),
                env=env,
                agentImageOverride=st.sampled_from(["", "ghcr.io/agent:1.2.3", "a:5/b:x"]),
                resources=st.one_of(resources, st.just({})),
                gracefulShutdown=durations,
                stageTimeout=durations,
                uninstall=st.sampled_from(UNINSTALLS),
            )
        )
        keys_of_config = list(body.get("configMap", {}))
        if draw(st.booleans()) and keys_of_config:
            patterns = ["*", f"{keys_of_config[0][:2]}*", keys_of_config[0]]
            body["configInterrupts"] = draw(st.dictionaries(st.sampled_from(patterns), interrupts, max_size=2))
        if draw(st.booleans()) and made:
            wanted = draw(st.lists(st.sampled_from(sorted(made)), max_size=2, unique=True))
            body["dependsOn"] = {each: made[each]["version"] for each in wanted}
        made[name] = body
    return made


@st.composite
def sound_specs(draw: st.DrawFn) -> dict[str, Any]:
    """A NodeWright's spec in which nothing is wrong; its policy, if it names one, is `slow`."""
    spec = draw(
        _optional(
            nodeSelectors=selectors,
            deploymentPolicyOptions=_optional(resetBatchStateOnCompletion=st.booleans()),
            priority=st.sampled_from([1, 200, 2**31 - 1]),
            sequencing=st.sampled_from(["node", "all"]),
            serial=st.booleans(),
            podNonInterruptLabels=selectors,
            drainConfig=_optional(
                disableEviction=st.booleans(),
                force=st.booleans(),
                ignoreDaemonSets=st.booleans(),
                timeout=durations,
                gracePeriod=durations,
            ),
            additionalTolerations=tolerations,
            runtimeRequired=st.booleans(),
            autoTaintNewNodes=st.booleans(),
            runtimeRequiredCordonAfter=st.booleans(),
            packages=packages(),
        )
    )
    budgets: list[dict[str, Any]] = [
        {},
        {"interruptionBudget": {"percent": 0}},
        {"interruptionBudget": {"percent": 100}},
    ]
    budgets += [{"interruptionBudget": {"count": 0}}, {"deploymentPolicy": "slow"}, {"interruptionBudget": {}}]
    return {**spec, **draw(st.sampled_from(budgets))}


strategies = st.one_of(
    st.builds(lambda kind: {kind: {}}, st.sampled_from(["fixed", "linear", "exponential"])),
    st.just({"fixed": {"initialBatch": 1, "batchThreshold": 100, "failureThreshold": 1, "safetyLimit": 1}}),
    st.just({"linear": {"delta": 1, "safetyLimit": 100}}),
    st.just({"exponential": {"growthFactor": 2}}),
)


@st.composite
def sound_policies(draw: st.DrawFn) -> dict[str, Any]:
    """A DeploymentPolicy's spec in which nothing is wrong."""
    budgets = st.sampled_from([{"percent": 1}, {"percent": 100}, {"count": 1}])
    part = st.fixed_dictionaries({"budget": budgets}, optional={"strategy": strategies})
    spec: dict[str, Any] = {"default": draw(part)}
    names = draw(st.lists(st.sampled_from(["a", "B c", "x" * 70]), max_size=3, unique=True))
    if names:
        spec["compartments"] = [
            {"name": name, "selector": {"matchLabels": {"part": str(index)}}, **draw(part)}
            for index, name in enumerate(names)
        ]
    return {**spec, **draw(_optional(resetBatchStateOnCompletion=st.booleans()))}


def _deep(depth: int, kind: str) -> Json:
    made: Json = "deep"
    for _ in range(depth):
        made = [made] if kind == "list" else {"matchLabels": made}
    return made


# Copied, since what was sampled is changed again.
NASTY: Final = st.one_of(
    st.none(),
    st.booleans(),
    st.sampled_from([0, -1, 1, 101, 2**31, 2**63, 2**64, -(2**63), 1.5, -0.5, 1e300]),
    st.sampled_from(
        ["", " ", "a", "-", "v1.2.3", "1.2", "-1s", "10", "1 h", "9999999999h", "*", "..", "a/b", "A" * 300]
    ),
    st.sampled_from(
        ["reg/a:tag", "https://a/b", "a@sha256:00", "UP/er", "a b", "\x00", "\u202e", "In", "Equal", "1e400"]
    ),
    st.text(alphabet=string.printable, max_size=6),
    st.sampled_from([[], {}, [None], {"": None}, [[]], [{}], {"name": "x"}, {"a": {"b": "c"}}]),
    st.builds(_deep, st.sampled_from([3, 60, 200]), st.sampled_from(["list", "map"])),
).map(copy.deepcopy)
FIELDS: Final = [
    "name", "version", "values", "value", "percent", "count", "key", "operator", "effect", "services", "apply",
    "enabled", "timeout", "fixed", "strategy", "budget", "selector", "fieldRef", "optional", "divisor", "unknown", "",
    "a/b", "Tuning",
]  # fmt: skip


def _places(value: Json, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    found = [path]
    children = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, each in children:
        found += _places(each, (*path, key))
    return found


@st.composite
def changed(draw: st.DrawFn, sound: st.SearchStrategy[Json]) -> Json:
    """A sound one with up to three changes anywhere: something else there, nothing there, one field more, a key spelt
    otherwise.
    """
    spec = copy.deepcopy(draw(sound))
    for _ in range(draw(st.sampled_from([0, 1, 1, 1, 2, 3]))):
        path = draw(st.sampled_from(_places(spec)))
        if not path:
            if draw(st.integers(0, 19)) == 0:
                return draw(NASTY)
            spec[draw(st.sampled_from(FIELDS))] = draw(NASTY)
            continue
        holder = spec
        for step in path[:-1]:
            holder = holder[step]
        here, how = holder[path[-1]], draw(st.sampled_from(["replace", "replace", "remove", "add", "rename", "twice"]))
        if how == "remove":
            del holder[path[-1]]
        elif how == "add" and isinstance(here, dict):
            here[draw(st.sampled_from(FIELDS))] = draw(NASTY)
        elif how == "rename" and isinstance(holder, dict):
            holder[draw(st.one_of(st.sampled_from(FIELDS), st.just(f"{path[-1]}x")))] = holder.pop(path[-1])
        elif how == "twice" and isinstance(holder, list):
            holder.append(copy.deepcopy(here))
        else:
            holder[path[-1]] = draw(NASTY)
        if not isinstance(spec, dict):
            break
    return spec


def documents(kind: str) -> st.SearchStrategy[dict[str, Any]]:
    """Whole objects of that kind, most with something changed in the spec."""
    if kind == keys.NODEWRIGHT_KIND:
        return changed(sound_specs()).map(cr)
    return changed(sound_policies()).map(policy)


def linted(document: Json) -> list[str]:
    """What `lint` has against a manifest of it, if only that it cannot be read."""
    try:
        (read,) = documents_in("x", json.dumps(document))
    except ManifestError as error:
        return [str(error)]
    return [str(fault) for fault in faults_of(read) or ()]
