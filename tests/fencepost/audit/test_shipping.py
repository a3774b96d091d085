"""An audit passes only with the basic faults, as much testing as its baseline, and that baseline's bugs fixed."""

import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from cluster import systems
from cluster.code_identity import Subject
from fencepost.campaigns import run_or_test
from fencepost.gates.audit import subject_check
from fencepost.gates.suites.comparison import Change
from tests.fencepost.typed import fencepost

LOAD = """
name: load
place: sim
nodes: 3
time_limit: 6s
workload: {kind: mutex, clients: 3, keys: 1, rate: 15/s, lease: 5s, hold: 1500ms}
checks: [mutual-exclusion]
"""
BASIC = """nemesis:
  - {fault: kill, target: leader, at: 1s, for: 500ms}
  - {fault: pause, target: leader, at: 2500ms, for: 500ms}
  - {fault: partition, shape: one, target: leader, at: 4s, for: 500ms}
"""
BUG = "mutant: every-node-grants\n"
PID_FILES = Path(__file__).parents[1] / "locktest/subtle_locks/pid_files.py"
FAILING_TEST = f"library: {PID_FILES}:CleansUpAtExitAsync\ntest: {{only: [sequence.0acq-1acq-1end]}}\n"
LOCKD = systems.create("lockd").source_folder


def audit(out, scenario, *options, subject=LOCKD):
    """Return the exit code and the predicate of an audit, which must verify."""
    out.with_suffix(".yaml").write_text(scenario)
    done = fencepost("audit", out.with_suffix(".yaml"), "--subject", subject, "--out", out, *options)
    assert done.returncode in (0, 1), done.stdout + done.stderr
    verified = fencepost("audit", "verify", out)
    assert verified.returncode == 0, done.stdout + done.stderr + verified.stdout
    return done.returncode, json.loads((out / "statement.json").read_text())["predicate"]


def fates(predicate):
    return sorted({bug["fate"] for bug in predicate["earlierBugs"]})


@pytest.fixture(scope="module")
def good(tmp_path_factory):
    code, predicate = audit(out := tmp_path_factory.mktemp("good") / "audit", LOAD + BASIC)
    assert (code, predicate["result"]) == (0, "PASSED")
    row = {"times": 1, "onLeader": 1, "guarantees": {"one holder": "held", "other checks": "held"}}
    assert predicate["faults"] == dict.fromkeys(("node kills", "partitions", "node pauses"), row)
    return out


@pytest.fixture(scope="module")
def broken(tmp_path_factory):
    """The audit of an earlier release with a bug. A mutant has lockd's own digest, so it is given another."""
    code, predicate = audit(out := tmp_path_factory.mktemp("broken") / "audit", LOAD + BUG)
    assert (code, predicate["faults"]["no fault"]["guarantees"]["one holder"]) == (1, "broken")
    shutil.copytree(out, out.with_name("same-code"))
    [versions] = out.glob("runs/*/*/versions.json")
    versions.write_text(versions.read_text().replace(Subject.of_path("folder", LOCKD).sha256, "0" * 64))
    return out


@pytest.mark.parametrize(
    ("scenario", "code"), [(LOAD + BASIC, 0), (LOAD, 3), (LOAD + BUG, 1)], ids=["passed", "warned", "failed"]
)
def test_strict_exits_with_0_only_for_a_pass(tmp_path, scenario, code):
    (tmp_path / "load.yaml").write_text(scenario)
    done = fencepost("audit", "load.yaml", "--subject", LOCKD, "--out", "audit", "--strict", cwd=tmp_path)
    verified = fencepost("audit", "verify", "audit", "--strict", cwd=tmp_path)
    assert (done.returncode, verified.returncode) == (code, code)


def test_one_pause_of_a_follower_is_no_pass(good, tmp_path):
    pause = "nemesis: [{fault: pause, target: follower, at: 2s, for: 500ms}]"
    code, predicate = audit(tmp_path / "quick", LOAD + pause, "--baseline", good)
    missing = ["node kills", "partitions", "leader pauses"]
    assert (code, predicate["result"], predicate["basicFaultsNotRun"]) == (0, "WARNED", missing)
    assert len(predicate["lessThanBaseline"]) == 2
    assert all(words in predicate["headline"] for words in (*missing, "baseline"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "result"),
    [("name: load", "name: other", "WARNED"), ("", "", "PASSED"), ("mutual-exclusion", "fencing", "WARNED")],
)
def test_a_scenario_or_guarantee_of_the_baseline_must_not_go_missing(good, tmp_path, old, new, result):
    assert audit(tmp_path / "next", LOAD.replace(old, new) + BASIC, "--baseline", good)[1]["result"] == result


