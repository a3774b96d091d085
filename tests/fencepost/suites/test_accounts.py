"""A night accounts for everything in its store: findings, acceptances and unfinished runs."""

import json
import sys
from dataclasses import asdict, replace

import pytest

from fencepost.campaigns.replays import workers as replay_workers
from fencepost.findings import storage
from fencepost.runs import runner
from tests.fencepost.suites.team import QUEUE, UNFAIR, Killed, Runs, Team
from tests.fencepost.typed import fencepost

RACE = """place: sim
nodes: 3
mutant: two-grants-in-flight
seed: 1
time_limit: 3s
checks: [mutual-exclusion]
workload: {kind: mutex, clients: 3, keys: 3, rate: 30/s, lease: 2s, hold: 50ms..100ms}
nemesis: [{fault: kill, target: follower, at: 1s, for: 1s}]
"""
#: This seed misses the race.
MISSED = RACE.replace("seed: 1", "seed: 0")
FIXED = RACE.replace("mutant: two-grants-in-flight\n", "")
UNFAIR_QUEUE = f"mutant: {UNFAIR}\n" + QUEUE.replace("id: first, ", "").replace("first.started", "own")
UNFAIR_QUEUE = UNFAIR_QUEUE.replace("do: acquire", "do: acquire, key: a")
SECOND_STEP = "    - {after: own, client: 1"
#: Its second step is new, and fails through another bug.
SAME_NUMBER = UNFAIR_QUEUE.replace(UNFAIR, "keys-without-case").replace(
    SECOND_STEP, "    - {after: own, client: 3, do: acquire, key: A, expect: granted}\n" + SECOND_STEP
)
SHIFTED = UNFAIR_QUEUE.replace(SECOND_STEP, "    - {after: own, client: 3, do: inspect}\n" + SECOND_STEP)


@pytest.fixture
def night(tmp_path):
    def run(text, *options, name="story", accepted=()):
        (tmp_path / f"{name}.yaml").write_text(text)
        (tmp_path / "accepted.yaml").write_text(json.dumps({"accepted": [{"reason": "-", **one} for one in accepted]}))
        files = "--accepted", "accepted.yaml", "--summary", "summary.json"
        run.done = fencepost("suite", f"{name}.yaml", *files, *options, cwd=tmp_path)
        run.summary = json.loads((tmp_path / "summary.json").read_text())
        return run.done.returncode, *sorted(finding["state"] for finding in run.summary["findings"])

    return run


def only_finding(tmp_path):
    (finding,) = storage.load(tmp_path / "store/findings")
    return finding


@pytest.mark.slow
def test_a_renamed_scenario_keeps_its_finding_and_another_suite_lists_it(night, tmp_path):
    night(RACE)
    assert night(MISSED.replace("for: 1s", "for: 500ms"), name="other") == (0,)
    assert [one["id"] for one in night.summary["not_checked"]] == [only_finding(tmp_path).id]
    assert night(MISSED, name="renamed") == (1, "ongoing")


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["<<<<<<< HEAD\n{}", "", "[]", None])
def test_a_damaged_finding_is_an_error_and_stays_as_it_is(night, tmp_path, damage):
    night(RACE)
    (file,) = tmp_path.glob("store/findings/*/finding.json")
    file.unlink() if damage is None else file.write_text(damage)
    assert night(MISSED if damage is None else RACE) == (254,)
    assert f"{file.parent.name}/finding.json" in night.done.stderr + json.dumps(night.summary)
    assert (file.read_text() if file.exists() else None) == damage


@pytest.mark.slow
def test_a_finding_that_an_editor_has_saved_is_read(night, tmp_path):
    night(RACE)
    (file,) = tmp_path.glob("store/findings/*/finding.json")
    file.write_text(file.read_text(), "utf-8-sig", newline="\r\n")
    assert night(MISSED) == (1, "ongoing")


