"""Every command fails a run that did not exercise its lock, and shows the caveats of one that passed."""

import dataclasses
import json
import subprocess
import sys

import pytest

import checker
from checker.run_warnings import skipped_faults
from fencepost.campaigns.fuzzing.simulated.coverage_gaps import Gaps, RunGaps
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.results.of_run import caveats
from fencepost.results.stored_results import results_of
from fencepost.runs import runner
from tests.fencepost.printed import unwrapped
from tests.fencepost.typed import ROOT, fencepost

LOCKS = """
import fcntl
import os


class Raises:
    server = "files"

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        raise TypeError("oops")

    def release(self, lock):
        lock.close()
        lock.unlock()


class ReleaseRaises(Raises):
    unpromised = ["errors"]

    def acquire(self, key, lease_s, wait_s):
        file = open(os.path.join(self.folder, key), "w")
        fcntl.flock(file, fcntl.LOCK_EX)
        return file


def test_it_holds(fencepost_lock):
    fencepost_lock(Raises, faults=[], time_limit="1s", lease="300ms", wait="0s")
"""
WORKLOAD = "time_limit: 1s\nworkload: {kind: mutex, clients: 2, keys: 1, rate: 40/s, lease: 300ms, hold: 100ms}\n"
NEVER_CAME = """
place: sim
nodes: 3
time_limit: 5s
workload: {kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 1s, hold: 10ms}
nemesis: [{fault: kill, target: one, at: 1s, for: 1s, when: {log: never-said}}]
"""
NO_GRANT = "no lock was granted: acquire raised TypeError: oops"
NO_RELEASE = "no lock was released: release raised AttributeError"
SKIPPED = "the fault f1 (kill) did not take place"


@pytest.fixture
def project(tmp_path):
    (tmp_path / "locks.py").write_text(LOCKS)
    (tmp_path / "no-grant.yaml").write_text("library: locks:Raises\n" + WORKLOAD)
    (tmp_path / "no-release.yaml").write_text("library: locks:ReleaseRaises\n" + WORKLOAD)
    (tmp_path / "never-came.yaml").write_text(NEVER_CAME)
    (tmp_path / "waived.yaml").write_text(NEVER_CAME + "coverage: {kills: 0}\n")
    return tmp_path


def shell(project, command):
    return subprocess.run([sys.executable, "-m", *command.split()], cwd=project, capture_output=True, text=True)


@pytest.mark.live
@pytest.mark.slow
def test_a_run_without_a_grant_names_the_exception(project):
    run = shell(project, "fencepost run no-grant.yaml")
    assert run.returncode == 3, run.stdout
    assert NO_GRANT in unwrapped(run.stdout)
    assert NO_GRANT in (project / "store/latest/report.html").read_text()
    again = shell(project, "fencepost check store/latest")
    assert (again.returncode, NO_GRANT in again.stdout) == (3, True)


@pytest.mark.live
@pytest.mark.slow
def test_bisect_skips_a_commit_without_a_grant(project):
    assert shell(project, "fencepost repro no-grant.yaml --bisect").returncode == 125


@pytest.mark.live
@pytest.mark.slow
def test_a_suite_without_grants_or_releases_is_not_trustworthy(project):
    suite = shell(project, "fencepost suite no-grant.yaml no-release.yaml --junit j.xml --markdown m.md")
    assert (suite.returncode, "Not trustworthy" in suite.stdout) == (2, True), suite.stdout
    for text in (unwrapped(suite.stdout), (project / "j.xml").read_text(), (project / "m.md").read_text()):
        assert (NO_GRANT in text, NO_RELEASE in text, "check passed" in text) == (True, True, False)


@pytest.mark.live
@pytest.mark.slow
def test_an_audit_without_a_grant_does_not_pass(project):
    audit = shell(project, "fencepost audit no-grant.yaml --subject locks.py --out audit")
    assert audit.returncode == 2, audit.stdout + audit.stderr
    assert json.loads((project / "audit/statement.json").read_text())["predicate"]["result"] != "PASSED"
    assert any(NO_GRANT in page.read_text() for page in project.glob("audit/*.html"))


def test_an_audit_and_its_verification_show_caveats(project):
    fencepost("audit", "waived.yaml", "--suite-only", "--subject", "locks.py", "--out", "audit", cwd=project)
    assert SKIPPED in (project / "audit/audit.html").read_text()
    assert f"waived: {SKIPPED}" in unwrapped(fencepost("audit", "verify", project / "audit").stdout)


@pytest.mark.live
@pytest.mark.slow
def test_pytest_fails_without_a_grant_and_lists_the_caveats_of_a_pass(project):
    output = shell(project, "pytest locks.py waived.yaml --fencepost-scenarios=waived.yaml --junitxml=j.xml").stdout
    assert "1 failed, 1 passed" in output
    assert NO_GRANT in unwrapped(output)
    assert f"waived.yaml::waived: {SKIPPED}" in output
    assert SKIPPED in (project / "j.xml").read_text()


