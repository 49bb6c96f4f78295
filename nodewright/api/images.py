"""Validates image references by the rules of registries and kubelets (ADM-10).

A package's `image` is only a repository. Its version is the tag, and `containerSHA` is the digest.
"""

import re
from collections.abc import Iterator
from typing import Final

from nodewright.api.shape import Fault

_COMPONENT: Final = r"[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*"
_HOST_PART: Final = r"[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?"
_HOST: Final = (
    rf"({_HOST_PART}(\.{_HOST_PART})+(:[0-9]+)?"  # has a dot,
    rf"|{_HOST_PART}:[0-9]+"  # or a port,
    r"|localhost|\[[a-fA-F0-9:]+\](:[0-9]+)?)"
)
IMAGE_PATTERN: Final = rf"^({_HOST}/)?{_COMPONENT}(/{_COMPONENT})*$"
"""The CRD schema's pattern for a registry and repository. Validation uses it too, and also limits the length."""
MAX_REPOSITORY: Final = 255
_IMAGE: Final = re.compile(IMAGE_PATTERN.removesuffix("$") + r"\Z")
_TAG: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")


def image_faults(image: str, path: str) -> Iterator[Fault]:
    """Yield the validation errors of a package's `image`. A colon before the last `/` starts a registry's port."""
    if not image:
        yield Fault(path, None, "is required unless host is set", reads=(path.removesuffix("image") + "host",))
        return
    told = False
    if image.split() != [image]:
        yield Fault(path, image, "contains whitespace; remove it")
        told = True
    if "://" in image:
        yield Fault(path, image, "contains a scheme; write the registry and the repository only")
        return
    if "@" in image:
        yield Fault(path, image, "contains a digest; move it to containerSHA")
        return
    if ":" in image.rpartition("/")[2]:
        yield Fault(path, image, "contains a tag; remove it, because version is used as the tag")
        return
    if not told and not is_repository(image):
        yield Fault(path, image, _why_not(image))


def agent_image_faults(image: str, path: str) -> Iterator[Fault]:
    """Yield the validation errors of an `agentImageOverride`, which may include a tag or digest."""
    name, at, digest = image.partition("@")
    tagged, colon, tag = name.rpartition(":")
    repository = tagged if colon and "/" not in tag else name
    sound = not at or _DIGEST.fullmatch(digest) is not None
    sound &= repository == name or _TAG.fullmatch(tag) is not None
    if not sound or not is_repository(repository):
        yield Fault(path, image, "is not an image reference; write it like registry.example/agent:1.2.3")


def is_repository(text: str) -> bool:
    """Whether the text is a repository, with or without a registry, and without tag and digest."""
    return len(text) <= MAX_REPOSITORY and _IMAGE.match(text) is not None


def _why_not(image: str) -> str:
    lowered = image.lower()
    if lowered != image and is_repository(lowered):
        return "has upper-case letters in its repository; use lower case"
    if len(image) > MAX_REPOSITORY:
        return f"is longer than {MAX_REPOSITORY} characters"
    return "is not an image reference; write it like registry.example/team/package"
