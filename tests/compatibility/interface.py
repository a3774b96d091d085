"""What programs and command lines rely on, as data."""

from __future__ import annotations

import functools
import importlib
import inspect
from types import ModuleType
from typing import Any

import typer
from typer.core import TyperGroup

from fencepost.commands import command_groups

MODULES = (
    "checker",
    "checker.check",
    "checker.history",
    "checker.options",
    "checker.search",
    "checker.verdict",
    "cluster.node.client",
    "cluster.node.clock",
    "cluster.systems.base",
)


def names(module: str) -> dict[str, Any]:
    """The public names of a module, with the members of classes and the parameters of all that can be called."""
    found = importlib.import_module(module)
    return {name: described(value) for name, value in vars(found).items() if _public(found, name, value)}


def _public(module: ModuleType, name: str, value: object) -> bool:
    exported = getattr(module, "__all__", None)
    if exported is not None:
        return name in exported
    here = getattr(value, "__module__", module.__name__) == module.__name__
    if name.startswith("_") or inspect.ismodule(value):
        return False
    return here or f"import {name} as {name}\n" in inspect.getsource(module)  # an explicit re-export


def described(value: object) -> dict[str, Any]:
    shape: dict[str, Any] = {}
    if inspect.isclass(value):
        fields = getattr(value, "__annotations__", {})
        shape["members"] = sorted(name for name in {*dir(value), *fields} if not name.startswith("_"))
    if callable(value):
        try:
            signature = inspect.signature(value)
        except (TypeError, ValueError):
            return shape
        shape["parameters"] = {
            name: parameter.default is parameter.empty for name, parameter in signature.parameters.items()
        }
    return shape


@functools.cache
def command_line(app: typer.Typer) -> Any:
    """Return a console script's root command with all of its commands loaded."""
    group = typer.main.get_command(app)
    if isinstance(group, command_groups.LazyGroup):
        for name in command_groups.MODULES:
            group.add_command(command_groups.load(name))
    return group


def options(app: typer.Typer) -> dict[str, list[str]]:
    """Of each subcommand: its options and its arguments."""
    return dict(_options("", command_line(app)))


def _options(path: str, command: Any) -> Any:
    yield path, sorted(word for one in command.params for word in [*one.opts, *one.secondary_opts])
    if isinstance(command, TyperGroup):
        for name, sub in command.commands.items():
            yield from _options(f"{path} {name}".strip(), sub)


def keys(document: Any, path: str = "") -> set[str]:
    """Return the path of every key in a JSON document."""
    if isinstance(document, list):
        return {key for item in document for key in keys(item, path)}
    if isinstance(document, dict):
        return {key for name, item in document.items() for key in {f"{path}/{name}", *keys(item, f"{path}/{name}")}}
    return set()


def contains(now, then):
    """Return whether a JSON value has all of another, and at most further keys."""
    if isinstance(then, dict):
        return isinstance(now, dict) and all(key in now and contains(now[key], then[key]) for key in then)
    if isinstance(then, list):
        return isinstance(now, list) and len(now) == len(then) and all(map(contains, now, then))
    return now == then
