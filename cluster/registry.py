"""Looks up a system or place by its name in a scenario.

Built-in ones have short names. Users name their own as `package.module:Class`, so a new lock service needs no change
here. `extend_import_path` adds directories to the import path.
"""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import sys
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any

from cluster import local_modules


class UnknownNameError(ValueError):
    """A scenario names something that cannot be found or loaded."""


def is_own(name: str) -> bool:
    """Return whether the name refers to a user's module."""
    return ":" in name


#: The directories that `extend_import_path` has added to `sys.path`.
_added: set[Path] = set()
#: Starts the name under which a user's module is loaded if an installed package has its own name.
_ALIAS = "_fencepost_local_"


def extend_import_path(*folders: Path) -> None:
    """Append these directories to `sys.path`, last so that they cannot shadow installed modules."""
    for folder in map(Path.resolve, folders):
        if str(folder) not in sys.path:
            sys.path.append(str(folder))
            _added.add(folder)


def home(module_name: str) -> Path | None:
    """Return the import root of a loaded module, or None if it is not loaded or has no file."""
    file = getattr(sys.modules.get(_ALIAS + module_name) or sys.modules.get(module_name), "__file__", None)
    if file is None:
        return None
    path = Path(file).resolve()
    return path.parents[module_name.count(".") + (path.name == "__init__.py")]


def hidden(name: str, folder: Path) -> Path | None:
    """Return the file in `folder` of the module that `name` refers to, if it cannot be imported; otherwise None.

    Python imports each name only once, so the file is shadowed if a module of the same name was already imported from
    another `extend_import_path` directory.
    """
    module_name = name.partition(":")[0].partition(".")[0]
    loaded_from = home(module_name)
    if loaded_from not in _added or loaded_from == folder.resolve():
        return None
    files = (folder / f"{module_name}.py", folder / module_name / "__init__.py")
    return next((file for file in files if file.is_file()), None)


def _import_own(module_name: str) -> ModuleType:
    """Import a user's module. It and its helpers win over installed packages, which stay usable for Fencepost."""
    if loaded := sys.modules.get(_ALIAS + module_name):
        return loaded
    if home(module_name) in _added:
        return importlib.import_module(module_name)
    top, added = module_name.partition(".")[0], set(map(str, _added))
    spec = PathFinder.find_spec(top, [entry for entry in sys.path if entry in added])
    if spec is None or spec.origin is None:
        return importlib.import_module(module_name)
    file = Path(spec.origin)
    if spec.submodule_search_locations is not None:  # a package imports itself by name, so it cannot have an alias
        with _LocalFinder({top} - local_modules.RESERVED, file.parents[1]).first():
            return importlib.import_module(module_name)
    if top != module_name:
        return importlib.import_module(module_name)
    helpers = list(filter(_is_installed, local_modules.imported_by(file, file.parent)))
    installed = {name: sys.modules.pop(name) for name in helpers if name in sys.modules}
    try:
        with _LocalFinder(helpers, file.parent).first():
            return _load_as(_ALIAS + top, file) if _is_installed(top) else importlib.import_module(top)
    finally:
        for name in helpers:
            sys.modules.pop(name, None)
        sys.modules.update(installed)


def _is_installed(name: str) -> bool:
    """Return whether a module of this name exists outside the directories of `extend_import_path`."""
    spec = importlib.util.find_spec(name)
    return spec is not None and Path(spec.origin or "").parent not in _added


def _load_as(name: str, file: Path) -> ModuleType:
    spec: Any = importlib.util.spec_from_file_location(name, file)
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    try:
        spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    return module


@dataclass(frozen=True)
class _LocalFinder:
    """An import hook that finds the modules `names` in `folder`."""

    names: Collection[str]
    folder: Path

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        return PathFinder.find_spec(name, [str(self.folder)]) if name in self.names else None

    @contextlib.contextmanager
    def first(self) -> Iterator[None]:
        sys.meta_path.insert(0, self)
        try:
            yield
        finally:
            sys.meta_path.remove(self)


def resolve(what: str, builtin: Mapping[str, str], name: str) -> Any:
    """Import the object for `name`, which is a key of `builtin` or a `module:attribute`. Raises UnknownNameError."""
    path = builtin.get(name, name)
    module_name, colon, attribute = path.partition(":")
    if not (module_name and colon and attribute):
        choice = ", ".join(builtin)
        raise UnknownNameError(f"unknown {what} {name!r}: expected {choice}, or your own as package.module:Class")
    try:
        module = importlib.import_module(module_name) if name in builtin else _import_own(module_name)
    except ModuleNotFoundError as problem:
        if problem.name is None or not f"{module_name}.".startswith(f"{problem.name}."):
            raise UnknownNameError(
                f"{what} {name!r}: module {module_name} needs {problem.name}: {problem}"
            ) from problem
        where = "in the scenario's folder, in the current directory, on PYTHONPATH or installed"
        raise UnknownNameError(f"{what} {name!r}: there is no module {problem.name}; it has to be {where}") from problem
    except Exception as problem:  # a user's module may raise anything while it is imported
        why = f"{type(problem).__name__}: {problem}"
        raise UnknownNameError(f"{what} {name!r}: module {module_name} can't be imported ({why})") from problem
    try:
        return getattr(module, attribute)
    except AttributeError:
        raise UnknownNameError(f"{what} {name!r}: module {module_name} has no {attribute}") from None
