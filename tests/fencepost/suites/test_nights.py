"""Suites as a team runs them, night after night: what is news, and which green means nothing."""

from __future__ import annotations

import json

import pytest

from fencepost.basics.exits import Exit
from fencepost.findings import storage
from fencepost.findings.finding import State
from fencepost.gates.suites import early_filing
from fencepost.runs.store import index
from fencepost.scenario import read
from tests.fencepost.suites.calm import CALM
from tests.fencepost.typed import fencepost


@pytest.fixture
def night(tmp_path):
    """Runs a suite of scenarios by their names, in one store; its exit code, summary and words."""

    def run(**scenarios):
        suite = tmp_path / "suite"
        suite.mkdir(exist_ok=True)
        for name, text in scenarios.items():
            (suite / f"{name}.yaml").write_text(text)
        arguments = ["suite", suite, "--store", tmp_path / "store", "--fail-on", "new"]
        done = fencepost(*arguments, "--summary", tmp_path / "summary.json")
        return done.returncode, json.loads((tmp_path / "summary.json").read_text()), done.stdout

    return run


@pytest.mark.slow
def test_a_mutant_that_is_swapped_for_another_is_news_and_the_first_is_not_gone_yet(night, tmp_path):
    def states():
        return {finding.signature.claim: finding.state for finding in storage.load(tmp_path / "store" / "findings")}

    assert night(load=f"mutant: every-node-grants\n{CALM}")[0] is Exit.VIOLATED
    assert states() == {"mutual-exclusion": State.NEW}
    # This mutant grants nothing, and a run below the coverage floor says nothing about other findings.
    code, _, said = night(load=f"mutant: token-from-wall-clock\ncoverage: {{grants: 0, releases: 0}}\n{CALM}")
    assert code is Exit.VIOLATED
    assert states() == {"mutual-exclusion": State.NOT_SEEN, "agreement": State.NEW}
    assert [word for word in ("NEW", "Not seen:", "Fixed:") if f"\n{word} " in said] == ["NEW", "Not seen:"]


@pytest.mark.slow
def test_a_replay_tests_the_suite_s_code_and_stays_as_a_regression_test(night, tmp_path):
    broken = f"mutant: every-node-grants\n{CALM}"
    # One node cannot show the bug, so only the replay does.
    alone = broken.replace("nodes: 3", "nodes: 1")
    results = [night(load=text) for text in (broken, alone, CALM, alone)]
    states = [(code, *(finding["state"] for finding in summary["findings"])) for code, summary, _ in results]
    assert states == [(1, "new"), (0, "ongoing"), (0, "resolved"), (1, "new")]
    (finding,) = storage.load(tmp_path / "store/findings")
    assert " ".join(results[0][2].split()).count(finding.entry.sentence) == 1


@pytest.mark.slow
def test_the_new_bug_of_a_scenario_gets_a_story(night, tmp_path, monkeypatch):
    monkeypatch.setattr(early_filing, "needs_story", lambda _: True)  # a simulation stands in for real nodes
    broken = f"mutant: every-node-grants\n{CALM}"
    assert [night(load=broken)[0] for _ in range(3)] == [1, 0, 0]
    (file,) = tmp_path.glob("store/findings/*/repro.yaml")
    story = read(file)
    assert (bool(story.workload.steps), story.reproduces.seen > 0) == (True, True)
    fencepost("gc", "--store", tmp_path / "store", "--keep", "1", "--age", "1ms", "--delete")
    assert len(list(tmp_path.glob("store/story.*/*"))) == 1, "its replays are not the only evidence"
    assert night(load=CALM)[1]["findings"][0]["state"] == "resolved"


def test_a_finding_whose_replay_is_damaged_is_an_error_and_not_fixed(night, tmp_path):
    night(load=f"mutant: every-node-grants\n{CALM}")
    next(tmp_path.glob("store/findings/*/repro.yaml")).write_text("{")
    code, summary, _ = night(load=CALM)
    assert (code, summary["findings"][0]["state"]) == (Exit.BAD_INPUT, "not seen")


@pytest.mark.slow
def test_a_finding_that_is_accepted_is_no_news_on_any_machine(night, tmp_path):
    night(load=f"mutant: every-node-grants\n{CALM}")
    [found] = storage.load(tmp_path / "store" / "findings")
    accepted = tmp_path / "accepted.yaml"
    accepted.write_text(f"accepted: [{{signature: {found.signature.id}, reason: planted}}]")
    elsewhere = ["suite", tmp_path / "suite", "--store", tmp_path / "empty", "--fail-on", "new"]
    done = fencepost(*elsewhere, "--accepted", accepted)
    assert (done.returncode, "\nAccepted: " in done.stdout) == (Exit.VALID, True)


def test_a_suite_whose_faults_were_all_skipped_is_not_trustworthy(night):
    """There is no holder to pause where clients only look."""
    skipped = CALM.replace("lease:", "reads: 100%, lease:")
    nemesis = "nemesis: [{fault: client-pause, target: holder, at: 500ms, for: 500ms}]\n"
    code, summary, said = night(skipped=skipped + nemesis)
    assert (code, summary["counts"]["coverage"]) == (Exit.UNKNOWN, 1)
    assert (len(summary["distrust"]), summary["complete"]) == (2, False), "no grant, and no fault"
    assert all(reason in " ".join(said.split()) for reason in summary["distrust"])


def test_a_suite_that_misses_a_planted_bug_is_not_trustworthy(night):
    code, summary, said = night(sound=CALM, planted=f"{CALM}expect: {{invalid: [mutual-exclusion]}}\n")
    [reason] = summary["distrust"]
    assert (code, reason.endswith(": planted"), reason in " ".join(said.split())) == (Exit.UNKNOWN, True, True)


@pytest.mark.slow
def test_the_morning_after(night, tmp_path, monkeypatch):
    """Two nights are compared, the report is opened, and what shows nothing is cleared away."""
    before, store = tmp_path / "before", tmp_path / "store"
    night(load=CALM)
    store.rename(before)
    night(load=f"mutant: every-node-grants\n{CALM}")
    compared = fencepost("diff", before, store)
    assert (compared.returncode, "got worse" in compared.stdout) == (Exit.VIOLATED, True), compared
    opened = []
    monkeypatch.setattr("webbrowser.open", lambda address: opened.append(address) or True)
    assert fencepost("open", store / "latest").returncode == 0
    assert opened == [(store / "latest" / "report.html").resolve().as_uri()]
    monkeypatch.setattr("webbrowser.open", lambda _: False)
    printed = fencepost("open", store / "latest")
    assert (printed.returncode, printed.stdout.strip()) == (0, str((store / "latest" / "report.html").resolve()))
    night(load=CALM)
    night(load=CALM)
    assert fencepost("gc", "--store", store, "--keep", "1", "--age", "1ms", "--delete").returncode == 0
    assert [run.verdict for run in index.runs(store)] == ["valid", "invalid"]
