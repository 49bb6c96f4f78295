"""Admission webhooks: selects the webhooks that match a write, builds their reviews, and applies their responses.

The code that handles a write is synchronous, so it cannot wait for a webhook. When it needs a response that it does not
have yet, `Reviews` aborts the write. Then `serve` calls the webhook (`webhook_calls`) and handles the request again. A
response is valid only for the exact object that was reviewed, so the webhook is called again if another write changes
the object in the meantime.

Not supported: subresources other than `status`, `matchPolicy: Equivalent` across groups, reinvocation, and CEL in
general. A webhook configuration is rejected if `condition_of` does not support one of its match conditions.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from controller_runtime.testing.api_server.core import Core, served
from controller_runtime.testing.api_server.objects.json_patches import json_patch
from controller_runtime.testing.api_server.objects.patches import PatchError
from controller_runtime.testing.api_server.refusals import FieldProblem, RefusalError, bad_request, invalid
from controller_runtime.testing.api_server.routes import Route
from controller_runtime.testing.api_server.store import Stored
from controller_runtime.testing.api_server.subresources import selects
from controller_runtime.testing.api_server.values import ApiRequest, Object

GROUP: Final = "admissionregistration.k8s.io"
MUTATING: Final = (GROUP, "mutatingwebhookconfigurations")
VALIDATING: Final = (GROUP, "validatingwebhookconfigurations")


Condition = Callable[[str, Object, Object], bool]
"""A webhook's match condition, as a function of the operation, the object and the old object (empty if none)."""


def _spec_changes(operation: str, new: Object, old: Object) -> bool:
    return operation != "UPDATE" or "spec" not in new or "spec" not in old or new["spec"] != old["spec"]


_SPEC: Final = (
    "request.operation != 'UPDATE' || !has(object.spec) || !has(oldObject.spec) || object.spec != oldObject.spec"
)
_OR_ANNOTATIONS: Final = re.compile(
    re.escape(f"{_SPEC} || [")
    + r"(?P<keys>'[^']+'(?:, '[^']+')*)"
    + re.escape(
        "].exists(key, "
        "(has(object.metadata.annotations) && key in object.metadata.annotations "
        "? object.metadata.annotations[key] : '') != "
        "(has(oldObject.metadata.annotations) && key in oldObject.metadata.annotations "
        "? oldObject.metadata.annotations[key] : ''))"
    )
)
_KNOWN: Final[Mapping[str, Condition]] = {
    _SPEC: _spec_changes,
    "true": lambda *_: True,
    "false": lambda *_: False,
}


def condition_of(expression: str) -> Condition | None:
    """Return a function that evaluates a CEL match condition, or None if the expression is not supported.

    Four expressions are supported: `true`, `false`, a test for a changed spec, and a test for a changed spec or changed
    annotations.
    """
    tidied = " ".join(expression.split())
    by_annotations = _OR_ANNOTATIONS.fullmatch(tidied)
    if by_annotations is None:
        return _KNOWN.get(tidied)
    keys = re.findall(r"'([^']+)'", by_annotations["keys"])

    def changes(operation: str, new: Object, old: Object) -> bool:
        def told(item: Object) -> list[str]:
            annotations = item["metadata"].get("annotations") or {}
            return [annotations.get(key, "") for key in keys]

        return _spec_changes(operation, new, old) or told(new) != told(old)

    return changes


@dataclass(frozen=True, slots=True)
class Call:
    """A webhook call that has yet to be made, with the AdmissionReview to send."""

    webhook: Object
    review: bytes
    key: str
    service: Object | None = None
    """The Service object that the webhook refers to. None if the webhook names no Service or the Service is missing."""

    @property
    def name(self) -> str:
        """The webhook's name."""
        return str(self.webhook["name"])


class ReviewNeededError(Exception):
    """The write cannot continue until this webhook has responded."""

    def __init__(self, call: Call) -> None:
        self.call = call
        super().__init__(call.name)


