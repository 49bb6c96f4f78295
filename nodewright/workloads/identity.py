"""Caching by object identity, for parsed specs, which are immutable and expensive to hash.

A spec can contain a mebibyte of configuration, so the caches do not keep specs alive. When a spec is freed, its cached
results are freed too.
"""

import weakref
from collections.abc import Callable
from functools import wraps
from typing import Final, Generic, TypeVar, TypeVarTuple

T = TypeVar("T")
R = TypeVar("R")
Arguments = TypeVarTuple("Arguments")
MOST_RESULTS: Final = 32
"""The maximum number of results that one function caches for one object. The oldest result is evicted first."""


def cached_per_object(function: Callable[[T, *Arguments], R]) -> Callable[[T, *Arguments], R]:
    """Cache results for the lifetime of the first argument.

    The other arguments must be hashable. Neither those arguments nor the result may refer to the first argument, or it
    would never be freed.
    """
    by_object: dict[int, dict[tuple[*Arguments], R]] = {}

    @wraps(function)
    def cached(owner: T, /, *arguments: *Arguments) -> R:
        results = by_object.get(id(owner))
        if results is None:
            weakref.finalize(owner, by_object.pop, id(owner), None)
            results = by_object[id(owner)] = {}
        result = results.get(arguments)
        if result is None:
            if len(results) >= MOST_RESULTS:
                del results[next(iter(results))]
            result = results[arguments] = function(owner, *arguments)
        return result

    return cached


class Same(Generic[T]):
    """A hashable wrapper that compares by identity. It keeps the object alive, so its ID cannot be reused."""

    __slots__ = ("value",)

    def __init__(self, value: T) -> None:
        self.value = value

    def __hash__(self) -> int:
        return id(self.value)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Same) and other.value is self.value
