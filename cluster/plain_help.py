"""Describes a command's arguments and options in a user's words, for `--help` and for the manual.

Typer's own descriptions have Python's types and ranges, such as `<list[Path]>` and `[x>=1]`, and differ between its
releases.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any


def describe_parameters(command: Any) -> None:
    """Replace Typer's descriptions in the help of `command` and its subcommands."""
    for parameter in command.params:
        parameter.get_help_record = partial(_help_record, parameter)
        if parameter.param_type_name == "argument":
            parameter.get_usage_pieces = partial(_usage_pieces, parameter)
    for child in getattr(command, "commands", {}).values():
        describe_parameters(child)


def spelling(parameter: Any) -> str:
    """Return how a parameter is typed, such as `--jobs, -j N` or `[NAME]`."""
    value: str = parameter.metavar or max(parameter.opts, key=len).lstrip("-").upper()
    if parameter.param_type_name == "argument":
        return value if parameter.required or value.startswith("[") else f"[{value}]"
    names = ", ".join([*parameter.opts, *parameter.secondary_opts])
    return names if parameter.is_flag or parameter.count else f"{names} {value}"


def meaning(parameter: Any, configured: Mapping[str, Any]) -> str:
    """Return a parameter's help with its default. `configured` has the defaults that the user has changed."""
    parts = [parameter.help or ""]
    default = configured.get(parameter.name, parameter.default)
    if parameter.required and parameter.param_type_name == "option":
        parts.append("Required.")
    elif parameter.show_default and not isinstance(default, bool | None) and default != "":
        shown = ", ".join(map(str, default)) if isinstance(default, list | tuple) else default
        parts.append(f"Default: `{shown}`.")
    return " ".join(parts)


def _help_record(parameter: Any, ctx: Any) -> tuple[str, str] | None:
    return None if parameter.hidden else (spelling(parameter), meaning(parameter, ctx.default_map or {}))


def _usage_pieces(parameter: Any, _: Any) -> list[str]:
    return [spelling(parameter)]
