"""The command line as a user types it, and small files for it."""

from __future__ import annotations

import contextlib
import functools
import io
import subprocess
import sys
from pathlib import Path
from unittest import mock

import msgspec

from checker.history import Event
from fencepost import cli, commands
from fencepost.commands import command_groups

ROOT = Path(__file__).parents[2]
TINY = """
name: x
place: sim
nodes: 1
time_limit: 2s
workload: {kind: mutex, clients: 1, keys: 1, rate: 5/s, lease: 500ms, hold: 5ms..20ms, timeout: 500ms}
"""
#: Building a command from its annotations takes longer than most commands here do.
_load_once = functools.cache(command_groups.load)


def fencepost(*arguments: str | Path, cwd: Path = Path()) -> subprocess.CompletedProcess[str]:
    """The commands in this process: to start another one takes longer than most of them do. Not `cli.main`, which sees
    to it that its process ends."""
    argv, stdout, stderr = ["fencepost", *map(str, arguments)], io.StringIO(), io.StringIO()
    with (
        mock.patch.object(sys, "argv", argv),
        mock.patch.object(command_groups, "load", _load_once),
        contextlib.chdir(cwd),
        contextlib.redirect_stdout(stdout),
        contextlib.redirect_stderr(stderr),
    ):
        code = cli._exit_code(commands.app)
    return subprocess.CompletedProcess(argv, code, stdout.getvalue(), stderr.getvalue())


def written(path: Path, events: list[Event]) -> Path:
    path.write_bytes(b"".join(msgspec.json.encode(event) + b"\n" for event in events))
    return path
