"""Describes a Python adapter by parsing its file.

The file cannot be imported here, because its dependencies are installed in the library's environment. Its attributes
must therefore be literals: in the class or a base class in its project, or at module level for a function.
"""

from __future__ import annotations

import ast
import contextlib
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from typing import Any

from cluster.libraries import class_lineage
from cluster.libraries.class_lineage import Class, Lineage, Module
from cluster.libraries.program_adapter import Program
from cluster.libraries.runtime.call_dispatch import METHODS
from cluster.pip_requirements import INSTALLED, normalized_name, project, with_absolute_path
from cluster.registry import UnknownNameError
from cluster.venvs.interpreters import A_PYTHON, specifier

NEEDED_CALLS = ("acquire", "release")
#: In `unpromised`: the API has no way to release a grant twice, so no workload does.
SECOND_RELEASE = "second-release"
#: In `unpromised`: the lock relies on its clients' clocks.
CLOCKS = "clocks"

_ATTRIBUTES = ("server", "packages", "promises", "unpromised", "python", "safe_for", "fail_on_log")
#: The scenario fields with which an adapter describes the user's own containers.
CLUSTER_FIELDS = ("compose", "image", "nodes", "leader", "replica", "ready_timeout", "auth", "tls")
#: The methods that define each form of adapter class, in order of precedence.
_FORMS = {"calls": NEEDED_CALLS, "context": ("lock",), "election": ("campaign",)}
#: Ways of using a lock that it may promise to withstand.
SAFE_FOR = ("threads", "fork", "nesting", "cancellation", "handover")
#: Claims that some libraries have no call for: their release says nothing, their acquire takes no limit.
_WITHOUT_CALL = ("answers", "timely", SECOND_RELEASE)
#: An election has one answer, its callback, which shows that a leader was deposed without cause.
_NOT_OF_ELECTIONS = ("timely", SECOND_RELEASE)
OPTIONAL_CLAIMS = (*_WITHOUT_CALL, "errors")


class NoSuchAdapterError(UnknownNameError):
    """No Python file was found for the adapter's name."""


@dataclass(frozen=True, slots=True)
class Adapter:
    """The description of an adapter, the code that connects a lock library to the harness.

    `name` is the scenario's name for the adapter, and `root` the directory that holds its module. `can` lists the calls
    that it supports. `makes_locks` means that the adapter is a function without a `wait_s` parameter, so its acquires
    cannot time out. `may_have_more` means that its class has a base that could not be read, so `can` may be incomplete.
    """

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
    #: "calls", "context", "election" or "program".
    form: str = "calls"
    #: None if only running it can tell: a plain function may return an asynchronous context manager.
    asynchronous: bool | None = False
    safe_for: tuple[str, ...] = ()
    #: Set if the adapter is a YAML file that describes a program.
    program: Program | None = None
    #: Its CLUSTER_FIELDS as plain data, not yet validated.
    cluster: Mapping[str, Any] = field(default_factory=dict)
    #: Regular expressions that no line of a node's log may match.
    fail_on_log: tuple[str, ...] = ()
    #: Whether its `renew` has the parameter `lease_s`. Otherwise a renewal repeats the lease of its acquire.
    renews_for_any_lease: bool = False

    def usages(self) -> frozenset[str]:
        """Return the ways of calling that the adapter supports, such as "thread" or "fork"."""
        if self.form in ("election", "program"):
            return frozenset(["callback_raises"] if self.form == "election" else [])
        by_mode = {True: ["cancel"], False: ["fork"], None: ["cancel", "fork"]}[self.asynchronous]
        by_form = ["reuse", "raise"] if self.form == "context" else ["raise"] * ("failing_body" in self.can)
        return frozenset(["thread", "instance", "slow_files", "drop", *by_mode, *by_form])


def find(name: str, folders: Sequence[Path]) -> Adapter:
    """Find and parse the adapter named `module:Name`, `module` (its first adapter class) or `path/file.py`.

    The first folder that has it is used. Dashes in a module name stand for underscores. Raises UnknownNameError.
    """
    module, _, class_name = name.partition(":")
    if "/" in module or module.endswith(".py"):
        path = Path(module)
        folders, module = [folder / path.parent for folder in folders], path.name.removesuffix(".py")
    module = module.replace("-", "_")
    if not all(part.isidentifier() for part in [*module.split("."), *([class_name] if class_name else [])]):
        raise UnknownNameError(f"{name!r} is not a valid adapter name; expected module:Class or a shipped adapter")
    relative = Path(*module.split("."))
    for folder in folders:
        if (file := class_lineage.module_file(folder, module)) is not None:
            return _read(name, file, folder, module, class_name)
    looked = ", ".join(dict.fromkeys(str(folder) for folder in folders))
    raise NoSuchAdapterError(f"there is no {relative}.py in {looked}")


