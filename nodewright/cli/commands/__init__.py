"""The names, arguments and help of the `kubectl nodewright` commands. This package has no slow imports.

The implementations are in `actions`, `preview`, `explain` and `output`. A command imports its implementation only when
it runs.
"""
