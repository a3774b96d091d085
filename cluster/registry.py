"""Looks up a system or place by its name in a scenario.

Built-in ones have short names. Users name their own as `package.module:Class`, so a new lock service needs no change
here. `extend_import_path` adds directories to the import path.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any


class UnknownNameError(ValueError):
    """A scenario names something that cannot be found or loaded."""


def is_own(name: str) -> bool:
    """Return whether the name refers to a user's module."""
    return ":" in name


#: The directories that `extend_import_path` has added to `sys.path`.
_added: set[Path] = set()


def extend_import_path(*folders: Path) -> None:
    """Append these directories to `sys.path`, last so that they cannot shadow installed modules."""
    for folder in map(Path.resolve, folders):
        if str(folder) not in sys.path:
            sys.path.append(str(folder))
            _added.add(folder)


def home(module_name: str) -> Path | None:
    """Return the import root of a loaded module, or None if it is not loaded or has no file."""
    file = getattr(sys.modules.get(module_name), "__file__", None)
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


def resolve(what: str, builtin: Mapping[str, str], name: str) -> Any:
    """Import the object for `name`, which is a key of `builtin` or a `module:attribute`. Raises UnknownNameError."""
    path = builtin.get(name, name)
    module_name, colon, attribute = path.partition(":")
    if not (module_name and colon and attribute):
        choice = ", ".join(builtin)
        raise UnknownNameError(f"unknown {what} {name!r}: expected {choice}, or your own as package.module:Class")
    try:
        module = importlib.import_module(module_name)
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