def test_a_fault_that_never_came_misses_the_floor(project):
    run = fencepost("run", "never-came.yaml", cwd=project)
    assert run.returncode == 3
    assert "no kill fault took effect: the run ended before the fault's `when` trigger fired" in unwrapped(run.stdout)
    assert "no kill fault took effect" in fencepost("explain", cwd=project).stdout


@pytest.mark.parametrize(
    ("operations", "later", "missed"), [(60, "at: 15s", ["f2"]), (60, "every: 15s", []), (6000, "at: 15s", [])]
)
def test_a_fault_after_the_end_of_the_workload_is_a_caveat(tmp_path, operations, later, missed):
    (tmp_path / "s.yaml").write_text(
        "place: sim\nnodes: 3\nseed: 1\ntime_limit: 20s\n"
        f"workload: {{kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 1s, hold: 90ms, operations: {operations}}}\n"
        "nemesis:\n- {fault: kill, target: one, at: 1s, for: 1s}\n"
        f"- {{fault: kill, target: one, {later}, for: 1s}}\n"
    )
    run = fencepost("run", "s.yaml", cwd=tmp_path)
    assert run.returncode == 0, run.stdout + run.stderr
    events = checker.read(tmp_path / "store/latest/history.jsonl").events
    assert [id for id, _, _ in skipped_faults(events)] == missed
    assert ("f2 (kill)" in run.stdout) == bool(missed)


def test_a_suite_shows_the_caveats_of_a_pass(project):
    suite = fencepost("suite", "waived.yaml", "-j1", "--junit=j.xml", "--markdown=m.md", cwd=project)
    assert "\npassed " in suite.stdout
    for text in (unwrapped(suite.stdout), (project / "j.xml").read_text(), (project / "m.md").read_text()):
        assert SKIPPED in text


@pytest.mark.slow
@pytest.mark.parametrize(("scenario", "code"), [("never-came.yaml", 3), ("waived.yaml", 0)])
def test_fuzz_applies_the_floor_and_shows_caveats(project, scenario, code):
    search = shell(project, f"fencepost fuzz {scenario} --seeds 0..0 --jobs 1")
    assert (search.returncode, f"in 1 run: {SKIPPED}" in search.stdout) == (code, True), search.stdout


@pytest.mark.live
@pytest.mark.slow
def test_fuzzing_a_library_without_a_grant_misses_the_floor(project):
    search = shell(project, "fencepost fuzz no-grant.yaml --seeds 1..1")
    assert (search.returncode, "TypeError: oops" in search.stdout) == (3, True), search.stdout


@pytest.mark.parametrize(
    ("runs", "missed"),
    [
        ([("a", "grants"), ("a", "")], []),
        ([("a", "contended"), ("a", "fault_kinds")], []),
        ([("a", "grants"), ("b", "")], ["a: grants"]),
        ([("a", "grants"), ("a", "releases"), ("a", "grants")], ["a: releases"]),
    ],
)
def test_a_search_misses_what_no_run_of_a_lock_reached(runs, missed):
    gaps = Gaps()
    for subject, key in runs:
        gaps.add(RunGaps(subject, {key: key} if key else {}, ()))
    assert gaps.below_floor() == missed


def test_caveats_name_warnings_exemptions_and_unexercised_claims():
    claims = {"permits": {"verdict": "valid", "exempted": {"server restart": 2}}, "told": {"verdict": "not judged"}}
    assert caveats(results_of({"claims": claims, "warnings": [SKIPPED]})) == (
        SKIPPED,
        "semaphore limit: a known limit applied 2 times (server restart)",
        "checks skipped, with nothing to judge: loss detection",
    )


def test_a_repro_passes_once_fixed_without_the_fault_that_the_bug_did_not_need(project):
    (project / "bug.yaml").write_text(NEVER_CAME + "mutant: every-node-grants\n")
    assert fencepost("run", "bug.yaml", cwd=project).returncode == 1
    repro = (project / "store/latest/repro.yaml").read_text()
    (project / "fixed.yaml").write_text(repro.replace("mutant: every-node-grants\n", ""))
    assert fencepost("repro", "fixed.yaml", "--bisect", cwd=project).returncode == 0


def test_a_script_may_transfer_leadership_to_the_node_that_has_it():
    script = runner.load(ROOT / "workloads/stories/release-retry-steals.yaml")
    runs = (simulate(dataclasses.replace(script, place="sim", seed=seed)).results for seed in range(30))
    results = next(one for one in runs if "n1 is already the leader" in str(one.warnings))
    assert results.below_floor == ()
