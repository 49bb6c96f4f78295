"""Laws of admission, on generated objects: no failure whatever comes, and schema, webhook, `lint` and engine agree
(ADM-26).

Sound objects that use every field, with something changed somewhere (`generated_objects`), and shapes that a schema
allows or nearly allows. `FUZZ_EXAMPLES=20000` looks for longer.
"""

import asyncio
import contextlib
import json
import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, cast

import pytest
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from controller_runtime.schema.schemas import StructuralSchema
from controller_runtime.testing.api_server.objects.json_patches import json_patch
from controller_runtime.webhook.review import ReviewError, decode_review
from nodewright.api import keys
from nodewright.api.crd import deployment_policy_crd, nodewright_crd
from nodewright.api.deployment_policy import DeploymentPolicySpec, parse_policy_spec
from nodewright.api.nodewright import NodeWrightSpec, parse_nodewright_spec
from nodewright.api.shape import Fault
from nodewright.api.validation import name_faults, validate_nodewright, validate_policy
from tests.examples import examples
from tests.unit.operator.generated_objects import documents, linted, sound_policies, sound_specs
from tests.unit.operator.reviewing import Cluster, cr, policy

SCHEMAS = {
    keys.NODEWRIGHT_KIND: StructuralSchema.from_crd(
        nodewright_crd()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    ),
    keys.DEPLOYMENT_POLICY_KIND: StructuralSchema.from_crd(
        deployment_policy_crd()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    ),
}
WORDS = [
    "",
    "a",
    "tuning",
    "Bad",
    "1.2.3",
    "v1",
    "1.2",
    "r/i",
    "r/i:1",
    "10m",
    "-1s",
    "reboot",
    "service",
    "node",
    "all",
    "*",
    "*.conf",
    "500m",
]
SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-3, 300),
    st.sampled_from(WORDS),
    st.text(max_size=5),
    st.floats(allow_nan=False),
)


def _fields(schema: dict[str, Any], depth: int) -> st.SearchStrategy[Any]:
    """Mostly what a schema asks for, sometimes not."""
    anything = st.one_of(
        SCALARS, st.lists(SCALARS, max_size=2), st.dictionaries(st.sampled_from(WORDS), SCALARS, max_size=2)
    )
    if "enum" in schema:
        right: st.SearchStrategy[Any] = st.sampled_from(schema["enum"])
    elif "properties" in schema and depth < 6:
        inside = {name: _fields(known, depth + 1) for name, known in schema["properties"].items()}
        required = {name: inside.pop(name) for name in schema.get("required", ())}
        right = st.fixed_dictionaries(required, optional=inside)
    elif isinstance(schema.get("additionalProperties"), dict) and depth < 6:
        right = st.dictionaries(st.sampled_from(WORDS), _fields(schema["additionalProperties"], depth + 1), max_size=2)
    elif "items" in schema and depth < 6:
        right = st.lists(_fields(schema["items"], depth + 1), max_size=2)
    else:
        kinds = {"integer": st.integers(-2, 120), "boolean": st.booleans(), "string": st.sampled_from(WORDS)}
        right = kinds.get(schema.get("type", ""), anything)
    return st.one_of(right, right, right, right, right, right, anything)


def specs(kind: str) -> st.SearchStrategy[Any]:
    spec = SCHEMAS[kind].schema["properties"]["spec"]

    return _fields(spec, 0)


EXAMPLES = int(os.environ.get("FUZZ_EXAMPLES", "40"))
MANY = settings(max_examples=examples(EXAMPLES), deadline=None, suppress_health_check=list(HealthCheck))
KINDS = sorted(SCHEMAS)


@dataclass
class Judgement:
    """What became of a document on its way: pruned, defaulted and checked by the schema, mutated, judged; and beside
    that, linted.
    """

    schema: list[str]
    webhook: list[str]
    engine: list[Fault]
    lint: list[str]
    stored: dict[str, Any]

    @property
    def is_let_in(self) -> bool:
        return not self.schema and not self.webhook


async def _asked(kind: str, verb: str, new: dict[str, Any], old: dict[str, Any] | None) -> Any:
    cluster = Cluster()
    cluster.policy("slow")
    return await cluster.ask(kind=kind, verb=verb, new=new, old=old)


