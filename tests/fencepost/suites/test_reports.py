"""A suite's reports lead with severity, and none is green unless the suite was complete."""

import json
import re
import shlex
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest
from junitparser import JUnitXml

from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.commands import fail_on
from fencepost.gates.suites import findings_update
from fencepost.gates.suites.reports import Reports
from fencepost.results.lock_test import CaseResult, LockTestResult, State
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from tests.fencepost.suites.calm import CALM
from tests.fencepost.suites.made_up_runs import Story, night
from tests.fencepost.typed import fencepost

FILES = ("--junit=j.xml", "--summary=s.json", "--markdown=m.md")


def greens(folder):
    """Whether the JUnit, JSON and Markdown reports each say that all is well."""
    xml = JUnitXml.fromfile(str(folder / "j.xml"))
    heading = (folder / "m.md").read_text().splitlines()[0]
    assert ("nothing new" in heading) != ("incomplete" in heading), heading
    return [
        not xml.errors + xml.failures,
        json.loads((folder / "s.json").read_text())["complete"],
        "nothing new" in heading,
    ]


def reported(folder, summary, found):
    for path, write in Reports(folder / "j.xml", folder / "s.json", folder / "m.md", None).writers(summary, found):
        write(path)
    return folder


def with_claim(entry, name, verdict):
    finding = {"claim": name, "verdict": verdict, "message": "k1 is stuck", "data": {"kind": "stuck"}}
    claims = {**entry.results["claims"], name: {"verdict": verdict, "findings": [finding]}}
    status = Status.VIOLATION if verdict == "invalid" else entry.status
    return replace(entry, status=status, results={**entry.results, "claims": claims})


@pytest.mark.parametrize("status", sorted(set(Status) - {Status.VIOLATION}))
def test_only_a_complete_suite_has_nothing_new(status, tmp_path):
    outcome = night(tmp_path, Story().run(tmp_path), SuiteRun(Path("other.yaml"), "other", status))
    assert greens(reported(tmp_path, *outcome)) == [status is Status.PASSED] * 3


def test_an_interrupt_between_runs_leaves_a_suite_incomplete(tmp_path):
    summary, found = night(tmp_path, Story().run(tmp_path))
    summary = replace(summary, interrupted=True)
    assert (summary.exit, greens(reported(tmp_path, summary, found))) == (2, [False] * 3)


def test_no_earlier_report_survives_a_suite_that_does_not_finish(tmp_path):
    (tmp_path / "ok.yaml").write_text(CALM)
    (tmp_path / "missing.yaml").write_text("scenarios: [ok.yaml, renamed.yaml]")
    (tmp_path / "invalid.yaml").write_text("scenarios: 5")
    done = fencepost("suite", "ok.yaml", *FILES, cwd=tmp_path)
    assert ("nothing new" in done.stdout, greens(tmp_path)) == (True, [True] * 3)
    earlier = {name: (tmp_path / name).read_bytes() for name in ("j.xml", "s.json", "m.md")}
    for words in (["missing.yaml"], ["invalid.yaml"], ["ok.yaml", "--accepted=no.yaml"], ["ok.yaml", "--fail-on=x"]):
        for name, content in earlier.items():
            (tmp_path / name).write_bytes(content)
        done = fencepost("suite", *words, *FILES, cwd=tmp_path)
        assert (done.returncode, "nothing new" in done.stdout, greens(tmp_path)) == (254, False, [False] * 3), words


@pytest.mark.parametrize(
    ("unsafe", "known", "options", "code"),
    [
        (False, False, {}, 1),
        (False, False, {"only_safety": True}, 0),
        (True, False, {"only_safety": True}, 1),
        (True, True, {"only_safety": True}, 1),
        (True, True, {"only_new": True}, 1),
        (True, True, {"only_new": True, "only_safety": True}, 0),
        (True, False, {"only_new": True, "only_safety": True}, 1),
    ],
)
def test_a_new_availability_problem_beside_a_safety_violation(unsafe, known, options, code, tmp_path):
    run = (Story().overlap(1) if unsafe else Story()).run(tmp_path)
    if known:
        night(tmp_path, run)
    summary, found = night(tmp_path, with_claim(run, "available", "invalid"), **options)
    assert summary.exit == code
    assert (summary.result.verdict, "tolerated" in summary.headline) == ("invalid", code == 0)
    lead = "unsafe" if unsafe else "no safety violation"
    [[case]] = JUnitXml.fromfile(str(reported(tmp_path, summary, found) / "j.xml"))
    for text in (summary.headline, case.result[0].message, (tmp_path / "m.md").read_text().partition("Result:** ")[2]):
        assert text.startswith(lead)


def test_a_tolerated_violation_does_not_hide_a_missing_verdict_on_safety(tmp_path):
    stuck = with_claim(Story().run(tmp_path), "available", "invalid")
    assert night(tmp_path, with_claim(stuck, "fencing", "unknown"), only_safety=True)[0].exit == 2
    cut_short = replace(stuck, results={**stuck.results, "run": {**stuck.run, "interrupted": "SIGINT"}})
    assert night(tmp_path, cut_short, only_new=True)[0].exit == 2


