"""Finds the source files of an adapter or a system module, without importing it."""

from __future__ import annotations

import ast
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path

#: Scripts that a module may name in a string. Other named files are left out, because they may hold secrets.
_SCRIPTS = (".py", ".lua", ".sh", ".sql")


def of_module(file: Path, root: Path, installed: Iterable[str] = ()) -> list[Path]:
    """Return `file` and the source files under `root` that it depends on, transitively.

    A dependency is an import, or a script whose path appears in a string literal. Imports of the packages in
    `installed` are not followed.
    """
    shadowed = {name.replace("-", "_") for name in installed}
    found = [file]
    for current in found:
        for path in _references(current, root, shadowed):
            if path not in found and path.is_relative_to(root) and ".." not in path.parts and path.is_file():
                found.append(path)
    return found


def copy(files: Iterable[Path], root: Path, target: Path) -> None:
    """Copy files to the same relative paths under `target`. Raises OSError."""
    for file in files:
        destination = target / (file.relative_to(root) if file.is_relative_to(root) else file.name)
        destination.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, destination)
        if file.match("test_*.py") or file.match("*_test.py") or file.name == "conftest.py":
            # The store is often inside a project, where pytest would collect the copy.
            (target.parent / "conftest.py").write_text('collect_ignore_glob = ["*"]\n')


def _references(file: Path, root: Path, shadowed: set[str]) -> Iterator[Path]:
    yield from (parent / "__init__.py" for parent in file.parents if parent != root)
    try:
        tree = ast.parse(file.read_bytes())
    except (SyntaxError, ValueError):
        return
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from _module_files(root, [alias.name for alias in node.names], shadowed)
        elif isinstance(node, ast.ImportFrom):
            yield from _imported_from(node, file, root, shadowed)
        elif isinstance(node, ast.Constant) and isinstance(text := node.value, str) and _is_script(text):
            yield file.parent / text


def _imported_from(node: ast.ImportFrom, file: Path, root: Path, shadowed: set[str]) -> Iterator[Path]:
    base = file.parents[min(node.level, len(file.parents)) - 1] if node.level else root
    names = [node.module or "", *(f"{node.module or ''}.{alias.name}" for alias in node.names)]
    yield from _module_files(base, names, shadowed if base == root else set())


def _module_files(base: Path, names: Iterable[str], shadowed: set[str]) -> Iterator[Path]:
    for parts in (name.split(".") for name in names):
        if parts[0] not in shadowed:
            yield from (Path(f"{base.joinpath(*parts)}.py"), base.joinpath(*parts, "__init__.py"))


def _is_script(text: str) -> bool:
    return text.endswith(_SCRIPTS) and text.isprintable() and len(text.encode()) < 255
