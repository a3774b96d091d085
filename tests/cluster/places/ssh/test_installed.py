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


def test_an_artefact_is_installed_only_if_the_files_are_exactly_its_own(release, tmp_path):
    def differences(artefact, *patterns):
        return [
            line.split()[0].removeprefix(f"{tmp_path}/") for line in script.compare(str(release), artefact, patterns)
        ]

    digests = {name: code_identity.digest(tmp_path / name) for name in ("bin/serve", "server.jar", "out", "unnamed")}
    (tmp_path / "server.log").touch()
    assert differences(digests) == differences(digests["server.jar"]) == []
    assert differences(digests | {"server.jar": "0" * 64}) == ["server.jar"]
    assert differences("0" * 64)
    (tmp_path / "node_modules").mkdir()
    (tmp_path / "node_modules/old.js").touch()
    assert differences(digests) == differences(digests, f"{tmp_path}/node_*") == ["node_modules/old.js"]
    assert differences(digests, f"{tmp_path}/bin") == []


def test_listed_files_belong_to_a_release_and_may_differ_between_hosts(release, tmp_path):
    old = script.release_digest("", str(tmp_path))
    (tmp_path / "unnamed").write_text("2")
    new = script.release_digest("", str(tmp_path))
    programs = dict.fromkeys(("n1", "n2"), identity(release))
    before, after = (Installation("lock", programs, {"n1": old, "n2": one}) for one in (old, new))
    assert not after.is_mixed
    assert not after.subject().same_code(before.subject())
    with pytest.raises(SystemExit, match="absent"):
        script.release_digest("", f"{tmp_path}/absent")


def test_hosts_with_different_releases_are_neither_of_them():
    old, new = InstalledProgram("lock 1.0", "a" * 64, "b" * 64), InstalledProgram("lock 1.1", "a" * 64, "c" * 64)
    same, mixed = Installation("lock", {"n1": new, "n2": new}), Installation("lock", {"n1": old, "n2": new})
    assert (same.is_mixed, same.version, mixed.is_mixed) == (False, "lock 1.1", True)
    assert all(part in mixed.version for part in ("1.0", "n1", "1.1", "n2"))
    assert mixed.subject().sha256 != new.sha256
    assert not mixed.subject().same_code(same.subject())


def test_a_turn_outlasts_its_connection_and_passes_on_when_it_is_released():
    def ask(token, port="test", alone=""):
        command = [sys.executable, "-IS", script.__file__, "turn", f"{port}{os.getpid()}", f"{token}{os.getpid()}"]
        return subprocess.Popen([*command, alone], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    with ask("first") as first:
        assert first.stdout.readline().strip() == script.TAKEN
        first.stdin.close()
        with ask("second") as second, ask("first") as again:
            assert second.stdout.readline().strip() == script.WAITING
            assert again.communicate(script.RELEASE.decode())[0].strip() == script.TAKEN
            assert second.stdout.readline().strip() == script.TAKEN
            second.stdin.write(script.RELEASE.decode())

    # Runs on different ports wait only if one needs the host alone. That is machine-wide, so it is no parallel test.
    for earlier, later in (("", ""), ("alone", ""), ("", "alone")):
        with ask("first", "a", earlier) as first:
            assert first.stdout.readline().strip() == script.TAKEN
            with ask("second", "b", later) as second:
                waits = second.stdout.readline().strip() == script.WAITING
                assert waits == bool(earlier or later)
                first.communicate(script.RELEASE.decode())
                assert not waits or second.stdout.readline().strip() == script.TAKEN
                second.stdin.write(script.RELEASE.decode())