@pytest.mark.parametrize(
    ("values", "conditions"),
    [(None, ""), (["new,safety"], "new safety"), (["safety", "new"], "new safety"), (["new", "any"], "")],
)
def test_conditions_combine(values, conditions):
    assert fail_on.parse(values, ("any", "new", "safety")) == set(conditions.split())


def test_a_condition_that_a_command_lacks_is_refused():
    with pytest.raises(UserError, match="any or safety"):
        fail_on.parse(["new"], ("any", "safety"))


@pytest.mark.parametrize(("mutant", "code", "result"), [("every-node-grants", 1, "FAILED"), (None, 0, "WARNED")])
def test_an_audit_can_fail_on_safety_only(mutant, code, result, tmp_path):
    """The kill causes a leader change, which `recovery` is told not to allow."""
    slow = CALM.replace("[mutual-exclusion]", "[mutual-exclusion, recovery]") + "assumptions: {leader_changes: 0}\n"
    kill = "nemesis: [{fault: kill, target: leader, at: 200ms, for: 1500ms}]\n"
    (tmp_path / "slow.yaml").write_text(slow + kill + f"mutant: {mutant}\n" * bool(mutant))
    (tmp_path / "release.whl").touch()
    done = fencepost("audit", "slow.yaml", "--subject=release.whl", "--out=out", "--fail-on=safety", cwd=tmp_path)
    predicate = json.loads((tmp_path / "out/statement.json").read_text())["predicate"]
    assert (done.returncode, predicate["result"], predicate["runs"][0]["status"]) == (code, result, "violation")
    assert fencepost("audit", "verify", "out", cwd=tmp_path).returncode == 0


def test_junit_names_are_distinct(tmp_path):
    (tmp_path / "ok.yaml").write_text(CALM)
    (tmp_path / "night.yaml").write_text(
        "scenarios:\n- {scenario: ok.yaml, seed: 1, place: sim, matrix: {nodes: [3, 5]}}\n"
        "- {scenario: ok.yaml, seed: 1, place: sim, nodes: 5}\n"
    )
    assert fencepost("suite", "night.yaml", *FILES, cwd=tmp_path).returncode == 0
    names = [case.name for suite in JUnitXml.fromfile(str(tmp_path / "j.xml")) for case in suite]
    assert names == ["ok (nodes 3, seed 1)", "ok (nodes 5, seed 1)", "ok (nodes 5, seed 1) #2"]


def test_the_summary_leads_from_a_new_finding_to_its_commit_report_and_command(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    store, commit = tmp_path / "my store", "0123456789abcdef" * 2 + "01234567"
    entry = Story().overlap(1).run(store)
    run, image = RunFolder(entry.folder), {"kind": "image", "name": "mylock"}
    components = [{"kind": "file", "name": "client.py", "commit": commit}, image]
    run.versions.write_text(json.dumps({"system": {"name": "mine"}, "subject": image, "components": components}))
    run.report.write_text("")
    run.repro.write_text(CALM + "seed: 4711\n")
    summary, found = night(store, entry)
    page = (reported(tmp_path, summary, found) / "m.md").read_text()
    bisect, command = map(shlex.split, re.findall(r"`(.*fencepost repro .*)`", page))
    assert command == ["fencepost", "repro", f"my store/findings/{found.new[0].id}/repro.yaml"]
    assert bisect == ["git", "bisect", "run", *command, "--bisect"]
    assert Path(command[2]).is_file()
    assert commit[:12] in page
    assert f"`{run.report.relative_to(tmp_path)}" in page
    assert [one.seed for one in findings_update.open_examples(store / "findings", {})["load"]] == [4711]
    assert not night(store, entry, only_new=True)[1].leads[0].urgent


def test_caveats_are_grouped_so_that_one_on_exclusion_shows(tmp_path):
    entry = Story().run(tmp_path)
    noise = [f"acquire raised Error{letter} ({number} times)" for letter in "ABCDEFGH" for number in (2, 3)]
    claims = {"mutual-exclusion": {**entry.results["claims"]["mutual-exclusion"], "exempted": {"failover": 1}}}
    entry = replace(entry, results={**entry.results, "warnings": noise, "claims": claims})
    page = (reported(tmp_path, *night(tmp_path, *[entry] * 20)) / "m.md").read_text()
    assert (page.count(" raised "), page.count("(failover)")) == (1, 1)


@pytest.mark.parametrize(
    ("omitted", "runs"), [({}, 1), ({"left_out": {"kill": ["b"]}}, 0), ({"unsupported": ("kill",)}, 0)]
)
def test_a_test_that_left_out_cases_is_no_clean_run(tmp_path, omitted, runs):
    night(tmp_path, Story().overlap(1).run(tmp_path))
    clean = Story().run(tmp_path)
    cases = [CaseResult("a", "kill", "", State.HELD, folder="cases/a")]
    test = LockTestResult("", "", "valid", 0, 1.0, "", {}, [], [], [], {}, cases, **omitted)
    (clean.folder / "test.json").write_bytes(msgspec.json.encode(test))
    assert night(tmp_path, clean)[1].known[0].nights[-1].runs == runs
