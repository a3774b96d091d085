"""What both console scripts have in common."""

from __future__ import annotations

import importlib
import subprocess
import sys

import pytest

from cluster.command_line import Program
from cluster.node.cli import app as lockd
from fencepost.commands import app as fencepost


@pytest.mark.parametrize("program", [fencepost, lockd], ids=["fencepost", "lockd"])
def test_each_command_is_listed_and_found_in_its_module(program: Program) -> None:
    for module in set(program.homes.values()):
        importlib.import_module(module)
    registered = {info.name or info.callback.__name__ for info in program.registered_commands if info.callback}
    registered |= {str(info.name) for info in program.registered_groups}
    assert set(program.homes) == registered
    for name, command in program.command_line().commands.items():
        assert command.name == name


@pytest.mark.parametrize(
    ("script", "most"),
    [
        ("from fencepost.cli import main; main()", "cluster.node fencepost.scenario rich asyncio yaml numpy"),
        ("from fencepost.start import lockd; lockd()", "cluster.node.core cluster.node.client rich asyncio msgspec"),
    ],
)
def test_help_loads_next_to_nothing(script: str, most: str) -> None:
    """Whoever types --help waits for what is loaded."""
    program = f"import sys, atexit; atexit.register(lambda: print(*sys.modules, sep='\\n')); {script}"
    result = subprocess.run([sys.executable, "-c", program, "--help"], capture_output=True, text=True, check=True)
    assert not set(most.split()) & set(result.stdout.splitlines())
