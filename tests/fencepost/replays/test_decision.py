"""How often `repro` runs, and with which result."""

import itertools
import json
import re
import threading
from types import SimpleNamespace

import pytest

from checker import Finding, Verdict
from fencepost.campaigns import replays, run_or_test
from fencepost.campaigns.replays import driver
from fencepost.campaigns.replays.workers import Workers
from fencepost.results.diagnosis import first_violations
from fencepost.results.entries import bug_entry
from fencepost.runs.analysis import repro_file
from fencepost.scenario import fault_plan, load
from tests.fencepost.replays import outcomes
from tests.fencepost.replays.outcomes import CRASHED, DOUBTED, EXEMPTED, LOST, MISSED, PASSED, STUCK
from tests.fencepost.typed import fencepost

SCENARIO = """nodes: 3
time_limit: 9s
workload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 2s, hold: 50ms}
reproduces: {bug: lost grant, checks: [%s], seen: %s}
"""


@pytest.fixture
def repro(tmp_path, monkeypatch):
    """Return a function that replays a file whose runs repeat `runs`. It also returns the options of each run."""

    def replay(runs, *options, seen="3 of 3", check=outcomes.CHECK):
        def run(scenario, *_, **given):
            calls.append(given)
            return outcomes.of(scenario, tmp_path / f"run{len(calls)}", next(results))

        calls, results = [], itertools.cycle(runs)
        (tmp_path / "repro.yaml").write_text(SCENARIO % (check, seen))
        monkeypatch.setattr(run_or_test, "run", run)
        return fencepost("repro", "repro.yaml", *options, cwd=tmp_path), calls

    return replay


@pytest.mark.parametrize(
    ("runs", "result", "code", "bisection", "count"),
    [
        ([PASSED, LOST], "reproduced", 1, 1, 2),
        ([MISSED, STUCK, LOST], "reproduced", 1, 1, 3),
        ([LOST._replace(check="fencing")], "reproduced", 1, 1, 1),
        ([PASSED], "not reproduced", 0, 0, 3),
        ([MISSED, PASSED], "not reproduced", 0, 0, 6),
        ([STUCK], "not reproduced", 1, 125, 3),
        ([LOST._replace(diagnosis="lease ended early")], "not reproduced", 1, 125, 3),
        ([MISSED], "did not happen", 3, 125, 4),
        ([PASSED, *[MISSED] * 9], "did not happen", 3, 125, 8),
        ([EXEMPTED], "did not happen", 3, 125, 4),
        ([DOUBTED], "did not happen", 2, 125, 4),
        ([PASSED, CRASHED], "did not happen", 255, 125, 2),
    ],
)
def test_the_three_results(repro, runs, result, code, bisection, count):
    done, calls = repro(runs, "--json")
    assert (json.loads(done.stdout)["result"], done.returncode, len(calls)) == (result, code, count)
    assert repro(runs, "--bisect")[0].returncode == bisection


@pytest.mark.parametrize(("seen", "count"), [("not tried", 5), ("10 of 10", 2), ("2 of 10", 18)])
def test_the_reports_rate_decides_how_many_clean_runs_are_enough(repro, seen, count):
    done, calls = repro([PASSED], seen=seen)
    assert (done.returncode, len(calls)) == (0, count)


@pytest.mark.parametrize(("seen", "options"), [("0 of 3", []), ("0 of 3", ["--times", 9]), ("1 of 99", [])])
def test_a_replay_that_hardly_ever_fails_cannot_pass(repro, seen, options):
    assert [repro([run], *options, seen=seen)[0].returncode for run in (PASSED, LOST)] == [3, 1]


@pytest.mark.parametrize(("record", "code"), [("", 3), ("reproduces: {seen: 1 of 1}", 0)])
def test_a_search_that_misses_its_bug_passes_only_if_it_has_failed_before(repro, tmp_path, record, code):
    repro([PASSED])
    (tmp_path / "repro.yaml").write_text("library: etcd3gw\ntest: {search: {kinds: [kill]}, for: 2m}\n" + record)
    assert fencepost("repro", "repro.yaml", cwd=tmp_path).returncode == code


@pytest.mark.parametrize(("confirmed", "code"), [(False, 3), (True, 0)])
def test_a_case_that_failed_only_on_a_used_cluster_cannot_pass(repro, tmp_path, confirmed, code):
    repro([PASSED])
    case = tmp_path / "cases/cluster.kill"
    case.mkdir(parents=True)
    (case / "repro.yaml").write_text("nodes: 3\nrepeat: 2\nworkload: {steps: [{client: 0, do: acquire}]}")
    failure = {"folder": "cases/cluster.kill", "repeatable": confirmed}
    (tmp_path / "test.json").write_text(json.dumps({"failures": [failure]}))
    assert fencepost("repro", case, cwd=tmp_path).returncode == code


@pytest.mark.parametrize("seen", ["4 of 3", "often", "[1]"])
def test_a_wrong_rate_is_refused(repro, seen):
    done, calls = repro([PASSED], seen=seen)
    assert (done.returncode, calls, "repro.yaml:4" in done.stderr) == (254, [], True)


@pytest.mark.parametrize(("runs", "code"), [([LOST, PASSED], 1), ([PASSED], 0), ([PASSED, MISSED], 3)])
def test_times_gives_the_number_of_runs(repro, runs, code):
    done, calls = repro(runs, "--times", 2)
    assert (done.returncode, len(calls)) == (code, 2)


