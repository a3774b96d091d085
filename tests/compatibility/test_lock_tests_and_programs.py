"""What commit 40f672ab added still works: results of `fencepost test`, the program protocol and signed audits."""

import json
import sqlite3
from contextlib import closing

import msgspec
import pytest

from cluster.wire import log
from fencepost.gates.suites.journal import Journal
from fencepost.results.lock_test import read_test
from fencepost.runs.store import index
from tests.compatibility import interface
from tests.compatibility.commands import fencepost, unpack
from tests.needed import needs_program

TEST = "store/racy/2026-12-26T04-12-18Z"
CASE = f"{TEST}/cases/release.DEL.hold-request.2"


@pytest.fixture
def project(tmp_path):
    return unpack("40f672ab", tmp_path)


def test_a_stored_test_result_is_read_whole(project):
    stored, now = json.loads((project / TEST / "test.json").read_text()), read_test(project / TEST)
    assert interface.keys(stored) <= interface.keys(json.loads(msgspec.json.encode(now)))
    assert [(one.claim, one.request) for one in now.failures] == [("mutual-exclusion", "DEL in release")]
    assert (now.exit_code, len(now.cases)) == (1, 11)


def test_a_stored_wire_log_is_read_whole(project):
    lines = [json.loads(line) for line in (project / CASE / "wire.jsonl").read_text().splitlines()]
    now = log.read(project / CASE / "wire.jsonl")
    assert [(one.kind, one.client, one.label) for one in now] == [
        (line["kind"], line["client"], line.get("label", "")) for line in lines
    ]


def test_a_stored_case_keeps_its_verdicts_without_its_adapter(project):
    (project / "racy.py").unlink()
    done = fencepost("check", CASE, "--json", cwd=project)
    then, now = json.loads((project / CASE / "results.json").read_text()), json.loads(done.stdout)
    assert {name: now["claims"][name]["verdict"] for name in then["claims"]} == {
        name: claim["verdict"] for name, claim in then["claims"].items()
    }


def test_a_stored_test_is_explained(project):
    done = fencepost("explain", TEST, cwd=project)
    assert "DEL" in done.stdout, done.stderr


def test_a_stored_index_lists_the_same_runs(project):
    with closing(sqlite3.connect(project / "store" / "index.sqlite")) as database:
        assert database.execute("PRAGMA user_version").fetchone() == (5,)
        then = set(database.execute("SELECT folder, scenario, verdict, exit_code FROM runs"))
    assert len(then) == 4
    assert {(run.folder, run.scenario, run.verdict, run.exit_code) for run in index.runs(project / "store")} == then


def test_a_stored_journal_is_resumed_and_its_findings_are_still_accepted(project):
    [path] = project.glob("store/suites/*/*/journal.jsonl")
    path.write_text("".join(path.read_text().splitlines(keepends=True)[:-1]))
    statuses = [done.entry.status for done in Journal.resume(project / "store", "scenarios").done]
    assert statuses == ["violation", "passed", "violation"]
    before = set(project.glob("store/findings/*"))
    done = fencepost("suite", "bad.yaml", "good.yaml", "racy.yaml", "--resume", "--accepted=accepted.yaml", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    assert before <= set(project.glob("store/findings/*"))


@needs_program("ssh-keygen")
@pytest.mark.parametrize(("identity", "code"), [("release@example.org", 0), ("other@example.org", 1)])
def test_a_signed_audit_names_its_signer(project, identity, code):
    done = fencepost("audit", "verify", "audit", "--signers=allowed_signers", "--identity", identity, cwd=project)
    assert done.returncode == code, done.stdout + done.stderr


@needs_program("flock")
def test_a_client_program_gets_its_variables_and_calls(project):
    (project / "program.yaml").write_text(
        "library: client.yaml\ntime_limit: 3s\nchecks: [mutual-exclusion, fencing]\n"
        "workload: {kind: mutex, clients: 2, keys: 1, rate: 40/s, lease: 1s, hold: 20ms, wait: 0s, overrun: 0}\n"
    )
    done = fencepost("run", "program.yaml", "--json", cwd=project)
    results = json.loads(done.stdout)
    assert results["claims"]["fencing"]["verdict"] == "valid", done.stderr
    assert (results["operations"]["ok"] > 0, results["operations"]["info"]) == (True, 0)


@pytest.mark.live
@pytest.mark.slow
@needs_program("redis-server")
def test_the_json_of_a_lock_test_keeps_its_keys(project):
    done = fencepost("test", "racy", "-k", "release.DEL.hold-request", "--json", cwd=project)
    assert done.returncode == 1, done.stderr
    assert interface.keys(json.loads((project / TEST / "test.json").read_text())) <= interface.keys(
        json.loads(done.stdout)
    )
