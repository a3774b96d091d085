"""Lists every command with the texts of its `--help`."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any

from cluster import plain_help
from fencepost.commands import command_groups
from fencepost.commands.app import EPILOG
from tools.reference.markdown import code, definitions


def blocks() -> Iterator[str]:
    yield "# Commands"
    yield (
        "`fencepost COMMAND --help` prints the same, and `-h` only the main options. Arguments are listed in their "
        "order. `fencepost --install-completion` makes your shell complete commands, options, scenarios, adapters and "
        "pages. See also the [exit codes](../explanation/verdicts.md#exit-codes) and "
        "[option defaults](../start/install.md#option-defaults)."
    )
    sections = {
        title: dict(pair for name, *_ in rows for pair in _leaves(name, command_groups.load(name)))
        for title, rows in command_groups.SECTIONS.items()
    }
    uses = Counter(row for commands in sections.values() for command in commands.values() for row in _rows(command))
    shared: dict[str, str] = {}
    for (spelling, meaning), count in uses.most_common():
        if count > 1 and spelling.startswith("--"):
            shared.setdefault(spelling, meaning)
    for title, commands in sections.items():
        yield f"## {title}"
        for name, command in commands.items():
            yield from _command(name, command, shared)
    yield "## Shared options"
    yield definitions(sorted(shared.items()))


def _leaves(name: str, command: Any) -> Iterator[tuple[str, Any]]:
    """Yield the command with its full name, or else its subcommands."""
    children = getattr(command, "commands", {"": command})
    return ((f"{name} {child}".strip(), children[child]) for child in children if not children[child].hidden)


def _rows(command: Any) -> list[tuple[str, str]]:
    return [(plain_help.spelling(one), plain_help.meaning(one, {})) for one in command.params if not one.hidden]


def _command(name: str, command: Any, shared: Mapping[str, str]) -> Iterator[str]:
    yield f"### {name}"
    for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
        # Click keeps the layout of a paragraph that starts with a backspace.
        yield f"```text{paragraph[1:]}\n```" if paragraph.startswith("\b") else paragraph
    yield (command.epilog or "").replace(EPILOG, "")
    yield definitions(row for row in _rows(command) if row not in shared.items())
    if names := [row[0].split()[0].rstrip(",") for row in _rows(command) if row in shared.items()]:
        yield f"[Shared](#shared-options): {code(*names)}."
