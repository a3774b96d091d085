"""What a host reports of an installed release, and how it gives turns. Its script runs on this machine."""

import os
import subprocess
import sys

import pytest

from cluster import code_identity
from cluster.places import host_maintenance_script as script
from cluster.places.ssh.host_info import InstalledProgram
from cluster.places.ssh.installed import Installation


@pytest.fixture
def release(tmp_path):
    (tmp_path / "bin").mkdir()
    start = tmp_path / "bin" / "serve"
    start.write_text('#!/bin/sh\n[ "$1" = --version ] && echo "lock $V" && exit\njava "$TOP/server.jar" >$TOP/out\n')
    start.chmod(0o755)
    for name in ("server.jar", "out", "unnamed"):
        (tmp_path / name).write_text("1")
        (tmp_path / name).chmod(0o644)
    return start


def identity(start):
    return InstalledProgram(**script.program(str(start), ["--version"]))


def test_a_release_is_its_version_and_the_files_that_its_script_starts(release, tmp_path, monkeypatch):
    monkeypatch.setenv("V", "1.0")
    first = identity(release)
    assert (first.version, first.sha256) == ("lock 1.0", code_identity.digest(release))
    for name in ("out", "unnamed"):
        (tmp_path / name).write_text("2")
    assert identity(release) == first
    (tmp_path / "server.jar").write_text("2")
    second = identity(release)
    monkeypatch.setenv("V", "1.1")
    assert len({first.code_sha256, second.code_sha256, identity(release).code_sha256}) == 3
    assert script.program(str(tmp_path / "absent"), []) is None


def test_an_artefact_is_installed_only_if_all_its_files_are(release, tmp_path):
    digests = {name: code_identity.digest(tmp_path / name) for name in ("bin/serve", "server.jar")}
    assert script.has(str(release), digests)
    assert script.has(str(release), {"server-1.0.jar": digests["server.jar"]})
    assert not script.has(str(release), digests | {"server.jar": "0" * 64})
    assert not script.has(str(release), {"server.jar": "0" * 64})


def test_hosts_with_different_releases_are_neither_of_them():
    old, new = InstalledProgram("lock 1.0", "a" * 64, "b" * 64), InstalledProgram("lock 1.1", "a" * 64, "c" * 64)
    same, mixed = Installation("lock", {"n1": new, "n2": new}), Installation("lock", {"n1": old, "n2": new})
    assert (same.is_mixed, same.version, mixed.is_mixed) == (False, "lock 1.1", True)
    assert all(part in mixed.version for part in ("1.0", "n1", "1.1", "n2"))
    assert mixed.subject().sha256 != new.sha256
    assert not mixed.subject().same_code(same.subject())


def test_a_turn_passes_on_when_its_holder_leaves():
    def ask():
        command = [sys.executable, "-IS", script.__file__, "turn", str(100_000 + os.getpid())]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    with ask() as first:
        assert first.stdout.readline().strip() == script.TAKEN
        with ask() as second:
            assert second.stdout.readline().strip() == script.WAITING
            first.stdin.close()
            assert second.stdout.readline().strip() == script.TAKEN
