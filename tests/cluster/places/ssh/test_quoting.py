"""Commands come through real login shells as they are, and scripts do their work there."""

from __future__ import annotations

import json
import subprocess
import sys
import zipfile
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from cluster.places.ssh.connection import CommandResult, Connection
from cluster.places.ssh.host_commands import RemoteHost
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.quoting import for_any_shell
from tests.needed import needs_program
from tests.sampling import first_quick

SHELLS = [pytest.param(shell, marks=needs_program(shell)) for shell in ("sh", "bash", "tcsh")]

WORDS = ["a b", "it's!", "!!", "x\ny!\\n", '$HOME `id` "q" \\', "é✓", "", "*?[a] {a,b} ~ ^x^y %1;&|", "-n", "\\0101"]


@pytest.mark.parametrize("shell", SHELLS)
def test_every_word_arrives_as_it_is(shell: str) -> None:
    say = [sys.executable, "-c", "import json, sys; print(json.dumps(sys.argv[1:]))", *WORDS]
    done = subprocess.run([shell, "-c", for_any_shell(say)], capture_output=True, text=True, check=True)
    assert json.loads(done.stdout) == WORDS
    missing = subprocess.run([shell, "-c", for_any_shell(["python9", "x"])], capture_output=True, check=False)
    assert missing.returncode == 127


@dataclass
class ThroughShell(Connection):
    """Does what sshd does with a command (`do_child` in session.c): `SHELL -c COMMAND`, here in a folder."""

    shell: str
    home: Path
    host: Host = field(init=False)

    def __post_init__(self) -> None:
        self.host = Host("here", "me", "127.0.0.1", sudo=False, systemd=False, python=sys.executable)

    def _run(self, command: Sequence[str], stdin: bytes, budget_s: float) -> CommandResult:
        asked = [self.shell, "-c", for_any_shell(command)]
        mine = {"HOME": str(self.home), "PATH": "/usr/bin:/bin"}
        done = subprocess.run(
            asked, input=stdin, capture_output=True, timeout=budget_s, cwd=self.home, env=mine, check=False
        )
        return CommandResult(done.returncode, done.stdout, done.stderr.decode())


@pytest.mark.parametrize("shell", first_quick(SHELLS, 1))
def test_a_run_is_laid_out_listed_collected_and_cleared(shell: str, tmp_path: Path) -> None:
    home = tmp_path / "it's my home!"
    home.mkdir()
    remote = RemoteHost(ThroughShell(shell, home))
    assert remote.look().home == str(home)
    folder, wheel = f"{home}/runs", tmp_path / "some.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr("pure/__init__.py", "")
        archive.writestr("quick/core.so", "x" * 100_000)
    modules = remote.lay_out("f00d", folder, {"node": "n1"}, wheel)
    assert modules == f"{folder}/f00d/compiled:{folder}/f00d/some.whl"
    assert Path(f"{folder}/f00d/some.whl").read_bytes() == wheel.read_bytes()
    assert [path.name for path in Path(f"{folder}/f00d/compiled").iterdir()] == ["quick"]
    # Runs are also found by their processes, and this machine sees those of other tests' hosts.
    assert [run for run in remote.runs(folder) if run["run"] == "f00d"] == [
        {"processes": 0, "node": "n1", "run": "f00d"}
    ]
    Path(f"{folder}/f00d/node/data/file").write_bytes(bytes(range(256)))
    remote.collect(f"{folder}/f00d/node", tmp_path / "here")
    assert (tmp_path / "here" / "data" / "file").read_bytes() == bytes(range(256))
    assert remote.clear("f00d", folder) == []
    assert not Path(folder).exists()