def packages(adapter: Adapter, version: str | None) -> tuple[str, ...]:
    """Return the adapter's pip requirements with a scenario's `version` applied.

    `version` is either a version of the first package, such as 8.1.0, or whole requirements that replace those of the
    same names.
    """
    if version == INSTALLED:
        return (INSTALLED,)
    if version is None or not adapter.packages:
        return adapter.packages
    if version[0].isdigit():
        return f"{project(adapter.packages[0])}=={version}", *adapter.packages[1:]
    wanted = {
        normalized_name(package): with_absolute_path(package, adapter.file.parent)
        for package in version.replace(",", " ").split()
    }
    kept = [package for package in adapter.packages if normalized_name(package) not in wanted]
    return *kept, *wanted.values()


def shipped(folder: Path) -> list[str]:
    """Return the names of the adapters in a folder."""
    return sorted(file.stem.replace("_", "-") for file in folder.glob("*.py") if not file.stem.startswith("_"))


def _read(name: str, file: Path, root: Path, module: str, class_name: str) -> Adapter:
    source = class_lineage.read(file)
    is_function = any(node.name == class_name for node in _functions(source.tree.body))
    lineage = None if is_function else _class(class_name, source, root, name)
    return _described(source, lineage, name, root.resolve(), module, class_name)


@lru_cache(maxsize=32)
def _described(source: Module, lineage: Lineage | None, name: str, root: Path, module: str, class_name: str) -> Adapter:
    file, tree = source
    functions = [node for node in _functions(tree.body) if node.name == class_name]
    makes_locks = any([one.arg for one in node.args.args[3:4]] != ["wait_s"] for node in functions)
    if lineage is None:
        form, can, bodies, whole = "context", frozenset(NEEDED_CALLS), [(tree.body, source)], True
    else:
        class_name = lineage.classes[0].node.name
        bodies = [(node.body, home) for node, home in reversed(lineage.classes)]
        form, can, whole = _form(lineage) or "calls", _calls(lineage).union(NEEDED_CALLS), _whole(lineage)
        methods = {node.name: node for body, _ in bodies for node in _functions(body)}
        functions = [node for node in methods.values() if node.name in METHODS]
    if form == "election":
        can |= {"held"}
    if form == "context" and "lock_shared" in can:
        can |= {"acquire_shared"}
    asynchronous = any(isinstance(node, ast.AsyncFunctionDef) for node in functions)
    yields = any(isinstance(part, ast.Yield) for node in functions for part in ast.walk(node))
    said: dict[str, Any] = {}
    for body, home in bodies:
        constants = dict(_assigned(home.tree.body))
        for attribute, value in _assigned(body):
            what = f"{attribute} of {class_name} in {file}"
            if attribute in (*_ATTRIBUTES, "compose") and home == source:
                said[attribute] = _literal(value, constants, what)
            elif attribute in (*_ATTRIBUTES, *CLUSTER_FIELDS):
                with contextlib.suppress(UnknownNameError):  # the class may have its own use for the name
                    said[attribute] = _literal(value, constants, what)
    unpromised = _choices(said, "unpromised", (*OPTIONAL_CLAIMS, CLOCKS), file)
    return Adapter(
        name,
        file.resolve(),
        root,
        module,
        class_name,
        _server(said.get("server"), file),
        _packages(said.get("packages", []), file),
        ({"lease": "renewed"} if form == "election" else {}) | _promises(said.get("promises", {}), file),
        can,
        makes_locks,
        tuple(dict.fromkeys([*(_NOT_OF_ELECTIONS if form == "election" else ()), *unpromised])),
        may_have_more=not whole,
        python=_python(said.get("python"), file),
        form=form,
        asynchronous=asynchronous or (False if whole and (form != "context" or yields) else None),
        safe_for=_choices(said, "safe_for", SAFE_FOR, file),
        cluster={name: said[name] for name in CLUSTER_FIELDS if said.get(name)},
        fail_on_log=_log_patterns(said.get("fail_on_log", []), file),
        renews_for_any_lease=any(node.name == "renew" and _takes_lease(node.args) for node in functions),
    )


def _takes_lease(parameters: ast.arguments) -> bool:
    return [one.arg for one in parameters.args[2:3]] == ["lease_s"]


def _class(name: str, source: Module, root: Path, adapter: str) -> Lineage:
    """Return the lineage of the named class, or of the first adapter class. Raises UnknownNameError."""
    classes = source.classes
    if name and name not in classes:
        raise UnknownNameError(f"{source.file} has no class {name}; its classes are {', '.join(classes) or 'none'}")
    lineage = class_lineage.of(classes[name] if name else _first_adapter(source, root, adapter), root)
    if _whole(lineage) and _form(lineage) is None:  # otherwise the driver checks the inherited methods
        missing = [call for call in NEEDED_CALLS if call not in _calls(lineage)]
        raise UnknownNameError(f"{name} in {source.file} has no {' and no '.join(missing)}")
    return lineage


