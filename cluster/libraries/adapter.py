"""A library's adapter: a class of the user's own, in a plain Python file that is read here and never imported.

What it imports is installed in the library's environment, not in ours. So its attributes `server`, `packages`,
`promises` and `unpromised` are read from the text; they have to be written out, in the class or in one of the same file
that it inherits from.

A function that makes a lock will do as well. Then the file itself has the attributes.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from cluster.registry import UnknownNameError
from cluster.requirements import INSTALLED, bare, located, project
from cluster.venvs.interpreters import A_PYTHON, specifier

NEEDED_CALLS = ("acquire", "release")
_ATTRIBUTES = ("server", "packages", "promises", "unpromised", "python")
#: Claims that some libraries have no call for: their release says nothing, their acquire takes no limit.
_OPTIONAL_CLAIMS = ("answers", "timely")


@dataclass(frozen=True, slots=True)
class Adapter:
    """`name` is what the scenario calls it, and `root` the folder that its module is found in. `can`: the calls that
    it has. `makes_locks`: it is a function, whose locks wait as long as they like. `unpromised`: claims that it is not
    held to. `may_have_more`: it inherits from a class of another file, whose calls can't be seen from here."""

    name: str
    file: Path
    root: Path
    module: str
    class_name: str
    server: str | None
    packages: tuple[str, ...]
    promises: Mapping[str, Any]
    can: frozenset[str]
    makes_locks: bool = False
    unpromised: tuple[str, ...] = ()
    may_have_more: bool = False
    #: The Python versions that its clients need; None: any.
    python: str | None = None


def find(name: str, folders: Sequence[Path]) -> Adapter:
    """The adapter called `module:Class`, or `module` for the only or first class of a file that is one; dashes in a
    module's name stand for underscores. The folders are looked through in their order. `folder/file.py` is a path from
    one of them. Raises UnknownNameError."""
    module, _, class_name = name.partition(":")
    if "/" in module:
        path = Path(module)
        folders, module = [folder / path.parent for folder in folders], path.name.removesuffix(".py")
    module = module.replace("-", "_")
    if not all(part.isidentifier() for part in [*module.split("."), *([class_name] if class_name else [])]):
        raise UnknownNameError(f"{name!r} names no library: module:Class does, or a shipped adapter's name")
    relative = Path(*module.split("."))
    for folder in folders:
        for file in (folder / relative.with_suffix(".py"), folder / relative / "__init__.py"):
            if file.is_file():
                return _read(name, file, folder, module, class_name)
    looked = ", ".join(dict.fromkeys(str(folder) for folder in folders))
    raise UnknownNameError(f"there is no {relative}.py in {looked}")


def packages(adapter: Adapter, version: str | None) -> tuple[str, ...]:
    """What the adapter needs, with the version that a scenario asks for: that of the first package, such as 8.1.0, or
    whole requirements, such as "redis==5.0.1 python-redis-lock==4.0.1", instead of those of the same names."""
    if version == INSTALLED:
        return (INSTALLED,)
    if version is None or not adapter.packages:
        return adapter.packages
    if version[0].isdigit():
        return f"{project(adapter.packages[0])}=={version}", *adapter.packages[1:]
    wanted = {bare(package): located(package, adapter.file.parent) for package in version.replace(",", " ").split()}
    kept = [package for package in adapter.packages if bare(package) not in wanted]
    return *kept, *wanted.values()


def shipped(folder: Path) -> list[str]:
    """The names of the adapters in a folder."""
    return sorted(file.stem.replace("_", "-") for file in folder.glob("*.py") if not file.stem.startswith("_"))


def _read(name: str, file: Path, root: Path, module: str, class_name: str) -> Adapter:
    try:
        tree = ast.parse(file.read_bytes(), str(file))
    except (OSError, SyntaxError, ValueError) as problem:
        raise UnknownNameError(f"{file} can't be read as Python: {problem}") from problem
    constants = dict(_assigned(tree.body))
    makes_locks = any(isinstance(node, ast.FunctionDef) and node.name == class_name for node in tree.body)
    if makes_locks:
        can, bodies, whole = frozenset(NEEDED_CALLS), [tree.body], True
    else:
        lineage = _class(class_name, tree, file)
        class_name, bodies = lineage[0].name, [node.body for node in reversed(lineage)]
        can, whole = _calls(lineage), _whole(lineage)
    said: dict[str, Any] = {}
    for body in bodies:
        for attribute, value in _assigned(body):
            if attribute in _ATTRIBUTES:
                said[attribute] = _literal(value, constants, f"{attribute} of {class_name} in {file}")
    return Adapter(
        name,
        file.resolve(),
        root.resolve(),
        module,
        class_name,
        _server(said.get("server"), file),
        _packages(said.get("packages", []), file),
        _promises(said.get("promises", {}), file),
        can,
        makes_locks,
        _unpromised(said.get("unpromised", []), file),
        may_have_more=not whole,
        python=_python(said.get("python"), file),
    )


