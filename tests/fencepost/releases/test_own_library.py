"""Findings, bug reports and audits of a library in the user's repository."""

import json
import shutil
import subprocess
from dataclasses import replace
from xml.etree import ElementTree

import pytest

import checker
from fencepost import scenario as scenarios
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import history_excerpt, storage
from fencepost.findings.finding import State
from fencepost.results.entries import explanation
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import index
from fencepost.scenario import adapters
from tests.checker import script
from tests.fencepost.releases.repository import SCENARIO, git, make, wheel_of
from tests.fencepost.report.renewing import explain_finding
from tests.fencepost.started import finish, start
from tests.fencepost.typed import fencepost
from tests.needed import needs_program
from tests.wheels import offline

pytestmark = [pytest.mark.live, needs_program("redis-server"), pytest.mark.slow]


def run(code, *arguments, cwd):
    exit_code, output, errors = finish(start(*map(str, arguments), cwd=cwd))
    assert exit_code == code, output + errors
    return output


@pytest.fixture(scope="module")
def broken(tmp_path_factory):
    """The repository at 1.1, after one suite run."""
    root = tmp_path_factory.mktemp("own")
    with pytest.MonkeyPatch.context() as patch:
        offline(patch, root)
        run(1, "suite", "chaos/load.yaml", cwd=make(root / "latch", "1.1"))
        yield root / "latch"


@pytest.fixture
def finding(broken, tmp_path):
    [copy] = shutil.copytree(broken / "store/findings", tmp_path / "findings").iterdir()
    return copy


def test_another_locks_bug_is_new_and_junit_names_the_known_one(broken, finding, tmp_path):
    (broken / "chaos/other.yaml").write_text(SCENARIO.replace("adapter", "adapter:Other"))
    options = ["--store", tmp_path, "--fail-on", "new", "--junit", tmp_path / "j.xml", "-j1"]
    run(1, "suite", finding.parent, "chaos/other.yaml", *options, cwd=broken)
    states = {one.signature.library: one.state for one in storage.load(finding.parent)}
    assert states == {"latch via adapter:Adapter": State.ONGOING, "latch via adapter:Other": State.NEW}
    assert f"known violation {finding.name}" in ElementTree.parse(tmp_path / "j.xml").find(".//skipped").get("message")


def test_a_finding_from_before_subjects_keeps_its_id(broken, finding):
    [new] = storage.load(finding.parent)
    old = replace(new, signature=replace(new.signature, library=""))
    (finding / "versions.json").unlink()
    finding.rename(finding.with_name(old.id))
    storage.save(finding.parent, old)
    latest = (broken / "store/latest").resolve()
    results = json.loads((latest / "results.json").read_text()) | {"run": {"folder": str(latest)}}
    for time in ("second", "third"):
        storage.update(finding.parent, [SuiteRun(latest, "load", Status.VIOLATION, results=results)], time)
        [kept] = storage.load(finding.parent)
        assert (kept.id, kept.state, kept.signature) == (old.id, State.ONGOING, new.signature)


def test_a_clone_tests_its_own_code_and_says_that_it_differs(broken, finding, tmp_path):
    git(tmp_path, "clone", "-q", broken, "clone")
    git(tmp_path / "clone", "checkout", "-q", "v1.2")
    output = run(0, "repro", finding, cwd=tmp_path / "clone/chaos")
    assert "the code differs from what was recorded: latch 1.2" in output


def test_stored_code_is_used_without_a_working_copy_but_never_bisected(finding, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "adapter.py").write_text("UNRELATED = True\n")
    scenario = scenarios.load(finding / "repro.yaml")
    (tmp_path / "small.yaml").write_text(scenarios.dump(adapters.moved(scenario, tmp_path / "small.yaml")))
    for one in (scenario, scenarios.load(tmp_path / "small.yaml")):
        assert adapters.packages(one) == (str(finding / "code/built/latch-1.1-py3-none-any.whl"),)
    assert fencepost("repro", finding, "--bisect").returncode == 125


def test_a_findings_history_shows_the_same_violation(broken, finding):
    told = json.loads(fencepost("explain", finding / "history.jsonl", "--json").stdout)
    assert told["steps"] == json.loads((finding / "finding.json").read_text())["steps"]
    assert fencepost("check", finding / "history.jsonl", "--claims", "mutual-exclusion").returncode == 1
    assert (finding / "history.jsonl").stat().st_size < (broken / "store/latest/history.jsonl").stat().st_size


