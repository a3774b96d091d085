"""A release with a planted bug is told from the one before, and no byte of the evidence can be changed unseen."""

from __future__ import annotations

import json
import subprocess

import pytest

from tests.fencepost.typed import fencepost

CALM = """
place: sim
nodes: 3
time_limit: 2s
workload: {kind: mutex, clients: 4, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..100ms}
checks: [mutual-exclusion]
"""


@pytest.fixture(scope="module")
def audits(tmp_path_factory):
    """Of a good release, and of one with a bug."""
    folder = tmp_path_factory.mktemp("audits")
    (folder / "release.whl").write_bytes(b"what is shipped")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
    common = ["--subject", folder / "release.whl", "--sign", folder / "key"]
    (folder / "load.yaml").write_text(f"name: load\n{CALM}")
    assert fencepost("audit", "run", folder / "load.yaml", *common, "--out", folder / "good").returncode == 0
    (folder / "load.yaml").write_text(f"name: load\nmutant: every-node-grants\n{CALM}")
    result = fencepost("audit", folder / "load.yaml", *common, "--out", folder / "bad", "--baseline", folder / "good")
    assert result.returncode == 1
    return folder


def test_a_planted_bug_got_worse_and_is_named(audits):
    statement = json.loads((audits / "bad" / "statement.json").read_text())
    assert statement["subject"][0]["name"] == "release.whl"
    assert (statement["predicate"]["result"], statement["predicate"]["gotWorse"]) == ("FAILED", ["load"])
    page = (audits / "bad" / "audit.html").read_text()
    assert "<h1>release.whl got worse in 1 of 1 scenarios</h1>" in page
    assert "faults of partitions" in page, "what was not tested"
    [ran] = statement["predicate"]["ran"]
    assert ran.startswith("lockd (every-node-grants)")
    assert ran.endswith("at sim")
    assert ran in page


def test_an_audit_is_whole_until_a_byte_changes(audits):
    assert fencepost("audit", "verify", audits / "good").stdout.endswith("whole, signed\n")
    for path in sorted((audits / "good").rglob("*")):
        if path.is_file() and path.stat().st_size:
            before = path.read_bytes()
            middle = len(before) // 2
            path.write_bytes(before[:middle] + bytes([before[middle] ^ 1]) + before[middle + 1 :])
            changed = fencepost("audit", "verify", audits / "good")
            path.write_bytes(before)
            assert changed.returncode == 1, path
    assert fencepost("audit", "verify", audits / "good").returncode == 0


def test_only_those_who_may_sign_do(audits):
    key = (audits / "key.pub").read_text()
    (audits / "signers").write_text(f"release@example.org {key}")
    arguments = ["audit", "verify", audits / "good", "--signers", audits / "signers", "--identity"]
    assert fencepost(*arguments, "release@example.org").returncode == 0
    assert fencepost(*arguments, "somebody@example.org").returncode == 1
