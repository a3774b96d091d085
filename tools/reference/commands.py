"""Lists every command with the texts of its `--help`."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import Any

from cluster import plain_help
from fencepost.commands import command_groups
from fencepost.commands.app import EPILOG
from tools.reference.markdown import code, table


def blocks() -> Iterator[str]:
    yield "# Commands"
    yield (
        "`fencepost COMMAND --help` prints the same. See also the [exit codes](../start/install.md#exit-codes) and "
        "[option defaults](../start/install.md#option-defaults)."
    )
    for title, rows in command_groups.SECTIONS.items():
        yield f"## {title}"
        for name, *_ in rows:
            yield from _command(name, command_groups.load(name))


def _command(name: str, command: Any) -> Iterator[str]:
    parameters = [one for one in command.params if not one.hidden]
    arguments = [_spelling(one) for one in parameters if one.param_type_name == "argument"]
    children = getattr(command, "commands", {})
    yield f"### {name}"
    yield code(" ".join(["fencepost", name, *arguments, *["COMMAND"] * bool(children)]))
    for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
        # Click keeps the layout of a paragraph that starts with a backspace.
        yield f"```text{paragraph[1:]}\n```" if paragraph.startswith("\b") else paragraph
    yield (command.epilog or "").replace(EPILOG, "")
    rows = ((code(_spelling(one)), plain_help.meaning(one, {})) for one in parameters)
    yield table(("argument or option", "meaning"), rows)
    for child in children:
        if not children[child].hidden:
            yield from _command(f"{name} {child}", children[child])


def _spelling(parameter: Any) -> str:
    # Markdown dialects disagree on how to escape a bar in code in a table.
    return plain_help.spelling(parameter).replace("|", "/")
