"""Hashes the values that a Job is built from, so that the operator can tell when a Job is out of date (JOB-10).

The live pod template is not compared, because the API server and admission add defaults, rewrite images and inject
sidecars. Values are normalized before hashing, so writing a quantity in a different notation does not count as a
change.
"""

import hashlib
from collections.abc import Sequence
from typing import Final

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import Package, Resources
from nodewright.api.quantities import Quantity, QuantityError, parse_quantity
from nodewright.api.tolerations import Toleration
from nodewright.model.objects import Job
from nodewright.model.snapshot import UNKNOWN_AGENT_IMAGE, PlanSettings
from nodewright.workloads.identity import Same, cached_per_object
from nodewright.workloads.tolerations import pod_tolerations

_DIGEST_LENGTH: Final = 16


class Inputs(msgspec.Struct, frozen=True):
    """The two hashes of a Job's inputs.

    `package` covers the version, image, env, resources and `agentImageOverride`. `agent` covers `AGENT_IMAGE`,
    `IMAGE_PULL_SECRET`, tolerations, pull policy, priority class and service account.
    """

    package: str
    agent: str


_decoder = msgspec.json.Decoder(Inputs)


def inputs_of(package: Package, settings: PlanSettings, tolerations: Sequence[Toleration]) -> Inputs:
    """Return the hashes for a new Job.

    `tolerations` come from the NodeWright's spec. A resource quantity that cannot be parsed is hashed as text.
    """
    return _inputs(package, Same(tolerations), settings)


def dump(inputs: Inputs) -> str:
    """Encode the hashes as the text of the `…/inputs` annotation."""
    return msgspec.json.encode(inputs).decode()


def parse(text: str | None) -> Inputs | None:
    """Parse the annotation's text. Return None if it is absent or unreadable."""
    if text is None:
        return None
    try:
        return _decoder.decode(text)
    except (msgspec.DecodeError, RecursionError):
        return None


def matches(
    job: Job, package: Package, settings: PlanSettings, tolerations: Sequence[Toleration], *, begun: bool
) -> bool:
    """Whether `job` was built from the same values as a new Job would be (JOB-10).

    A Job with unreadable hashes does not match.

    The `agent` hash is compared only if the Job is unfinished and has not `begun`. An operator upgrade therefore
    neither kills a running stage nor reruns a failed stage. The plugin does not compare it either if it cannot read the
    operator's settings.
    """
    written, wanted = parse(job.metadata.annotations.get(keys.INPUTS)), inputs_of(package, settings, tolerations)
    if written is None or written.package != wanted.package:
        return False
    return written.agent == wanted.agent or begun or job.finished or settings.agent_image == UNKNOWN_AGENT_IMAGE


@cached_per_object
def _inputs(package: Package, tolerations: Same[Sequence[Toleration]], settings: PlanSettings) -> Inputs:
    # With an override, the Job does not use the default agent image.
    agent = "" if package.agent_image_override else settings.agent_image
    shared: list[object] = [agent, settings.image_pull_secret, pod_tolerations(tolerations.value, settings)]
    names = (settings.package_priority_class_name, settings.package_service_account_name)
    if any(names):  # left out when unset, so that Jobs of releases without these settings still match
        shared += names
    if settings.package_image_pull_policy != "Always":
        shared.append(settings.package_image_pull_policy)
    return Inputs(
        package=_digest(
            {
                "version": package.version,
                "image": package.image,
                "containerSHA": package.container_sha or "",
                "env": package.env,
                "resources": _by_value(package.resources),
                "agentImageOverride": package.agent_image_override or "",
            }
        ),
        agent=_digest(shared),
    )


def _by_value(resources: Resources | None) -> list[str] | None:
    if resources is None or not resources.is_set:
        return None  # resources apply only if all four fields are set (CON-23)
    written = (resources.cpu_request, resources.cpu_limit, resources.memory_request, resources.memory_limit)
    return [_value(quantity) for quantity in written if quantity is not None]


def _value(quantity: Quantity) -> str:
    try:
        return str(parse_quantity(quantity).as_integer_ratio())
    except QuantityError:
        return repr(quantity)


def _digest(value: object) -> str:
    return hashlib.sha256(msgspec.json.encode(value, order="deterministic")).hexdigest()[:_DIGEST_LENGTH]
