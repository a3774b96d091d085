"""The README's cluster bug shows on a machine that has nothing but Docker, and on one without it."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from fencepost.results.entries import bug_entry
from tests import ordinary_user
from tests.fencepost import typed
from tests.needed import needs, needs_program
from tests.own_engine import own_engine


def path_without(program: str, folder: Path) -> str:
    folder.mkdir()
    for file in Path("/usr/bin").iterdir():
        if file.name != program:
            (folder / file.name).symlink_to(file)
    return str(folder)


def assert_one_lost_grant(done: subprocess.CompletedProcess[str], folder: Path) -> None:
    print(done.stdout, done.stderr)
    assert done.returncode == 1
    assert sum(entry.is_diagnosed for entry in bug_entry.read(folder / "store/latest")) == 1
    assert "Lost grant" in done.stdout
    *rows, verdict = done.stdout.splitlines()
    assert not any(row.startswith("Also failed") for row in rows)
    assert all(done.stdout.count(claim) > 1 for claim in ("agreement", "crashes") if claim in verdict)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.timeout(400)
@needs_program("dockerd")
@needs(None if os.geteuid() == 0 else "namespaces of an engine need root")
@pytest.mark.parametrize("user", ["root", "nobody"])
@pytest.mark.exhaustive
def test_it_needs_no_registry_image_or_mmdebstrap_under_any_umask(user: str) -> None:
    with own_engine(empty=True) as engine, ordinary_user.folder() as folder:
        engine.socket.parent.chmod(0o711)
        os.chown(engine.socket, -1, 65534)  # as the group docker has it
        environment = {"DOCKER_HOST": engine.host, "XDG_CACHE_HOME": str(folder / "cache")}
        environment["PATH"] = path_without("mmdebstrap", folder / "bin")
        python = [sys.executable] if user == "root" else ordinary_user.python()
        command = engine.inside([*python, "-m", "fencepost", "run", "split-brain"])
        done = subprocess.run(
            command, cwd=folder, env=environment, umask=0o077, capture_output=True, text=True, check=False
        )
        assert_one_lost_grant(done, folder)


@pytest.mark.live
@pytest.mark.slow
def test_without_docker_the_suggested_command_shows_the_bug(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    refused = typed.fencepost("run", "split-brain", cwd=tmp_path)
    assert refused.returncode == 255
    words = shlex.split(refused.stdout.partition("Without Docker: ")[2].splitlines()[0])
    command = [sys.executable, "-m", "fencepost", *words[words.index("run") :]]
    assert_one_lost_grant(subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False), tmp_path)