def _class(name: str, tree: ast.Module, file: Path) -> Sequence[ast.ClassDef]:
    """The class of that name, or the first one that is an adapter, and what it inherits from. Raises
    UnknownNameError."""
    classes = {node.name: node for node in tree.body if isinstance(node, ast.ClassDef)}
    if name and name not in classes:
        raise UnknownNameError(f"{file} has no class {name}; there are {', '.join(classes) or 'none'}")
    lineages = [list(_lineage(classes[one], classes)) for one in ([name] if name else classes)]
    lineage = next((one for one in lineages if name or _calls(one).issuperset(NEEDED_CALLS)), None)
    if lineage is None:
        raise UnknownNameError(f"{file} has no class with {' and '.join(NEEDED_CALLS)}")
    # What a base of another file has can't be seen from here; the driver says it then.
    if _whole(lineage) and (missing := [call for call in NEEDED_CALLS if call not in _calls(lineage)]):
        raise UnknownNameError(f"{lineage[0].name} in {file} has no {' and no '.join(missing)}")
    return lineage


def _whole(lineage: Sequence[ast.ClassDef]) -> bool:
    names = {node.name for node in lineage}
    return all(isinstance(base, ast.Name) and base.id in names for node in lineage for base in node.bases)


def _calls(lineage: Sequence[ast.ClassDef]) -> frozenset[str]:
    functions = ast.FunctionDef | ast.AsyncFunctionDef
    return frozenset(one.name for node in lineage for one in node.body if isinstance(one, functions))


def _lineage(node: ast.ClassDef, classes: Mapping[str, ast.ClassDef]) -> Iterator[ast.ClassDef]:
    """The class and those of the same file that it inherits from, the nearest first."""
    yield node
    for base in node.bases:
        if isinstance(base, ast.Name) and base.id in classes and classes[base.id] is not node:
            yield from _lineage(classes[base.id], classes)


def _assigned(body: Sequence[ast.stmt]) -> Iterator[tuple[str, ast.expr]]:
    for statement in body:
        if isinstance(statement, ast.Assign):
            for target in statement.targets:
                if isinstance(target, ast.Name):
                    yield target.id, statement.value
        elif isinstance(statement, ast.AnnAssign) and isinstance(statement.target, ast.Name) and statement.value:
            yield statement.target.id, statement.value


def _literal(value: ast.expr, constants: Mapping[str, ast.expr], what: str) -> Any:
    if isinstance(value, ast.Name) and value.id in constants:
        value = constants[value.id]
    try:
        return ast.literal_eval(value)
    except (ValueError, TypeError):
        raise UnknownNameError(
            f"{what} is {ast.unparse(value)}: it has to be written out, as the file isn't run"
        ) from None


def _server(said: Any, file: Path) -> str | None:
    if said is not None and (not isinstance(said, str) or not said):
        raise UnknownNameError(f"server in {file} is {said!r}: the name of a system is needed, such as 'redis'")
    return said


def _packages(said: Any, file: Path) -> tuple[str, ...]:
    if not isinstance(said, list | tuple) or not all(isinstance(package, str) and package.strip() for package in said):
        raise UnknownNameError(f"packages in {file} is {said!r}: a list such as ['redis==8.2.1'] is needed")
    if options := [package for package in said if package.strip().startswith("-")]:
        raise UnknownNameError(f"packages in {file} has {options[0]!r}: packages are needed, not options")
    return tuple(located(package.strip(), file.parent) for package in said)


def _python(said: Any, file: Path) -> str | None:
    if said is not None and (not isinstance(said, str) or specifier(said) is None):
        raise UnknownNameError(f"python in {file} is {said!r}; expected a string with {A_PYTHON}")
    return said


def _promises(said: Any, file: Path) -> dict[str, Any]:
    if not isinstance(said, dict) or not all(isinstance(name, str) for name in said):
        raise UnknownNameError(f"promises in {file} is {said!r}: a dictionary such as {{'lease': 'renewed'}} is needed")
    return said


def _unpromised(said: Any, file: Path) -> tuple[str, ...]:
    if not isinstance(said, list | tuple) or not all(claim in _OPTIONAL_CLAIMS for claim in said):
        raise UnknownNameError(
            f"unpromised in {file} is {said!r}: a list of some of {list(_OPTIONAL_CLAIMS)} is needed"
        )
    return tuple(said)