def test_the_advised_number_of_runs_covers_every_choice_of_nodes(repro, tmp_path, monkeypatch):
    monkeypatch.setattr(fault_plan, "has_leader", lambda _: False)  # a probe would choose the nodes
    repro([PASSED])
    steps = [{"client": client, "node": role, "do": "acquire"} for client, role in enumerate(("old", "new"))]
    story = {"nodes": 3, "roles": {"old": "one", "new": "one"}, "workload": {"steps": steps}}
    bug = {"bug": "lost grant", "checks": [outcomes.CHECK], "seen": "3 of 3"}
    (tmp_path / "repro.yaml").write_text(json.dumps({**story, "reproduces": bug}))
    done = fencepost("repro", "repro.yaml", "--times", 1, cwd=tmp_path)
    assert re.findall(r"--times (\d+)", done.stdout) == ["6"], done


@pytest.mark.parametrize(("check", "code"), [("crashes", 0), ("told", 3)])
def test_a_check_that_did_not_run_shows_no_fix(repro, check, code):
    assert repro([PASSED], check=check)[0].returncode == code


def test_the_entry_has_the_replays_own_evidence(repro, tmp_path):
    bug_entry.write(tmp_path, [bug_entry.BugEntry(outcomes.CHECK, "evidence of the report")])
    printed = repro([PASSED, LOST], "--times", 4)[0].stdout
    assert (printed.count("evidence of"), "evidence of run2" in printed) == (1, True)


def test_another_bug_is_shown_once_even_if_a_later_run_reproduces(repro):
    printed = repro([STUCK, STUCK, LOST])[0].stdout
    assert [f"evidence of run{number}" in printed for number in (1, 2, 3)] == [True, False, True]


def test_a_run_that_stopped_at_something_else_is_not_clean(repro):
    done, calls = repro([PASSED._replace(stopped="a violation"), PASSED, PASSED, PASSED])
    assert (done.returncode, [call["stop_at"] for call in calls]) == (0, [(outcomes.CHECK,), (), (), ()])


@pytest.mark.parametrize(("seen", "seeds"), [("not tried", [7]), ("3 of 3", [7, 8, 9])])
def test_a_simulated_story_with_a_rate_gets_further_seeds(repro, tmp_path, seen, seeds):
    repro([PASSED])
    steps = "workload: {steps: [{client: 0, do: acquire}]}"
    (tmp_path / "story.yaml").write_text(f"place: sim\nseed: 7\n{steps}\nreproduces: {{seen: {seen}}}")
    replay = run_or_test.replay(load(tmp_path / "story.yaml"), tmp_path)
    assert [outcome.scenario.seed for outcome in replay.outcomes] == seeds


def test_too_little_time_gives_no_verdict(repro, tmp_path):
    repro([PASSED])
    replay = run_or_test.replay(load(tmp_path / "repro.yaml"), tmp_path, until=0)
    assert (replay.exit, len(replay.trials)) == (3, 1)


@pytest.mark.parametrize(("other", "first"), [("fencing", "fencing"), ("available", "agreement")])
def test_a_run_and_its_replay_lead_with_what_a_client_saw_if_that_is_unsafe(other, first):
    times = {"agreement": 1.0, other: 2.0}
    findings = [Finding(check, Verdict.INVALID, "", data={"exited_s": time_s}) for check, time_s in times.items()]
    assert first_violations.select(findings)[0].claim == first


@pytest.fixture
def story(tmp_path):
    (tmp_path / "story.yaml").write_text(SCENARIO % (outcomes.CHECK, "not tried"))
    return load(tmp_path / "story.yaml")


def test_parallel_runs_are_as_many_as_serial_ones(story, tmp_path, monkeypatch):
    numbers, first_three = itertools.count(), threading.Barrier(3, timeout=60)

    def run(scenario, *_, **__):
        if (number := next(numbers)) < 3:
            first_three.wait()
        return outcomes.of(scenario, tmp_path / f"run{number}", PASSED)

    monkeypatch.setattr(Workers, "share", lambda _: 3)
    replay = replays.replay(story, story.reproduces, tmp_path, run=run)
    assert (replay.exit, replay.clean) == (0, 5)


def test_no_run_starts_that_would_end_too_late(story, tmp_path, monkeypatch):
    limits = []

    def run(scenario, *_, until, **__):
        limits.append(until)
        return outcomes.of(scenario, tmp_path / f"run{len(limits)}", PASSED)

    monkeypatch.setattr(driver, "time", SimpleNamespace(monotonic=lambda: 40 * len(limits)))
    replay = replays.replay(story, story.reproduces, tmp_path, run=run, until=100, deadline=200)
    assert (replay.exit, limits) == (3, [200, 200])


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [("nodes: 3", "# reviewed\nnodes:   3\nseed: 7", 0), ("clients: 3", "clients: 1", 3), ("9s", "4s", 3)],
)
def test_an_edited_report_proves_no_fix(repro, story, tmp_path, old, new, code):
    repro([PASSED])
    repro_file.write(file := tmp_path / "mine.yaml", story)
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))
    assert fencepost("repro", file, cwd=tmp_path).returncode == code