@dataclass(slots=True)
class Reviews:
    """The webhook responses collected for one request, by `Call.key`.

    The response is None if the call failed and the webhook's failure policy is Ignore.
    """

    core: Core
    request: ApiRequest
    answers: dict[str, Object | None] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)

    def mutated(self, route: Route, item: Object, old: Stored | None, *, dry: bool) -> Object:
        """Return the object as changed by the mutating webhooks.

        Raises `RefusalError` if a webhook denies the request, and `ReviewNeededError` if a webhook has yet to be
        called.
        """
        for webhook in self._asked(MUTATING, route, _operation(old), item, old):
            response = self._answer(webhook, route, item, old, dry=dry)
            if response is not None and response.get("patch"):
                item = _patched(webhook, route, item, response)
        return item

    def validate(self, route: Route, item: Object | None, old: Stored | None, *, dry: bool) -> None:
        """Apply the validating webhooks. `item` is None for a deletion.

        Raises:
            RefusalError: a webhook denies the request.
            ReviewNeededError: a webhook must be called first.
        """
        operation = "DELETE" if item is None else _operation(old)
        for webhook in self._asked(VALIDATING, route, operation, item, old):
            self._answer(webhook, route, item, old, dry=dry)

    # --- which ------------------------------------------------------------------------------------------------------

    def _asked(
        self, shelf: tuple[str, str], route: Route, operation: str, item: Object | None, old: Stored | None
    ) -> Iterator[Object]:
        if route.kind.shelf in (MUTATING, VALIDATING):
            return
        before = {} if old is None else old.fields
        configurations = self.core.store.shelf(shelf)
        for key in list(configurations.sorted_keys()):
            for webhook in configurations.objects[key].fields.get("webhooks") or ():
                if (
                    any(_covers(rule, route, operation) for rule in webhook.get("rules") or ())
                    and self._selects(webhook, route, item or {}, before)
                    and _conditions_hold(webhook, operation, item or {}, before)
                ):
                    yield webhook

    def _selects(self, webhook: Object, route: Route, item: Object, before: Object) -> bool:
        wanted = webhook.get("objectSelector") or {}
        labels = [(each.get("metadata") or {}).get("labels") or {} for each in (item, before) if each]
        if wanted and not any(selects(wanted, each) for each in labels):
            return False
        wanted = webhook.get("namespaceSelector") or {}
        if not wanted:
            return True
        if route.kind.shelf == ("", "namespaces"):
            return any(selects(wanted, each) for each in labels)
        if not route.kind.resource.namespaced:
            return True
        namespace = self.core.store.shelf(("", "namespaces")).objects.get(route.namespace)
        return namespace is not None and selects(wanted, namespace.fields["metadata"].get("labels") or {})

    # --- asking -----------------------------------------------------------------------------------------------------

    def _answer(
        self, webhook: Object, route: Route, item: Object | None, old: Stored | None, *, dry: bool
    ) -> Object | None:
        name = str(webhook["name"])
        if dry and webhook.get("sideEffects") not in ("None", "NoneOnDryRun"):
            raise bad_request(f'admission webhook "{name}" does not support dry run')
        operation = "DELETE" if item is None else _operation(old)
        key = _key(name, route, operation, item, old)
        if key not in self.answers:
            body = _review(route, self.request, operation, item, old, dry=dry)
            raise ReviewNeededError(Call(webhook, body, key, self._service(webhook)))
        response = self.answers[key]
        if response is None:
            return None
        if not response.get("allowed"):
            raise _denied(name, dict(response.get("status") or response.get("result") or {}))
        return response

    def _service(self, webhook: Object) -> Object | None:
        reference = webhook["clientConfig"].get("service")
        if not reference:
            return None
        found = self.core.store.shelf(("", "services")).objects.get(f"{reference['namespace']}/{reference['name']}")
        return None if found is None else found.fields


def check_configuration(route: Route, item: Object) -> None:
    """Reject a webhook configuration that this server does not support.

    Raises:
        RefusalError: 422 for a match condition that is not supported.
    """
    if route.kind.shelf not in (MUTATING, VALIDATING):
        return
    for index, webhook in enumerate(item.get("webhooks") or ()):
        for place, condition in enumerate(webhook.get("matchConditions") or ()):
            expression = str(condition.get("expression", ""))
            if condition_of(expression) is None:
                path = f"webhooks[{index}].matchConditions[{place}].expression"
                said = (
                    f'Invalid value: "{expression}": the embedded API server has no CEL and knows only a few conditions'
                )
                problem = FieldProblem(path, "FieldValueInvalid", said)
                raise invalid(GROUP, route.kind.kind, str(item["metadata"].get("name", "")), [problem])


