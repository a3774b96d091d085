"""Default values for options, from the environment or from `fencepost.toml` in the current directory.

FENCEPOST_PLACE=sim sets `--place sim` for every command that has the option, and FENCEPOST_RUN_PLACE=sim for `run`
only. In the file, `place = "sim"` does the same at the top level and in the table [run]. The environment overrides the
file, and within each a command's own setting overrides a general one.
"""

from __future__ import annotations

import difflib
import os
import warnings
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Any

from fencepost.basics.exits import UserError

FILE = Path("fencepost.toml")
PREFIX = "FENCEPOST_"


def for_command(command: str, options: dict[str, str]) -> dict[str, Any]:
    """Return a command's configured defaults by parameter name. Raises UserError.

    `options` maps the command's option names to its parameter names.
    """
    settings = _file()
    own = settings.get(command, {})
    if not isinstance(own, dict):
        raise UserError(f"{FILE}: {command}: found {own!r}; expected a table [{command}] of its options")
    if unknown := [name for name in own if name.replace("_", "-") not in options]:
        raise UserError(f"{FILE}: [{command}]: found {', '.join(unknown)}; expected some of {', '.join(options)}")
    found = {parameter: _value(command, option, settings) for option, parameter in options.items()}
    return {parameter: value for parameter, value in found.items() if value is not None}


def of(command: str, option: str) -> Any:
    """Return the configured default of one option of a command, or None. Raises UserError."""
    return _value(command, option, _file())


def warn_of_typos(names: Collection[str], all_names: Callable[[], Collection[str]]) -> None:
    """Warn about unknown top-level settings in `fencepost.toml` that look like misspellings of one of `names`.

    `all_names` returns the option names of all commands. That is slow, so it is called only to confirm a likely typo.
    """
    for name in _file():
        option = name.replace("_", "-")
        close = difflib.get_close_matches(option, names, 1, 0.65)
        if close and option not in names and option not in all_names():
            warnings.warn(f"{FILE}: unknown setting {name}; did you mean {close[0]}?", stacklevel=1)


def asks_for_json(arguments: Sequence[str]) -> bool:
    """Return whether the environment or `fencepost.toml` turns on --json. An unreadable file is ignored."""
    try:
        settings = _file()
    except UserError:
        settings = {}
    return str(_value(arguments[0] if arguments else "", "json", settings)).lower() in (
        "1",
        "true",
        "t",
        "yes",
        "y",
        "on",
    )


def _value(command: str, option: str, settings: dict[str, Any]) -> Any:
    name = option.replace("-", "_")
    variables = (f"{PREFIX}{command.upper().replace('-', '_')}_{name.upper()}", f"{PREFIX}{name.upper()}")
    values = [os.environ.get(variable) for variable in variables]
    values += [
        table.get(option, table.get(name)) for table in (settings.get(command), settings) if isinstance(table, dict)
    ]
    return next((value for value in values if value is not None and not isinstance(value, dict)), None)


def _file() -> dict[str, Any]:
    if not FILE.exists():
        return {}
    import tomllib  # slow to import

    try:
        return tomllib.loads(FILE.read_text(encoding="utf-8-sig"))
    except (OSError, ValueError) as problem:
        raise UserError(f"{FILE}: cannot be used: {problem}") from None
