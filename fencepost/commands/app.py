"""The `fencepost` application, and the options and helpers that its commands share.

A command that returns exits with 0. For any other code it raises `Finished`, so that `fencepost.cli` can tell that from
typer's own: typer exits with 2 for wrong arguments, which here means "unknown".
"""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cluster.cli_common import program
from fencepost.basics import audit_folder
from fencepost.basics.exits import UserError
from fencepost.commands.command_groups import LazyGroup

if TYPE_CHECKING:
    from rich.console import Console

EPILOG = "Exit: 0 passed, 1 failed, 2 or 3 incomplete, 254 bad input, 255 internal error"

#: The output width for files and pipes.
LOG_WIDTH = 120


app = program("fencepost", "Find bugs in a distributed lock by injecting faults.", EPILOG, LazyGroup)

FromOption = Annotated[
    str | None,
    typer.Option("--from", metavar="IMAGE", help="Also start the nodes on this earlier image, and upgrade them."),
]
ComposeOption = Annotated[
    list[Path] | None,
    typer.Option("--compose", metavar="FILE", help="The Compose file of the servers. Repeat it to merge files."),
]
StoreOption = Annotated[Path, typer.Option("--store", metavar="DIR", help="The directory that stores runs.")]
HostsOption = Annotated[
    Path | None,
    typer.Option("--hosts", metavar="FILE", help="The hosts file for --place ssh, instead of the scenario's."),
]
OnHostsOption = Annotated[
    Path | None, typer.Option("--hosts", metavar="FILE", help="Run the servers on the SSH hosts in this file.")
]
#: `run` needs this beside --hosts, so the commands that do not need it accept it.
ImpliedPlaceOption = Annotated[str | None, typer.Option("--place", hidden=True)]
NetworkOption = Annotated[
    str | None,
    typer.Option("--network", metavar="NAME", help="How local nodes are connected: namespaces or proxies."),
]
AcceptOption = Annotated[
    bool,
    typer.Option("--accept-new-host-keys", help="Trust unknown SSH host keys and add them to known_hosts."),
]
QuietOption = Annotated[bool, typer.Option("--quiet", "-q", help="Print the result only.")]
VerboseOption = Annotated[bool, typer.Option("--verbose", "-v", help="Print all details, and the log on stderr.")]
JsonOption = Annotated[bool, typer.Option("--json", help="Print one JSON document on stdout and nothing else.")]


def expect_implied_place(place: str | None, hosts: Path | None) -> None:
    """Raise UserError unless `--place` is absent, or only repeats what `--hosts` implies."""
    if place not in (None, "ssh"):
        raise UserError(f"--place: found {place!r}; expected ssh, with --hosts FILE. Use --compose for containers")
    if place is not None and hosts is None:
        raise UserError("--place ssh needs --hosts FILE (`fencepost docs ssh`)")


def make_console(as_json: bool, *, quiet: bool = False, verbose: bool = False) -> Console:
    """Return the console for progress output. With `verbose`, also send the log to stderr."""
    from rich.console import Console

    from cluster.redaction import MaskingFormatter

    if verbose:
        handler = logging.StreamHandler()
        handler.setFormatter(MaskingFormatter("%(levelname)-7s %(name)s: %(message)s"))
        logging.getLogger().addHandler(handler)
        logging.getLogger().setLevel(logging.INFO)
    console = Console(stderr=as_json, quiet=quiet)
    # Files and pipes have no terminal width.
    return console if console.is_terminal else Console(stderr=as_json, quiet=quiet, width=LOG_WIDTH)


def printer(console: Console) -> Callable[[str], None]:
    """Return a function that prints a line as it is: without markup, highlighting or wrapping."""
    return lambda line: console.print(line, markup=False, highlight=False, soft_wrap=True)


def print_json(document: dict[str, Any]) -> None:
    from fencepost.basics.atomic_files import masked_json

    print(json.dumps(json.loads(masked_json(document)), indent=2))


def expect_writable(path: Path) -> None:
    """Raise UserError if `path` cannot be written. Call this before starting long work."""
    if not path.absolute().parent.is_dir():
        raise UserError(f"{path}: the directory {path.parent} does not exist")
    expect_outside_audits(path)
    if path.is_dir():
        raise UserError(f"{path}: found a directory; expected the path of a file")
    if not os.access(path if path.exists() else path.absolute().parent, os.W_OK):
        raise UserError(f"{path}: cannot be written: permission denied")


def expect_outside_audits(*paths: Path) -> None:
    """Raise UserError if one of the paths that a command will write to is part of an audit."""
    for path in paths:
        if (audit := audit_folder.containing(path)) is not None:
            raise UserError(f"{path}: the audit {audit} must not change; choose a place outside it")


def write_file(path: Path, write: Callable[[Path], None]) -> None:
    """Call `write(path)`, turning an OSError into a UserError."""
    expect_outside_audits(path)
    with writing(path):
        write(path)


@contextmanager
def writing(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as problem:
        raise UserError(f"{path}: cannot be written: {problem.strerror or problem}") from problem
