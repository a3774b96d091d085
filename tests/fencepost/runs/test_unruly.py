"""Whatever a system's module does in its calls: the run ends in time, with a verdict or with a failure that names the
call."""

from __future__ import annotations

import inspect
import logging
import os
import signal
import threading
from pathlib import Path

import pytest

from checker.history import read_events
from cluster.systems import base, contract_enforcement
from cluster.systems.lockd import Lockd
from fencepost.basics.exits import Finished
from fencepost.commands.app import make_console
from fencepost.commands.shrink import shrink
from fencepost.runs import event_loop_stalls, runner, time_budgets
from fencepost.runs.analysis.outcome import Outcome
from tests.sampling import first_quick

SCENARIO = """
name: unruly
system: tests.fencepost.unruly:{system}
place: {place}
nodes: 3
seed: 5
time_limit: {time_limit}
workload: {{kind: mutex, clients: 3, keys: 1, rate: 20/s, lease: 1s, hold: 5ms..20ms, reads: 0.3, timeout: 500ms}}
nemesis:
  - {{fault: {fault}, at: 500ms, for: 500ms}}
  - {{fault: client-partition, target: one, at: 2s, for: 500ms}}
checks: [linearizable, mutual-exclusion]
"""

ASYNCHRONOUS = ("status", "ready", "probe", "connect", "acquire", "release", "inspect", "close")


CUT = "partition, shape: one, target: leader"


def write(folder: Path, system: str, place: str = "sim", time_limit: str = "8s", fault: str = CUT) -> Path:
    path = folder / "s.yaml"
    path.write_text(SCENARIO.format(system=system, place=place, time_limit=time_limit, fault=fault))
    return path


def run(folder: Path, system: str, place: str = "sim", time_limit: str = "8s", fault: str = CUT) -> Outcome:
    path = write(folder, system, place, time_limit, fault)
    return runner.run(runner.load(path), folder / "store", make_console(True))


@pytest.mark.live
@pytest.mark.parametrize(
    ("manner", "call"),
    first_quick([*((manner, call) for call in ASYNCHRONOUS for manner in ("clings", "raises")),
     ("hangs", "acquire"), ("mistakes", "status"), ("leaves", "connect")], 6),
)  # fmt: skip
def test_a_run_ends_whatever_a_call_does(tmp_path: Path, manner: str, call: str) -> None:
    outcome = run(tmp_path, f"{manner}_in_{call}")
    said = f"{outcome.failure} {outcome.results and outcome.results.warnings}"
    assert call == "close" or f"{call} " in said or f": {call}: " in said, (
        "how a connection goes down is of no interest"
    )
    assert outcome.failure is not None or outcome.results is not None
    if outcome.folder.history.exists():
        events, _ = read_events(outcome.folder.history)
        assert events[-1].time / 1e9 < time_budgets.budget_s(outcome.scenario)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("manner", ["clings", "raises"])
@pytest.mark.parametrize(
    ("call", "fault"),
    [
        ("move_leadership", "transfer, target: follower"),
        ("remove_member", "membership, target: one"),
        ("add_member", "membership, target: one"),
    ],
)
def test_a_fault_that_the_system_is_asked_for_holds_nothing_up(
    tmp_path: Path, manner: str, call: str, fault: str
) -> None:
    outcome = run(tmp_path, f"{manner}_in_{call}", time_limit="3s", fault=fault)
    assert outcome.results is not None
    assert f"{call} " in f"{outcome.failure} {outcome.results.warnings}"


def test_no_call_of_a_system_is_forgotten() -> None:
    """Whatever a module can be asked, there is a limit for it."""
    protocols = (base.System, base.HasPorts, base.MovesLeadership, base.ChangesMembers)
    asked = {name for protocol in protocols for name, member in vars(protocol).items() if inspect.isfunction(member)}
    asked = {name for name in asked if not name.startswith("_")}
    limited = Lockd()
    contract_enforcement.Contract().enforce(limited)
    assert {"status", "launch", "move_leadership"} <= asked
    assert {name for name in asked if hasattr(limited, name)} == asked & vars(type(limited)).keys()


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("manner", ["raises", "blocks"])
@pytest.mark.parametrize(("call", "place"), [("version", "sim"), ("launch", "local")])
def test_a_call_outside_of_the_loop_has_a_limit_as_well(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, manner: str, call: str, place: str
) -> None:
    monkeypatch.setattr(event_loop_stalls, "CHECK_INTERVAL_S", 0.2)
    outcome = run(tmp_path, f"{manner}_in_{call}", place)
    assert outcome.failure is not None
    assert call in outcome.failure


@pytest.mark.live
@pytest.mark.slow
def test_shrinking_ends_whatever_a_call_does(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(logging, "disable", lambda _: None)  # for all that follows
    path, smallest = write(tmp_path, "broken_clings_in_inspect", time_limit="3s"), tmp_path / "min.yaml"
    with pytest.raises(Finished) as finished:
        shrink(path, for_="1s", jobs=1, out=smallest, folder=tmp_path / "store")
    assert finished.value.code == 0
    assert smallest.exists()


@pytest.mark.live
@pytest.mark.slow
def test_a_call_that_blocks_the_event_loop_is_interrupted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_loop_stalls, "CHECK_INTERVAL_S", 0.2)
    outcome = run(tmp_path, "blocks_in_inspect", "local")
    assert outcome.failure == "inspect blocked the event loop for 3 s, instead of awaiting"


@pytest.mark.live
@pytest.mark.slow
def test_one_ctrl_c_ends_a_run_whose_system_swallows_cancellations(tmp_path: Path) -> None:
    over = threading.Event()

    def interrupt() -> None:
        """Once clients are at work; before, nobody handles the signal."""
        while not any(b"invoke" in file.read_bytes() for file in tmp_path.glob("store/*/*/history.jsonl")):
            if over.wait(0.05):
                return
        os.kill(os.getpid(), signal.SIGINT)

    thread = threading.Thread(target=interrupt)
    thread.start()
    outcome = run(tmp_path, "mistakes_in_status", "local", time_limit="10m")
    over.set()
    thread.join()
    assert (outcome.interrupted, outcome.failure) == ("SIGINT", None)
