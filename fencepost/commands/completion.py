"""Shell completion for the values of arguments and options. Typer completes only the names of commands and options."""

from __future__ import annotations

import os
from collections.abc import Iterable
from functools import partial
from types import SimpleNamespace
from typing import Any

from checker import CLAIMS
from checker.formats import Format
from cluster import mutants, places, systems
from cluster.places.networks.selection import NAMES as NETWORKS
from fencepost.campaigns.libraries.starter_files import LANGUAGES
from fencepost.commands import manual
from fencepost.commands.option_groups import long_name
from fencepost.scenario import adapters, shipped


def add(name: str, command: Any) -> None:
    """Complete the values of a top-level command and its subcommands."""
    for parameter in command.params:
        parameter.shell_complete = partial(_complete, name, parameter)
    for child in getattr(command, "commands", {}).values():
        add(name, child)


def _complete(command: str, parameter: Any, _: Any, typed: str) -> list[Any]:
    """Return the values that start with what was typed. If there are none, the shell completes file names."""
    values = sorted({str(value) for value in _values(command, parameter) if value.startswith(typed)})
    return [SimpleNamespace(value=value, type="plain", help=None) for value in values]  # Typer's own class is private


def _values(command: str, parameter: Any) -> Iterable[str]:
    metavar: str = parameter.metavar or ""
    if "|" in metavar and metavar.islower():
        return metavar.split("|")
    if "ADAPTER" in metavar:
        files = (file for file in adapters.SHIPPED.glob("[!_]*") if file.is_file())
        names = (file.stem.replace("_", "-") if file.suffix == ".py" else file.name for file in files)
        return [*names, *_nearby(".py", ".yaml", ".yml")]
    if parameter.param_type_name == "option":
        options: dict[str, Iterable[str]] = {
            "place": places.names(),
            "system": systems.names(),
            "mutant": mutants.names(),
            "network": NETWORKS,
            "language": LANGUAGES,
            "format": Format,
            "claim": CLAIMS,
            "claims": CLAIMS,
        }
        return options.get(long_name(parameter), ())
    if "SCENARIO" in metavar or command in ("repro", "shrink"):
        return [*shipped.scenarios(), *_nearby(".yaml", ".yml")]
    if "SUITE" in metavar or command in ("suite", "validate", "scenarios"):
        return [*shipped.scenarios(), *shipped.suites(), *_nearby(".yaml", ".yml")]
    if command == "mutants":
        return mutants.names()
    return manual.pages() if command == "docs" else ()


def _nearby(*suffixes: str) -> list[str]:
    """Return the current directory's files of these kinds. A shell offers no files beside a command's own values."""
    return [name for name in os.listdir() if name.endswith(suffixes)]