@pytest.mark.slow
def test_an_acceptance_ends_at_its_date_and_with_the_fix(night, tmp_path):
    def conditions(text, **entry):
        accepted = [{"signature": only_finding(tmp_path).id, **entry}, {"signature": "f0000000"}]
        result = night(text, "--fail-on", "new", accepted=accepted)
        own, other = (one["condition"] for one in night.summary["acceptances"])
        assert other == "no such finding"
        return *result, own

    night(RACE)
    assert conditions(RACE, until="2020-01-01") == (1, "ongoing", "expired")
    assert conditions(RACE) == (0, "accepted", "in force")
    assert conditions(FIXED) == (0, "resolved", "bug fixed")
    assert conditions(RACE) == (1, "new", "bug returned")


@pytest.mark.slow
@pytest.mark.parametrize("is_released", [False, True])
def test_an_expectation_is_its_content_and_not_its_number(night, tmp_path, is_released):
    night(UNFAIR_QUEUE)
    finding = only_finding(tmp_path)
    if is_released:
        findings, old = tmp_path / "store/findings", replace(finding.signature, situation="step 2 of story")
        (findings / finding.id).rename(findings / old.id)
        stored = finding.to_dict() | {"signature": asdict(old), "former_ids": []}
        stored["nights"][0]["ids"] = [old.id]
        (findings / old.id / "finding.json").write_text(json.dumps(stored))
    accepted = [{"signature": only_finding(tmp_path).id}]
    assert night(SHIFTED, accepted=accepted) == (0, "accepted")
    assert night(SAME_NUMBER, accepted=accepted)[:2] == (1, "new")


@pytest.mark.slow
@pytest.mark.parametrize("lost", [(), ("results.json",), ("results.json", "repro.yaml", "bugs.json")])
def test_a_violation_that_a_killed_suite_left_is_reported_once(night, monkeypatch, lost):
    def killed(*arguments, **options):
        folder = run(*arguments, **options | {"on_violation": None}).folder
        for name in lost:
            (folder.path / name).unlink()
        folder.versions.write_text(json.dumps(folder.recorded() | {"harness": "gone"}))
        folder.record.write_text(json.dumps(json.loads(folder.record.read_text()) | {"harness": "gone"}))
        raise Killed

    run = runner.run
    with monkeypatch.context() as patch, pytest.raises(Killed):  # noqa: PT012
        patch.setattr(runner, "run", killed)
        patch.setattr(sys, "argv", ["fencepost", "suite"])
        night(RACE)
    assert (night(FIXED, "--fail-on", "new"), len(night.summary["unfinished"])) == ((1, "new"), 1)
    assert (night(FIXED, "--fail-on", "new")[0], night.summary["unfinished"]) == (0, [])


@pytest.mark.slow
def test_replays_run_in_processes_and_leave_the_latest_run_alone(night, tmp_path, monkeypatch):
    night(RACE, name="race")
    night(UNFAIR_QUEUE, name="queue")
    called, call = [], replay_workers.ProcessWorkers.call
    monkeypatch.setattr(
        replay_workers.ProcessWorkers, "call", lambda *a, **k: called.append(a[2].name) or call(*a, **k)
    )
    assert night("scenarios: [race.yaml, queue.yaml]", "--jobs", "2") == (1, "ongoing", "ongoing")
    assert sorted(called) == ["queue", "race"]
    assert "reproduces" not in (tmp_path / "store/latest/scenario.yaml").read_text()


@pytest.mark.slow
def test_an_interrupted_replay_starts_nothing_more(tmp_path, monkeypatch):
    team = Team(tmp_path, Runs(tmp_path / "runs"), queue=QUEUE)
    team.rates[UNFAIR] = 1
    team.night()
    team.rates.clear()
    run = Team._run

    def interrupted(self, *arguments, **options):
        if len(self.outcomes) == 2:
            raise KeyboardInterrupt
        return run(self, *arguments, **options)

    monkeypatch.setattr(Team, "_run", interrupted)
    assert (team.night(), len(team.outcomes), team.findings[0].state) == (2, 2, "not seen")
