"""How many examples a property test draws. `make test` draws a fifth, and `nox -s unit-slow` or pytest alone all."""

import os


def examples(count: int) -> int:
    return count // 5 if os.environ.get("NODEWRIGHT_FEW_EXAMPLES") else count
