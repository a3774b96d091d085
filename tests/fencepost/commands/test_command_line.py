"""What both console scripts have in common."""

from __future__ import annotations

import importlib
import subprocess
import sys

import pytest

from cluster.command_line import Program
from cluster.node.cli import app as lockd
from fencepost.commands import app as fencepost
from tests.fencepost.started import ROOT


@pytest.mark.parametrize("program", [fencepost, lockd], ids=["fencepost", "lockd"])
def test_each_command_is_listed_and_found_in_its_module(program: Program) -> None:
    for module in set(program.homes.values()):
        importlib.import_module(module)
    registered = {info.name or info.callback.__name__ for info in program.registered_commands if info.callback}
    registered |= {str(info.name) for info in program.registered_groups}
    assert set(program.homes) == registered
    for name, command in program.command_line().commands.items():
        assert command.name == name


FENCEPOST, LOCKD = "from fencepost.cli import main; main()", "from fencepost.start import lockd; lockd()"


@pytest.mark.parametrize(
    ("script", "words", "code", "most"),
    [
        (FENCEPOST, "--help", 0, "cluster.node fencepost.scenario msgspec"),
        (FENCEPOST, "check docs/examples/history.jsonl", 1, "fencepost.scenario checker.formats.records logging"),
        (LOCKD, "--help", 0, "cluster.node.core msgspec"),
        (LOCKD, "status --node 127.0.0.1:1", 255, "cluster.node.core logging"),
    ],
)
def test_short_commands_load_next_to_nothing(script: str, words: str, code: int, most: str) -> None:
    """Whoever types them waits for what is loaded."""
    program = f"import sys, atexit; atexit.register(lambda: print(*sys.modules, sep='\\n')); {script}"
    command = [sys.executable, "-c", program, *words.split()]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == code, result.stderr
    assert not {"asyncio", "numpy", "rich", "yaml", *most.split()} & set(result.stdout.splitlines())
