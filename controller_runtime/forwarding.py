"""Keeps old import paths working after code has moved, with a `DeprecationWarning` that names the new path.

`forward(table)` takes rows of two forms:

- `"old.module": "new.module"`. A row for a package also applies to its submodules, unless they have their own rows.
- `"old.module:Name": "new.module:Name"`, for a single name that moved out of its module.

If a new path has itself moved, that move is followed too. Nothing is imported until an old path is used. Every program
loads this module, so it uses only a small part of the standard library and runs on Python 3.9.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Mapping, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any

_modules: dict[str, str] = {}
_names: dict[str, dict[str, str]] = {}


def forward(table: Mapping[str, str]) -> None:
    """Make the old paths of the table importable in this process."""
    for old, new in table.items():
        module, _, name = old.partition(":")
        if not name:
            _modules[old] = new
            continue
        if module not in _names and module in sys.modules:
            _add_moved_names(sys.modules[module])
        _names.setdefault(module, {})[name] = new
    if _FINDER not in sys.meta_path:
        sys.meta_path.insert(0, _FINDER)


def _new_path(module: str) -> str | None:
    """Return a module's new import path, or None if neither the module nor a package that contains it has moved."""
    prefix = module
    while prefix and prefix not in _modules:
        prefix = prefix.rpartition(".")[0]
    if not prefix:
        return None
    new = _modules[prefix] + module[len(prefix) :]
    return _new_path(new) or new


def _message(old: str, new: str) -> str:
    return f"{old} has moved to {new}; use the new name".replace(":", ".")


def _add_moved_names(module: ModuleType, rest: ModuleType | None = None) -> None:
    """Make the names that moved out of `module` still work as attributes of `module`.

    If the module itself has moved too, `rest` is the module at its new path. All other names are looked up there.
    """

    def look_up(name: str) -> Any:
        path = module.__name__
        if new := _names.get(path, {}).get(name):
            warnings.warn(_message(f"{path}.{name}", new), DeprecationWarning, stacklevel=2)
            new_module, _, new_name = new.partition(":")
            return getattr(import_module(new_module), new_name)
        if rest is None:
            raise AttributeError(f"module {path!r} has no attribute {name!r}")
        if f"{path}.{name}" in _modules:
            return import_module(f"{path}.{name}")
        if name == "__all__":
            return getattr(rest, name, [each for each in vars(rest) if not each.startswith("_")])
        if name == "__path__":
            raise AttributeError(name)
        return getattr(rest, name)

    vars(module)["__getattr__"] = look_up


class _MovedModule:
    """The import loader for a module's old path. `new` is the spec of the module at its new path."""

    def __init__(self, new: ModuleSpec) -> None:
        self._new = new

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        old = module.__name__
        warnings.warn(_message(old, self._new.name), DeprecationWarning, stacklevel=2)
        new = import_module(self._new.name)
        # A package stays a separate object: importing its submodules would bind their old names in the new package.
        if old in _names or hasattr(new, "__path__"):
            _add_moved_names(module, new)
        else:
            sys.modules[old] = new

    def get_code(self, old: str) -> CodeType | None:
        """Return the new module's code for `python -m`, and warn that the module has moved.

        The warning is attributed to `__main__`, because Python shows such warnings by default.
        """
        message = _message(old, self._new.name).replace(".__main__", "")
        warnings.warn_explicit(message, DeprecationWarning, f"python -m {old}", 0, module="__main__")
        loader: Any = self._new.loader
        code: CodeType | None = loader.get_code(self._new.name)
        return code


class _ModuleWithMovedNames:
    """An import loader for a module that still exists, but from which some names have moved elsewhere.

    It wraps the module's real `loader` and makes the moved names still work as attributes of the module.
    """

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        _add_moved_names(module)


class _Finder:
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if (new := _new_path(name)) is not None:
            return self._moved(name, new)
        if name not in _names:
            return None
        for finder in sys.meta_path:
            if finder is not self and (spec := finder.find_spec(name, path, target)) is not None:
                loader: Any = _ModuleWithMovedNames(spec.loader)
                spec.loader = loader
                return spec
        return None

    def _moved(self, old: str, new: str) -> ModuleSpec | None:
        found = find_spec(new)
        if found is None:
            return None
        loader: Any = _MovedModule(found)
        return ModuleSpec(old, loader, origin=found.origin, is_package=found.submodule_search_locations is not None)


_FINDER = _Finder()
