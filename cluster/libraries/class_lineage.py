"""Finds the bases of a class by parsing its file, and the files that it imports from the same project."""

from __future__ import annotations

import ast
import contextlib
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from cluster.registry import UnknownNameError


class Module(NamedTuple):
    file: Path
    tree: ast.Module

    @property
    def classes(self) -> dict[str, Class]:
        return {node.name: Class(node, self) for node in self.tree.body if isinstance(node, ast.ClassDef)}


class Class(NamedTuple):
    node: ast.ClassDef
    module: Module


class Lineage(NamedTuple):
    """A class and its bases, nearest first, and the names of the bases that were not found."""

    classes: tuple[Class, ...]
    unread: tuple[str, ...]


def module_file(folder: Path, name: str) -> Path | None:
    """Return the file of the module with this dotted name; the empty name is the folder's own package."""
    path = folder.joinpath(*name.split("."))
    files = [path.with_suffix(".py")] if name else []
    return next(filter(Path.is_file, [*files, path / "__init__.py"]), None)


def read(file: Path) -> Module:
    """Raises UnknownNameError."""
    try:
        return Module(file.absolute(), _parse(file.read_bytes(), str(file.absolute())))
    except (OSError, SyntaxError, ValueError) as problem:
        raise UnknownNameError(f"{file} can't be read as Python: {problem}") from problem


@lru_cache(maxsize=32)
def _parse(source: bytes, name: str) -> ast.Module:
    """Parse a file. Cached, because `fencepost test` looks its adapter up several times for each case."""
    return ast.parse(source, name)


def of(start: Class, root: Path | None, heirs: tuple[Class, ...] = ()) -> Lineage:
    """Return the lineage of a class. Imports are followed to files under `root`, if it is given."""
    heirs = (*heirs, start)
    classes = [start]
    unread: list[str] = []
    for expression in start.node.bases:
        name = ast.unparse(expression.value if isinstance(expression, ast.Subscript) else expression)
        base = next((found for found in _definitions(name, start.module, root) if found not in heirs), None)
        if base is None:
            unread.append(name)
            continue
        inherited = of(base, root, heirs)
        # As in Python, a base that two classes share comes after both.
        classes = [*(known for known in classes if known not in inherited.classes), *inherited.classes]
        unread += inherited.unread
    return Lineage(tuple(classes), tuple(unread))


def _definitions(name: str, module: Module, root: Path | None, importers: tuple[Path, ...] = ()) -> Iterator[Class]:
    """Yield the classes that a dotted name may stand for in a module."""
    if name in module.classes:
        yield module.classes[name]
    if root is None:
        return
    importers = (*importers, module.file)
    for folder, full_name in _imports(name, module, root):
        module_name, _, class_name = full_name.rpartition(".")
        file = module_file(folder, module_name)
        # An adapter may have the name of the library that it imports.
        if file is not None and file.absolute() not in importers:
            with contextlib.suppress(UnknownNameError):  # it may be written for a later Python, which the clients have
                yield from _definitions(class_name, read(file), root, importers)


def _imports(name: str, module: Module, root: Path) -> Iterator[tuple[Path, str]]:
    """Yield where the module's imports may take a name from: a directory, and the dotted name within it."""
    first, dot, rest = name.partition(".")
    for statement in reversed(module.tree.body):
        if isinstance(statement, ast.Import):
            for alias in statement.names:
                if alias.asname == first:
                    yield root, alias.name + dot + rest
                elif alias.name.partition(".")[0] == first:
                    yield root, name
        elif isinstance(statement, ast.ImportFrom) and statement.level <= len(module.file.parents):
            folder = module.file.parents[statement.level - 1] if statement.level else root
            prefix = f"{statement.module}." if statement.module else ""
            for alias in statement.names:
                if (alias.asname or alias.name) == first:
                    yield folder, prefix + alias.name + dot + rest
                elif alias.name == "*" and name.isidentifier():
                    yield folder, prefix + name
