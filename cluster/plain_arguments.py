"""Lets a command's plain arguments bypass Typer's validation.

Recent releases of Typer validate every value with Pydantic, whose import takes longer than checking a small history. A
default, a string or a path needs no validation. Any other value, and so every error message, is still Typer's. With a
release of Typer that describes its parameters differently, nothing is bypassed.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

#: The settings of a parameter that restrict or change its value, each with its default.
_SETTINGS = {
    **dict.fromkeys(("parser", "path_type")),
    **dict.fromkeys(("exists", "writable", "resolve_path"), False),
    **dict.fromkeys(("file_okay", "dir_okay"), True),
}


def bypass_validation(command: Any, context: Any) -> None:
    for parameter in command.get_params(context):
        if hasattr(parameter, "type_descriptor"):
            validated = partial(type(parameter).process_value, parameter)
            parameter.process_value = partial(_value, parameter, validated)


def _value(parameter: Any, validated: Callable[[Any, Any], Any], context: Any, value: Any) -> Any:
    if value is None and not parameter.required:
        absent = () if parameter.multiple or parameter.nargs == -1 else None
        return absent if parameter.callback is None else parameter.callback(context, parameter, absent)
    settings = getattr(parameter.type_descriptor, "parameter_info", None)
    if parameter.callback is not None or any(
        getattr(settings, name, ...) is not usual for name, usual in _SETTINGS.items()
    ):
        return validated(context, value)
    annotation = getattr(parameter.type_descriptor, "annotation", None)
    if annotation in (int, float) and type(value) is annotation and value == parameter.default:
        return value
    if annotation is str and isinstance(value, str):
        return value
    if annotation is Path and _is_plain_path(value):
        return Path(value)
    if isinstance(value, list | tuple) and value:
        if annotation == list[str] and all(isinstance(item, str) for item in value):
            return list(value)
        if annotation == list[Path] and all(map(_is_plain_path, value)):
            return list(map(Path, value))
    return validated(context, value)


def _is_plain_path(value: object) -> bool:
    """Return whether Typer would accept a value as a path. It refuses one that exists and cannot be read."""
    if not isinstance(value, str | Path) or not str(value).isprintable():
        return False
    return os.access(value, os.R_OK) or not os.path.exists(value)