def test_an_excerpt_keeps_the_holder_whose_expiry_started_a_waiters_lease(broken, tmp_path):
    events = script.events(
        "0 acquire a\n0 ok\n1 acquire a\n@ 2.1\n1 ok\n@ 3\n2 acquire a\n2 ok\n@ 9\n3 acquire a\n3 ok"
    )
    claim, violation = explanation.worst_first(checker.check(events, options=checker.Options(0.01)))[0]
    told = explain_finding(claim, violation, events, 0.01)
    history_excerpt.write(RunFolder(broken / "store/latest"), events, violation, told, RunFolder(tmp_path))
    kept = checker.read(tmp_path / "history.jsonl")
    assert checker.check(kept, ["mutual-exclusion"]).violated
    assert [one.process for one in kept.operations][:3] == [0, 1, 2]


def test_committed_findings_run_as_a_suite(broken, finding, tmp_path):
    assert "1 violation" in run(1, "suite", finding.parent, "--store", tmp_path / "store", cwd=broken)


def test_the_index_and_the_report_name_the_library(broken):
    [listed] = {one.label for one in index.runs(broken / "store")}  # the suite has also tried the bug's replay
    label = f"latch 1.1 ({git(broken, 'rev-parse', 'HEAD')[:7]})"
    assert listed.startswith(f"{label} on redis ")
    assert label in (broken / "store/latest/report.html").read_text()


def test_an_open_bug_in_a_folder_is_not_a_plain_pass(broken, tmp_path):
    expecting = SCENARIO.replace("checks: [mutual-exclusion]", "expect: {invalid: [mutual-exclusion]}")
    (broken / "chaos/open.yaml").write_text(expecting)
    output = run(0, "audit", "chaos/open.yaml", "--suite-only", "--subject", ".", "--out", tmp_path, cwd=broken)
    assert "WARNED: latch 1.1" in output
    assert "server kills" in " ".join(output.split()).partition("Not tested")[2]
    predicate = json.loads((tmp_path / "statement.json").read_text())["predicate"]
    assert (predicate["result"], predicate["openBugs"], predicate["passedTests"]) == ("WARNED", ["open"], [])
    assert "server kills" in predicate["untested"]
    assert not {"the check fencing", "the check agreement", "membership changes"} & set(predicate["untested"])
    assert f'href="runs/{predicate["runs"][0]["folder"]}/report.html"' in (tmp_path / "audit.html").read_text()
    assert "open bug    open" in fencepost("audit", "verify", tmp_path).stdout
    assert fencepost("audit", "verify", tmp_path).returncode == 0
    # Calling the bug planted does not hide it.
    statement = tmp_path / "statement.json"
    statement.write_text(statement.read_text().replace('"planted": false', '"planted": true'))
    assert '"planted": true' in statement.read_text()
    assert "open bug    open" in fencepost("audit", "verify", tmp_path).stdout


def test_an_audit_runs_the_server_program_that_it_names(broken, tmp_path):
    program = tmp_path / "redis-server"
    program.write_text(f'#!/bin/sh\necho "$@" >> {tmp_path}/calls\nexec {shutil.which("redis-server")} "$@"\n')
    program.chmod(0o755)
    assert "FAILED: redis-server" in run(
        1, "audit", "chaos/load.yaml", "--suite-only", "--subject", program, "--out", tmp_path / "a", cwd=broken
    )
    assert "--port" in (tmp_path / "calls").read_text()


@needs_program("micromamba")
def test_a_scenario_chooses_the_clients_python(broken, tmp_path, monkeypatch):
    prefix = tmp_path / "versions/3.9"
    subprocess.run(["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "python=3.9"], check=True)
    monkeypatch.setenv("PYENV_ROOT", str(tmp_path))
    (broken / "chaos/old.yaml").write_text(f"{SCENARIO}python: 3.9\n")
    run(1, "run", "chaos/old.yaml", "--store", tmp_path / "store", cwd=broken)
    latest = RunFolder(tmp_path / "store/latest")
    assert latest.section("library")["python"].startswith("3.9.")
    assert scenarios.read(latest.repro).python == "3.9"


def test_an_audit_of_a_lock_test_verifies_and_the_next_one_replays_its_bug(broken, tmp_path):
    (broken / "chaos/test.yaml").write_text("library: adapter\ntest: {only: [drop-reply]}\n")
    baseline = ()
    # The filter leaves out basic faults.
    for version, code, result, fates in [("1.1", 1, "FAILED", set()), ("1.2", 0, "WARNED", {"fixed"})]:
        out, wheel = tmp_path / f"audit-{version}", wheel_of(tmp_path, version)
        run(code, "audit", "chaos/test.yaml", "--suite-only", "--subject", wheel, "--out", out, *baseline, cwd=broken)
        done = fencepost("audit", "verify", out, "--subject", wheel)
        assert (done.returncode, result in done.stdout) == (0, True), done.stdout
        earlier = json.loads((out / "statement.json").read_text())["predicate"]["earlierBugs"]
        assert {bug["fate"] for bug in earlier} == fates, done.stdout
        baseline = ("--baseline", out)
