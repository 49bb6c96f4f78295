"""The result of a node's last image pull, stored as JSON in the Node annotation `pull_<cr>` (WRK-2)."""

from functools import lru_cache

import msgspec


class PullResult(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """The result of pulling `images` to a node.

    The pull ended at `time` (RFC 3339), and it succeeded if `failures` is 0.
    """

    images: tuple[str, ...]
    time: str
    failures: int = 0
    """How many attempts in a row have failed."""
    message: str = ""
    since: str = ""
    """When the first of these attempts failed."""


_decoder = msgspec.json.Decoder(PullResult)


@lru_cache(maxsize=1024)
def parse(text: str | None) -> PullResult | None:
    """Parse the annotation's text. Return None if it is absent or malformed, so that the images are pulled again."""
    if text is None:
        return None
    try:
        result = _decoder.decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
    return result if 0 <= result.failures < 2**31 else None


def dump(result: PullResult) -> str:
    """Encode the result as the annotation's text."""
    return msgspec.json.encode(result).decode()
