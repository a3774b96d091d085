"""Stories told as steps: they last until their faults and waiters are over, and clients can die or lose a message."""

from __future__ import annotations

from pathlib import Path

import pytest

from checker.history import Event
from fencepost import scenario as scenarios
from fencepost.campaigns.fuzzing.simulated.simulated_run import SimulatedRun, simulate
from fencepost.scenario import ScenarioError

STORY = """
name: story
nodes: 3
place: sim
time_limit: 14s
workload:
  kind: mutex
  clients: 3
  keys: 1
  rate: 10/s
  lease: 4s
  hold: 1ms..10ms
  steps:
{steps}
nemesis: [{faults}]
checks: [linearizable, mutual-exclusion, fencing]
"""
HOLD = "    - {at: 500ms, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: a}"
HANG_UP = HOLD.replace("wait_ms: 0", "wait_ms: 0, abandon_ms: 1500")
TRY = "    - {at: 3s, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}}"


def write(folder: Path, *steps: str, faults: str = "") -> Path:
    path = folder / "story.yaml"
    path.write_text(STORY.format(steps="\n".join(steps), faults=faults))
    return path


def told(folder: Path, *steps: str, faults: str = "") -> SimulatedRun:
    run = simulate(scenarios.load(write(folder, *steps, faults=faults)))
    assert (run.failure, run.violated) == (None, ())
    return run


def main(run: SimulatedRun) -> list[Event]:
    """What clients were told in the main phase, and when the moments came."""
    end = next(event.index for event in run.events if event.f == "phase" and event.value == {"name": "recovery"})
    kinds = ("acquire", "release", "inspect", "moment")
    return [event for event in run.events[:end] if event.f in kinds and event.type != "invoke"]


def test_a_story_lasts_until_its_faults_and_its_waiters_are_over(tmp_path: Path) -> None:
    wait = "    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 9000}}"
    run = told(tmp_path, HOLD.replace("4000", "8000"), wait)
    assert [(event.type, round(event.time / 1e9)) for event in main(run)] == [("ok", 1), ("ok", 9)]
    run = told(tmp_path, HOLD, faults="{fault: kill, target: one, at: 7s, for: 1s}")
    assert run.results is not None
    assert run.results.coverage["kills"] == 1


@pytest.mark.parametrize(
    ("steps", "error", "at_s"),
    [
        ([HANG_UP], "died", 2.0),
        ([HOLD, "    - {at: 2s, client: 0, do: die, key: k1, grant: a}"], "died", 2.0),
        ([HOLD[:-1] + ", lose: request}"], "request-lost", 0.5),
        ([HOLD[:-1] + ", lose: reply}"], "reply-lost", 0.5),
    ],
)
def test_nobody_knows_more_of_a_client_that_dies_or_loses_a_message(
    tmp_path: Path, steps: list[str], error: str, at_s: float
) -> None:
    *_, unknown, after = main(told(tmp_path, *steps, TRY))
    assert (unknown.type, unknown.error) == ("info", error)
    assert unknown.time / 1e9 == pytest.approx(at_s, abs=0.1)
    # Only a request that never came leaves the lock free.
    assert after.type == ("ok" if error == "request-lost" else "fail")


def test_a_step_waits_for_a_moment_of_the_run(tmp_path: Path) -> None:
    look = "    - {at: 100ms, client: 2, do: inspect, key: k1, when: {counter: grants, after: 1s}}"
    never = "    - {at: 200ms, client: 1, do: inspect, key: k1, when: {log: no such line}}"
    _, come, seen, missed = main(told(tmp_path, look, HOLD, never))
    assert come.value is not None
    assert come.value["seen"].startswith("grants of n")
    assert (seen.f, round(seen.time / 1e9, 1)) == ("inspect", 1.5)
    assert missed.value == {"step": 2, "missed": "no log line matched 'no such line' within 10 s"}


def test_what_is_read_is_written(tmp_path: Path) -> None:
    moment = "{counter: snapshots, grows: 2, after: 1s}"
    look = f"    - {{at: 100ms, client: 2, do: inspect, key: k1, when: {moment}, lose: reply}}"
    scenario = scenarios.load(write(tmp_path, HOLD, look))
    (tmp_path / "again.yaml").write_text(scenarios.dump(scenario))
    assert scenarios.load(tmp_path / "again.yaml").workload == scenario.workload


@pytest.mark.parametrize(
    ("step", "words"),
    [
        ("{at: 2s, client: 1, do: die, key: k1}", "expected the `grant` that the client holds"),
        ("{at: 2s, client: 0, do: inspect, key: k1, when: {grows: 2}}", "expected log: a regular"),
        ("{at: 2s, client: 0, do: inspect, key: k1, lose: it}", "expected one of request, reply"),
        ("{at: 2s, client: 0, do: inspect, key: k1, value: {abandon_ms: 3}}", "expected it only on an acquire"),
    ],
)  # fmt: skip
def test_a_step_that_makes_no_sense_is_refused(tmp_path: Path, step: str, words: str) -> None:
    with pytest.raises(ScenarioError, match=words):
        scenarios.load(write(tmp_path, HOLD, f"    - {step}"))
