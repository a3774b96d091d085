"""A subclass's `options` reach the server's program."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from cluster import systems
from cluster.systems.base import Address, NodeView, Port
from cluster.systems.server import Server

#: PostgreSQL's script chooses its own programs, and the others are no third-party servers.
WITH_PROGRAM = [name for name in systems.names() if not name.startswith(("postgresql", "files", "lockd"))]


@pytest.mark.parametrize("name", WITH_PROGRAM)
def test_the_program_gets_each_option_once(name: str, tmp_path: Path) -> None:
    program = tmp_path / "program"
    program.write_text('#!/bin/sh\nprintf "%s\\n" "$@"\n')
    program.chmod(0o755)
    (tmp_path / "db").mkdir()  # SQL servers then skip their installation
    system = systems.create(name)
    assert isinstance(system, Server)
    system.program, system.options = str(program), ("--mine=a b",)
    peers = {f"n{number}": Address("127.0.0.1", number) for number in range(1, 7)}
    own = peers.pop("n2")
    node = NodeView("n2", own, peers, tmp_path, ports=dict.fromkeys(system.ports, Port(own, peers)))
    arguments = subprocess.check_output(system.launch(node).argv, text=True, cwd=tmp_path).splitlines()
    assert arguments.count("--mine=a b") == 1
