"""Image references (ADM-10): one sentence for each way to get them wrong, and the schema takes exactly what validation
takes.
"""

import re

import pytest

from nodewright.api.images import IMAGE_PATTERN, agent_image_faults, image_faults

GOOD = [
    "tuning",
    "a/b/c",
    "ghcr.io/nvidia/skyhook-packages/tuning",
    "registry:5000/tuning",
    "localhost/tuning",
    "localhost:5000/a",
    "Registry.Example.com/team/a_b/c__d/e---f",
    "10.0.0.1:5000/x",
    "[2001:db8::1]:5000/x",
]
BAD = {
    "": "is required",
    "a b": "whitespace",
    "a\n": "whitespace",
    "r/i:1.2": "contains a tag",
    "i:1": "contains a tag",
    "r/i:": "contains a tag",
    "r/i@sha256:" + "0" * 64: "contains a digest",
    "r/i:1@sha256:" + "0" * 64: "contains a digest",
    "https://r.io/i": "contains a scheme",
    "docker://r.io/i": "contains a scheme",
    "ghcr.io/NVIDIA/i": "upper-case",
    "Team/i": "upper-case",
    "/i": "is not an image reference",
    "r.io/i/": "is not an image reference",
    "r.io//i": "is not an image reference",
    "r.io/-i": "is not an image reference",
    "r.io/i..j": "is not an image reference",
    "r.io/ü": "is not an image reference",
    "r.io:port/i": "is not an image reference",
    "r.io/" + "i" * 251: "longer than 255",
}


@pytest.mark.parametrize("image", GOOD)
def test_a_repository_with_or_without_a_registry_is_taken(image: str) -> None:
    assert list(image_faults(image, "p")) == []
    assert re.search(IMAGE_PATTERN, image)


@pytest.mark.parametrize(("image", "said"), BAD.items())
def test_everything_else_is_told_what_is_wrong(image: str, said: str) -> None:
    (fault,) = image_faults(image, "p")
    assert said in fault.message
    if len(image) < 200 and not image.endswith("\n"):  # Python's `$` lets a trailing newline through, RE2's does not
        assert not re.search(IMAGE_PATTERN, image)


@pytest.mark.parametrize(
    "image", ["r.io/agent:1.2.3", "r:5000/agent", "agent@sha256:" + "0" * 64, "r/a:1@sha256:" + "0" * 64]
)
def test_an_agents_image_may_have_tag_and_digest(image: str) -> None:
    assert list(agent_image_faults(image, "p")) == []


@pytest.mark.parametrize(
    "image", [" ", "r.io/Agent:1", "r.io/agent:", "agent:ä", "agent@sha256:0", "https://r.io/agent:1"]
)
def test_an_agents_image_must_be_one(image: str) -> None:
    (fault,) = agent_image_faults(image, "p")
    assert "is not an image reference" in fault.message