@pytest.mark.slow
def test_a_fixed_bug_is_replayed_by_later_audits_and_fails_one_whose_suite_misses_it(broken, tmp_path):
    code, predicate = audit(tmp_path / "fixed", LOAD + BASIC, "--baseline", broken)
    assert (code, predicate["result"], fates(predicate)) == (0, "PASSED", ["fixed"])
    assert Change.BETTER in (tmp_path / "fixed/audit.html").read_text()
    alone = LOAD.replace("nodes: 3", "nodes: 1") + BUG
    code, predicate = audit(tmp_path / "back", alone, "--baseline", tmp_path / "fixed")
    assert (code, predicate["result"], fates(predicate)) == (1, "FAILED", ["reproduced"])
    assert [run["status"] for run in predicate["runs"][:2]] == ["passed", "violation"]
    statement = tmp_path / "back/statement.json"
    statement.write_text(statement.read_text().replace('"reproduced"', '"fixed"'))
    assert fencepost("audit", "verify", tmp_path / "back").returncode == 1


@pytest.mark.slow
@pytest.mark.parametrize("gap", ["same code", "not tied", "too few clean runs", "no story"])
def test_a_bug_is_not_fixed_without_evidence(broken, tmp_path, monkeypatch, gap):
    baseline = shutil.copytree(broken.with_name("same-code") if gap == "same code" else broken, tmp_path / "old")
    replay = run_or_test.replay
    if gap == "too few clean runs":
        monkeypatch.setattr(run_or_test, "replay", lambda *given, **more: replace(replay(*given, **more), needed=2))
    if gap == "no story":
        next(baseline.glob("runs/*/*/repro.yaml")).unlink()
    subject = __file__ if gap == "not tied" else LOCKD
    _, predicate = audit(tmp_path / "next", LOAD + BASIC, "--baseline", baseline, subject=subject)
    assert (predicate["result"], fates(predicate)) == ("WARNED", ["not seen"])
    assert fencepost("audit", "verify", tmp_path / "next", "--subject", subject).returncode == (gap == "not tied")


@pytest.mark.slow
def test_the_findings_of_a_store_are_replayed(tmp_path):
    (tmp_path / "load.yaml").write_text(LOAD + BUG)
    assert fencepost("suite", "load.yaml", cwd=tmp_path).returncode == 1
    _, predicate = audit(tmp_path / "audit", LOAD + BUG, "--baseline", tmp_path / "store")
    [finding] = tmp_path.glob("store/findings/*/finding.json")
    assert [(bug["id"], bug["fate"]) for bug in predicate["earlierBugs"]] == [(finding.parent.name, "reproduced")]


@pytest.mark.slow
def test_a_bug_whose_fault_was_withdrawn_warns_once(tmp_path):
    wiping = LOAD.replace("lease: 5s, hold: 1500ms", "lease: 3s, hold: 2s")
    (tmp_path / "load.yaml").write_text(wiping + "nemesis: [{fault: disk-wipe, target: all, at: 1s, for: 500ms}]")
    assert fencepost("suite", "load.yaml", cwd=tmp_path).returncode == 1
    code, predicate = audit(tmp_path / "first", LOAD + BASIC, "--baseline", tmp_path / "store")
    assert (code, predicate["result"], fates(predicate)) == (0, "WARNED", ["not seen"])
    assert fates(audit(tmp_path / "second", LOAD + BASIC, "--baseline", tmp_path / "first")[1]) == []


@pytest.mark.parametrize(
    ("subject", "code"), [(LOCKD, 0), (__file__, 1), ("/nowhere", 254)], ids=["same", "other", "none"]
)
def test_verify_checks_the_subject(good, subject, code):
    assert fencepost("audit", "verify", good, "--subject", subject).returncode == code


def test_an_image_is_recognized_by_its_registry_digest_but_not_by_its_tag(good):
    stated = [Subject.of_path("folder", LOCKD).sha256, "published"]
    rebuilt = Subject("image", "lock:1", sha256="other")
    assert subject_check.mismatch(rebuilt, stated, good)
    assert subject_check.mismatch(replace(rebuilt, repo_digests=("lock@sha256:published",)), stated, good) is None


@pytest.mark.slow
@pytest.mark.parametrize(
    "scenario", [LOAD + BUG, pytest.param(FAILING_TEST, marks=pytest.mark.live)], ids=["run", "test"]
)
def test_a_bug_is_printed_once(tmp_path, scenario):
    (tmp_path / "load.yaml").write_text(scenario)
    done = fencepost("audit", tmp_path / "load.yaml", "--subject", LOCKD, "--out", tmp_path / "audit")
    progress, _, summary = done.stdout.rpartition("\nTested: ")
    assert (done.returncode, summary.count("When: ")) == (1, 1), done.stdout
    assert not [words for words in ("When: ", "\nINVALID: ") if words in progress]