def judged(kind: str, document: dict[str, Any], old: dict[str, Any] | None = None) -> Judgement:
    """The way of the API server: mutating webhook, schema, validating webhook; then what the engine makes of it."""
    schema = SCHEMAS[kind]
    item = schema.default(schema.prune(document))
    mutated = asyncio.run(_asked(kind, "mutate", item, old))
    assert mutated.allowed
    assert all(each["op"] == "add" for each in mutated.operations), "what was written is not rewritten (ADM-23)"
    item = cast(dict[str, Any], json_patch(item, list(mutated.operations)))
    refused = [error.message for error in schema.validate(item)]
    answer = asyncio.run(_asked(kind, "validate", item, old))
    assert answer.allowed or (answer.code == 422 and answer.causes)
    webhook = [f"{cause.field}: {cause.message}" for cause in answer.causes]
    return Judgement(refused, webhook, engine_faults(kind, item), linted(document), item)


def engine_faults(kind: str, stored: Mapping[str, Any]) -> list[Fault]:
    """What the engine would show as `InvalidSpec`."""
    spec = stored.get("spec") or {}
    if kind == keys.DEPLOYMENT_POLICY_KIND:
        policy_spec = parse_policy_spec(spec)
        return validate_policy(policy_spec) if isinstance(policy_spec, DeploymentPolicySpec) else policy_spec
    parsed = parse_nodewright_spec(spec)
    if not isinstance(parsed, NodeWrightSpec):
        return parsed
    return [*name_faults(stored["metadata"]["name"]), *validate_nodewright(parsed)]


@MANY
@given(st.one_of(st.binary(max_size=200), st.text(max_size=200).map(str.encode)))
def test_no_body_makes_the_decoder_fail_otherwise_than_by_its_own_error(body: bytes) -> None:
    with contextlib.suppress(ReviewError):
        decode_review(body)


@MANY
@given(st.one_of(sound_specs().map(cr), sound_policies().map(policy)))
def test_what_is_sound_is_let_in_by_all(document: dict[str, Any]) -> None:
    """So that the laws below are about something: what they begin with is let in."""
    found = judged(document["kind"], document)
    assert (found.schema, found.webhook, found.engine, found.lint) == ([], [], [], [])


def check_laws(kind: str, document: dict[str, Any], old: dict[str, Any] | None = None) -> None:
    found = judged(kind, document, old)
    event("schema refuses" if found.schema else "webhook refuses" if found.webhook else "let in")
    if found.is_let_in:
        assert found.engine == [], "what is let in never leads the engine to InvalidSpec"
    if found.schema or [each for each in found.webhook if "is not an existing DeploymentPolicy" not in each]:
        assert found.lint, f"what is refused is refused by lint too: {found.schema or found.webhook}"


@MANY
@given(st.sampled_from(KINDS).flatmap(documents))
def test_what_is_let_in_is_valid_for_the_engine_and_what_is_refused_is_refused_by_lint(
    document: dict[str, Any],
) -> None:
    check_laws(document["kind"], document)


@MANY
@given(st.sampled_from(KINDS).flatmap(lambda kind: st.tuples(st.just(kind), specs(kind))))
def test_the_same_of_whatever_a_schema_nearly_allows(given_: tuple[str, Any]) -> None:
    kind, spec = given_
    check_laws(kind, cr(spec) if kind == keys.NODEWRIGHT_KIND else policy(spec))


@MANY
@given(st.sampled_from(KINDS).flatmap(lambda kind: st.tuples(documents(kind), documents(kind))))
def test_an_update_that_changes_the_spec_is_judged_as_a_new_object(
    given_: tuple[dict[str, Any], dict[str, Any]],
) -> None:
    """ADM-24: only what leaves the spec alone may keep its faults.

    The policy that was there may be gone since (ADM-2).
    """
    old, new = given_
    found = judged(new["kind"], new, old)
    if found.is_let_in and (found.stored.get("spec") or {}) != (old.get("spec") or {}):
        assert found.engine == []


@pytest.mark.parametrize("depth", [10, 90, 150, 900])
@pytest.mark.parametrize("at", ["packages", "nodeSelectors", "additionalTolerations", "unknown"])
async def test_depth_is_a_fault_and_no_failure(depth: int, at: str) -> None:
    """ADM-26"""
    text = '{"a":' * depth + "1" + "}" * depth
    raw = json.dumps(cr({at: None})).replace("null", text)
    assert (await Cluster().ask(verb="mutate", new={}, raw=raw)).allowed
    answer = await Cluster().ask(verb="validate", new={}, raw=raw)
    assert answer.allowed or answer.code == 422
    if depth > 100:
        assert "nested more than 100 deep" in answer.message
