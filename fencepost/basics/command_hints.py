"""Formats `fencepost` command lines that the user can paste into a shell."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from fencepost.basics.terminal_escaping import quoted

NAME = "fencepost"
#: Set in the environment of a run that must stop when its caller closes the run's standard input.
CALLED = "FENCEPOST_CALLED"
#: What `python -m fencepost` runs.
MODULE = Path(__file__).parents[1] / "__main__.py"

#: How the user started Fencepost, in a process that works for one on another machine.
started_as: Sequence[str] | None = None


def command(arguments: Sequence[str]) -> str:
    """Return a quoted shell command.

    The program is `fencepost` if PATH resolves that to this program. Otherwise it is written as it was started, such as
    .venv/bin/fencepost or python -m fencepost.
    """
    return " ".join(map(quoted, [*program(), *arguments]))


def in_store(arguments: Sequence[str], store: Path) -> str:
    """Return a quoted shell command that names its store, unless that is the default one."""
    elsewhere = [] if store.absolute() == Path("store").absolute() else ["--store", str(store)]
    return command([*arguments, *elsewhere])


def is_command() -> bool:
    """Return whether Fencepost is running as the main program rather than as a library."""
    started = Path(sys.argv[0])
    return (started.name == NAME and started.is_file()) or started == MODULE


def program() -> Sequence[str]:
    """Return the words that start Fencepost in the user's shell."""
    if started_as is not None:
        return started_as
    started = Path(sys.argv[0])
    if started == MODULE:
        return sys.executable, "-m", NAME
    if not is_command():  # there is no script to name
        return (NAME,)
    found = shutil.which(NAME)
    return (NAME if found is not None and started.samefile(found) else sys.argv[0],)
