"""Steps that are written by hand: what they imply, and that one mistake gives one error."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from checker import Verdict
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import bug_entry
from fencepost.runs import recording_proxies
from fencepost.scenario import Scenario, ScenarioError, dump, load
from tests.fencepost import printed
from tests.fencepost.outcomes import outcome, results
from tests.fencepost.typed import fencepost

ADAPTER = """
class MyLock:
    server = "postgresql"
    promises = {"lease": "renewed"}
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def acquire_shared(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
    def held(self, lock): ...

class Bare:
    server = "postgresql"
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
"""
INCIDENT = """
library: my_lock
workload:
  steps:
    - {id: a, client: 1, do: acquire, key: billing-run, grant: mine}
    - {id: b, after: outage, client: 0, do: acquire, key: billing-run, retry: 8s}
    - {after: b, client: 1, do: held, grant: mine}
    - {after: b, client: 1, do: release, grant: mine}
    - {client: 0, do: release}
nemesis:
  - {id: outage, fault: client-disconnect, mode: reset, target: client-1, after: a, for: 8s}
"""


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("my_lock.py").write_text(ADAPTER)


def loaded(text: str) -> Scenario:
    Path("incident.yaml").write_text(text)
    return load(Path("incident.yaml"))


def test_steps_imply_the_workload_and_the_time_limit() -> None:
    scenario = loaded(INCIDENT)
    spec = scenario.workload
    assert (spec.kind, spec.clients, spec.key_names()) == ("mutex", 2, ("billing-run",))
    assert scenario.time_limit_ns > 16e9
    first, second, asks, _, last = spec.steps or ()
    assert dict(first.value) == {"lease_ms": 3000, "wait_ms": 0}
    assert (asks.do, asks.key, asks.grant) == ("lost", "billing-run", "mine")
    assert last.grant == second.grant != first.grant
    assert loaded(dump(scenario)) == scenario


def test_a_call_uses_the_named_acquire_or_else_the_clients_latest() -> None:
    scenario = loaded("""
library: my_lock
workload:
  prefix: app/
  steps:
    - {id: outer, client: 0, do: acquire, key: orders, lease: 30s, wait: 1s}
    - {client: 0, do: acquire_shared, key: k2}
    - {client: 1, do: acquire, key: orders}
    - {client: 0, do: held, grant: outer}
    - {client: 0, do: release}
    - {client: 0, do: release, key: orders}
""")
    outer, inner, _, *calls = scenario.workload.steps or ()
    assert [(call.key, call.grant) for call in calls] == [(one.key, one.grant) for one in (outer, inner, outer)]
    assert dict(outer.value) == {"lease_ms": 30_000, "wait_ms": 1000}
    assert dict(inner.value) == {"lease_ms": 30_000, "wait_ms": 0, "shared": True}
    assert scenario.workload.key_names() == ("app/orders", "app/k2")
    assert loaded(dump(scenario)) == scenario


@pytest.mark.parametrize(
    ("right", "wrong", "field"),
    [
        ("library:", "libary:", "libary"),
        ("my_lock", "my_lok", "library"),
        ("my_lock", "my_lock:Bare", "workload.steps[2].do"),
        ("workload:", "worklod:", "worklod"),
        ("workload:\n  steps:", "steps:", "steps"),
        ("steps:", "stpes:", "workload.stpes"),
        ("steps:", "clients: 0\n  steps:", "workload.clients"),
        ("client: 1", "clinet: 1", "workload.steps[0].clinet"),
        ("client: 1", "client: A", "workload.steps[0].client"),
        ("client: 1", "worker: 1", "workload.steps[0].worker"),
        ("do: acquire", "do: aquire", "workload.steps[0].do"),
        ("do: acquire", "action: acquire", "workload.steps[0].action"),
        ("do: held", "do: valid", "workload.steps[2].do"),
        ("do: held", "do: token", "workload.steps[2].do"),
        ("do: held", "do: held, wait: 1s", "workload.steps[2].wait"),
        ("do: release}", "do: release, key: biling-run}", "workload.steps[4].key"),
        ("{client: 0, do: release}", "{client: 2, do: release}", "workload.steps[4]"),
        ("{client: 0, do: release}", "release", "workload.steps[4]"),
        ("grant: mine", "grant: mien", "workload.steps[2].grant"),
        ("grant: mine", "grnt: mine", "workload.steps[0].grnt"),
        ("id: b", "id: c", "workload.steps[2].after"),
        ("retry: 8s", "lease: 8", "workload.steps[1].lease"),
        ("nemesis:", "nemisis:", "nemisis"),
        ("nemesis:", "faults:", "faults"),
        ("client-disconnect", "disconnect", "nemesis[0].fault"),
        ("for: 8s", "duration: 8s", "nemesis[0].duration"),
        ("client-1", "client-2", "nemesis[0].target"),
    ],
)
def test_one_mistake_gives_one_error(right: str, wrong: str, field: str) -> None:
    with pytest.raises(ScenarioError) as refusal:
        loaded(INCIDENT.replace(right, wrong, 1))
    assert [problem.field for problem in refusal.value.problems] == [field]


def test_the_final_phase_uses_the_keys_of_the_steps() -> None:
    loaded("place: sim\nworkload: {steps: [{client: 0, do: acquire, key: billing run}, {client: 0, do: release}]}")
    assert fencepost("run", "incident.yaml").returncode == 0
    history = Path("store/latest/history.jsonl").read_text()
    assert history.count('"billing run"') > 4
    assert '"k1"' not in history


def test_the_requests_of_an_incident_are_recorded_unless_it_says_otherwise() -> None:
    paused = INCIDENT.replace("client-disconnect, mode: reset", "client-pause")
    assert recording_proxies.are_needed(loaded(paused))
    assert not recording_proxies.are_needed(loaded(paused.replace("workload:", "workload:\n  wire: false")))


def test_a_run_prints_the_cause_and_the_fix(tmp_path: Path) -> None:
    entry = bug_entry.BugEntry("fencing", "A stale token", cause="it is drawn early", fix="draw it later")
    bug_entry.write(tmp_path, [entry])
    text = printed.of_run(replace(outcome(results(Verdict.INVALID)), folder=RunFolder(tmp_path)))
    assert "\n".join(entry.lines("1. ")) in text