def _operation(old: Stored | None) -> str:
    return "CREATE" if old is None else "UPDATE"


def _covers(rule: Object, route: Route, operation: str) -> bool:
    kind = route.kind
    scope = rule.get("scope", "*")
    resource = f"{kind.plural}/{route.subresource}" if route.subresource else kind.plural
    wildcards = {f"*/{route.subresource}", f"{kind.plural}/*", "*/*"} if route.subresource else {"*", "*/*"}
    return (
        bool({"*", kind.group} & set(rule.get("apiGroups") or ()))
        and bool({"*", kind.resource.version} & set(rule.get("apiVersions") or ()))
        and bool({"*", operation} & set(rule.get("operations") or ()))
        and bool({resource, *wildcards} & set(rule.get("resources") or ()))
        and scope in ("*", "Namespaced" if kind.resource.namespaced else "Cluster")
    )


def _conditions_hold(webhook: Object, operation: str, item: Object, before: Object) -> bool:
    conditions = (condition_of(str(each["expression"])) for each in webhook.get("matchConditions") or ())
    return all(condition is not None and condition(operation, item, before) for condition in conditions)


_OF_A_MOMENT: Final = ("uid", "creationTimestamp", "managedFields", "deletionTimestamp", "name")


def _key(name: str, route: Route, operation: str, item: Object | None, old: Stored | None) -> str:
    """Return a hash that identifies one webhook call.

    The hash leaves out the fields that differ each time the server handles the same request.
    """
    known: Any = None
    if item is not None:
        left_out = _OF_A_MOMENT if old is None else ("managedFields",)
        metadata = {each: value for each, value in item["metadata"].items() if each not in left_out}
        known = {**item, "metadata": metadata}
    version = 0 if old is None else old.version
    text = msgspec.json.encode([name, route.key, route.subresource, operation, version, known])
    return hashlib.sha256(text).hexdigest()


def _review(
    route: Route, request: ApiRequest, operation: str, item: Object | None, old: Stored | None, *, dry: bool
) -> bytes:
    kind, resource = route.kind, route.kind.resource
    word = {"group": kind.group, "version": resource.version, "kind": kind.kind}
    plural = {"group": kind.group, "version": resource.version, "resource": kind.plural}
    subject = item if item is not None else {} if old is None else old.fields
    asked: Object = {
        "uid": hashlib.sha256(msgspec.json.encode([route.key, operation, subject])).hexdigest()[:32],
        "kind": word,
        "resource": plural,
        "requestKind": word,
        "requestResource": plural,
        "name": route.name or str((subject.get("metadata") or {}).get("name", "")),
        "operation": operation,
        "userInfo": {"username": request.user.name, "uid": request.user.uid, "groups": list(request.user.groups)},
        "object": None if item is None else served(kind, item),
        "oldObject": None if old is None else served(kind, old.fields),
        "dryRun": dry,
        "options": None,
    }
    if route.namespace:
        asked["namespace"] = route.namespace
    if route.subresource:
        asked |= {"subResource": route.subresource, "requestSubResource": route.subresource}
    return msgspec.json.encode({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "request": asked})


def _patched(webhook: Object, route: Route, item: Object, response: Object) -> Object:
    kind = route.kind
    try:
        operations = msgspec.json.decode(response["patch"])
        patched: Any = json_patch(served(kind, item), operations)
    except (PatchError, msgspec.MsgspecError) as error:
        raise internal_error(
            f'admission webhook "{webhook["name"]}" gave a patch that cannot be applied: {error}'
        ) from error
    return kind.to_stored({name: value for name, value in patched.items() if name not in ("apiVersion", "kind")})


def internal_error(message: str) -> RefusalError:
    """Return a 500 error with the API server's message."""
    details = {"causes": [{"message": message}]}
    return RefusalError(500, "InternalError", f"Internal error occurred: {message}", details=details)


def _denied(name: str, status: Object) -> RefusalError:
    code = int(status.get("code") or 0)
    reason, message = str(status.get("reason") or ""), str(status.get("message") or "")
    told = f": {message or reason}" if message or reason else " without explanation"
    said = f'admission webhook "{name}" denied the request{told}'
    return RefusalError(max(code, 400), reason, said, details=status.get("details"))
