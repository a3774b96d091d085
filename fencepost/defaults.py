"""What options are where a command line doesn't say: from the environment, or from `fencepost.toml` in this folder.

FENCEPOST_PLACE=sim is `--place sim` for every command that has it, FENCEPOST_RUN_PLACE=sim for `run` alone; so are
`place = "sim"` at the top of the file, and in its table [run]. The environment comes before the file, and what is said
of one command before what is said of all.
"""

from __future__ import annotations

import difflib
import os
import tomllib
import warnings
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Any

from fencepost.exits import UserError

FILE = Path("fencepost.toml")
PREFIX = "FENCEPOST_"


def of(command: str, options: dict[str, str]) -> dict[str, Any]:
    """For the parameters of a command, whose `options` are named as on its command line. Raises UserError."""
    said = _file()
    own = said.get(command, {})
    if not isinstance(own, dict):
        raise UserError(f"{FILE}: {command}: found {own!r}; expected a table [{command}] of its options")
    if strangers := [name for name in own if name.replace("_", "-") not in options]:
        raise UserError(f"{FILE}: [{command}]: found {', '.join(strangers)}; expected some of {', '.join(options)}")
    found = {parameter: _value(command, option, said) for option, parameter in options.items()}
    return {parameter: value for parameter, value in found.items() if value is not None}


def warn_of_typos(names: Collection[str], all_names: Callable[[], Collection[str]]) -> None:
    """At the top of the file: what is nearly one of a command's `names`, and no other command's. To know those takes
    longer than a short command does, so it is asked last."""
    for name in _file():
        option = name.replace("_", "-")
        close = difflib.get_close_matches(option, names, 1, 0.65)
        if close and option not in names and option not in all_names():
            warnings.warn(f"{FILE}: nothing is called {name}; did you mean {close[0]}?", stacklevel=1)


def asks_for_json(words: Sequence[str]) -> bool:
    """For a command line that has failed, maybe because of the file."""
    try:
        said = _file()
    except UserError:
        said = {}
    return str(_value(words[0] if words else "", "json", said)).lower() in ("1", "true", "t", "yes", "y", "on")


def _value(command: str, option: str, said: dict[str, Any]) -> Any:
    name = option.replace("-", "_")
    variables = (f"{PREFIX}{command.upper().replace('-', '_')}_{name.upper()}", f"{PREFIX}{name.upper()}")
    values = [os.environ.get(variable) for variable in variables]
    values += [table.get(option, table.get(name)) for table in (said.get(command), said) if isinstance(table, dict)]
    return next((value for value in values if value is not None and not isinstance(value, dict)), None)


def _file() -> dict[str, Any]:
    if not FILE.exists():
        return {}
    try:
        return tomllib.loads(FILE.read_text(encoding="utf-8-sig"))
    except (OSError, ValueError) as problem:
        raise UserError(f"{FILE}: cannot be used: {problem}") from None
