"""An audit states what its tests covered."""

from __future__ import annotations

import html
import json

import pytest

from tests.fencepost import everyones_lock

FLOCK = """
import fcntl, os, time


class Flock:
    server = "files"
    promises = {"lease": "session"}

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        file, end = open(os.path.join(self.folder, key), "w"), time.monotonic() + wait_s
        while True:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return file
            except BlockingIOError:
                if time.monotonic() >= end:
                    return None
                time.sleep(0.02)

    def release(self, lock):
        lock.close()
"""


@pytest.mark.slow
def test_the_filter_and_the_untried_faults_are_in_the_page_the_statement_and_verify(tmp_path):
    (tmp_path / "flock.py").write_text(FLOCK)
    (tmp_path / "short.yaml").write_text("library: flock\ntest: {only: [kill]}\n")
    done = everyones_lock.fencepost("audit", "short.yaml", "--subject", "flock.py", "--out", "audit", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    statement = json.loads((file := tmp_path / "audit/statement.json").read_text())
    (scope,) = statement["predicate"]["tests"]
    (stored,) = (json.loads(one.read_text()) for one in tmp_path.glob("audit/runs/*/*/test.json"))
    ran = [case for case in stored["cases"] if case["folder"]]
    assert (scope["filter"], scope["cases"]) == (["kill"], len(ran))
    assert set(scope["faultsNotTried"]) == stored["guarantees"].keys() - {case["fault"] for case in ran} != set()
    assert "the fault client-pause" in statement["predicate"]["untested"]
    verified = everyones_lock.fencepost("audit", "verify", "audit", cwd=tmp_path)
    assert verified.returncode == 0, verified.stdout
    for text in (html.unescape((tmp_path / "audit/audit.html").read_text()), verified.stdout):
        for fact in ("filtered to kill", f"{len(ran)} case", "client-pause", *scope["faultsNotTried"]):
            assert fact in text

    scope["filter"] = []
    file.write_text(json.dumps(statement))
    assert everyones_lock.fencepost("audit", "verify", "audit", cwd=tmp_path).returncode == 1