def _first_adapter(source: Module, root: Path, adapter: str) -> Class:
    """Return the class that is most clearly an adapter. Raises UnknownNameError."""
    # Methods in the file itself come first: another class may extend the lock under test, which has `acquire` too.
    for imports_from in (None, root):
        lineages = [class_lineage.of(candidate, imports_from) for candidate in source.classes.values()]
        if fitting := [lineage for lineage in lineages if _form(lineage)]:
            return min(fitting, key=lambda lineage: _form(lineage) != "calls").classes[0]
    if any(node.name == "lock" for node in _functions(source.tree.body)):
        raise UnknownNameError(f"{source.file} has a function `lock` and no adapter class: write {adapter}:lock")
    problem = f"{source.file} has no adapter class: one needs `acquire` and `release`, `lock`, or `campaign`"
    for lineage in (lineage for lineage in lineages if lineage.unread):
        name = lineage.classes[0].node.name
        bases = ", ".join(lineage.unread)
        problem += (
            f". If {name} inherits them from {bases}, which could not be read, add `:{name}` to the adapter's name"
        )
    raise UnknownNameError(problem)


def _whole(lineage: Lineage) -> bool:
    """Return whether the `def` statements that were read are all the calls that the class has."""
    assigned = {name for node, _ in lineage.classes for name, value in _assigned(node.body) if _may_be_method(value)}
    return not lineage.unread and assigned.isdisjoint(METHODS)


def _may_be_method(value: ast.expr) -> bool:
    return isinstance(value, ast.Name | ast.Attribute | ast.Lambda)


def _calls(lineage: Lineage) -> frozenset[str]:
    return frozenset(function.name for node, _ in lineage.classes for function in _functions(node.body))


def _functions(body: Sequence[ast.stmt]) -> list[ast.FunctionDef | ast.AsyncFunctionDef]:
    return [node for node in body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]


def _form(lineage: Lineage) -> str | None:
    return next((form for form, methods in _FORMS.items() if _calls(lineage).issuperset(methods)), None)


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
            f"{what} is {ast.unparse(value)}: expected a literal, because the file is parsed but not executed"
        ) from None


def _server(said: Any, file: Path) -> str | None:
    if said is not None and (not isinstance(said, str) or not said):
        raise UnknownNameError(f"server in {file} is {said!r}: expected the name of a system, such as 'redis'")
    return said


def _packages(said: Any, file: Path) -> tuple[str, ...]:
    if not isinstance(said, list | tuple) or not all(isinstance(package, str) and package.strip() for package in said):
        raise UnknownNameError(f"packages in {file} is {said!r}: expected a list such as ['redis==8.2.1']")
    if options := [package for package in said if package.strip().startswith("-")]:
        raise UnknownNameError(f"packages in {file} has {options[0]!r}: expected a requirement, not a pip option")
    return tuple(with_absolute_path(package.strip(), file.parent) for package in said)


def _python(said: Any, file: Path) -> str | None:
    if said is not None and (not isinstance(said, str) or specifier(said) is None):
        raise UnknownNameError(f"python in {file} is {said!r}; expected a string with {A_PYTHON}")
    return said


def _promises(said: Any, file: Path) -> dict[str, Any]:
    if not isinstance(said, dict) or not all(isinstance(name, str) for name in said):
        raise UnknownNameError(f"promises in {file} is {said!r}: expected a dictionary such as {{'lease': 'renewed'}}")
    return said


def log_pattern_problem(pattern: str) -> str | None:
    """Return why a text cannot be used in `fail_on_log`; None if it can."""
    try:
        return "it matches even an empty line" if re.search(pattern, "") else None
    except (re.error, OverflowError, RecursionError) as problem:
        return str(problem)


def _log_patterns(said: Any, file: Path) -> tuple[str, ...]:
    patterns = said if isinstance(said, list | tuple) else [said]
    for pattern in patterns:
        if problem := log_pattern_problem(pattern) if isinstance(pattern, str) else "it is not a string":
            raise UnknownNameError(f"fail_on_log in {file} has {pattern!r} ({problem}): expected a regular expression")
    return tuple(patterns)


def _choices(attributes: Mapping[str, Any], name: str, known: Sequence[str], file: Path) -> tuple[str, ...]:
    said = attributes.get(name, [])
    if not isinstance(said, list | tuple) or not all(one in known for one in said):
        raise UnknownNameError(f"{name} in {file} is {said!r}: expected a list of values from {list(known)}")
    return tuple(said)
