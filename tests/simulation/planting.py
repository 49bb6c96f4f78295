"""How a bug is planted: a change of the product that lasts for one run."""

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import NamedTuple
from unittest import mock

Bug = Callable[[], AbstractContextManager[object]]


class Plant(NamedTuple):
    history: str
    """The histories that show it. The first of a range is known to; the others are for when the seeds change."""
    kind: str
    """A pattern for the beginning of the problem that must be reported."""
    bug: Bug


def replaced(owner: object, name: str, value: object) -> Bug:
    return lambda: mock.patch.object(owner, name, value)


def returns(owner: object, name: str, value: object) -> Bug:
    return lambda: mock.patch.object(owner, name, return_value=value)


def wrapped(owner: object, name: str, wrapper: Callable[..., object]) -> Bug:
    """The wrapper gets the real function as its first argument."""

    def bug() -> AbstractContextManager[object]:
        real = getattr(owner, name)
        return mock.patch.object(owner, name, lambda *arguments, **options: wrapper(real, *arguments, **options))

    return bug


def together(*bugs: Bug) -> Bug:
    """For a rule that several parts of the product uphold."""

    @contextmanager
    def bug():
        with ExitStack() as stack:
            yield [stack.enter_context(each()) for each in bugs][-1]

    return bug
