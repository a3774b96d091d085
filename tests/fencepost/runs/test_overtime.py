"""A slow machine makes a run longer, and drops no fault. The simulation stands in for real nodes."""

import asyncio
import json
from dataclasses import replace

import pytest

from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.runs import time_budgets, workload_phases
from fencepost.scenario import dump, load, resolved
from nemesis.nemesis import Nemesis
from nemesis.overtime import OVERTIME_NS_MAX, Overtime
from nemesis.schedule import plan

WORKLOAD = {"kind": "mutex", "clients": 2, "keys": 1, "rate": "6/s", "lease": "1s", "hold": "200ms"}
PAUSES = [{"fault": "pause", "target": "one", "at": f"{at}s", "for": "1s"} for at in (1, 3, 5)]


def loaded(folder, workload=(), **fields):
    plain = {"nodes": 1, "time_limit": "8s", "workload": WORKLOAD | dict(workload), "nemesis": PAUSES, **fields}
    (folder / "s.yaml").write_text(json.dumps(plain))
    return load(folder / "s.yaml")


def slow_run(scenario, takes_s, monkeypatch):
    """Return a run in which each injection takes `takes_s`, and each healing a quarter of that."""

    class SlowNemesis(Nemesis):
        def __init__(self, *parts, **named):
            super().__init__(*parts, **named | {"simulated": False})

        async def _apply(self, *parts):
            await asyncio.sleep(takes_s)
            return await super()._apply(*parts)

        async def _confirm(self, fault):
            await asyncio.sleep(takes_s / 4)
            return await super()._confirm(fault)

    monkeypatch.setattr(workload_phases, "Nemesis", SlowNemesis)
    for module in (workload_phases, time_budgets):
        monkeypatch.setattr(module, "has_overtime", lambda _: True)
    return simulate(replace(scenario, place="sim"))


def times_s(run, field, value):
    return [event.time / 1e9 for event in run.events if (event.value or {}).get(field) == value]


@pytest.mark.parametrize("kind", ["mutex", "steady"])
def test_late_faults_keep_their_load_and_half_of_their_pauses(tmp_path, monkeypatch, kind):
    scenario = loaded(tmp_path, {"kind": kind}, coverage={"pauses": 3, "contended": 0})
    run = slow_run(scenario, 8, monkeypatch)
    assert run.results.exit_code == 0
    healed, (end,) = times_s(run, "action", "healed"), times_s(run, "name", "recovery")
    assert times_s(run, "action", "inject")[1:] == pytest.approx([at + 0.5 + 8 for at in healed[:2]], abs=0.1)
    assert end == pytest.approx(healed[-1] + 1, abs=0.2)
    assert any(event.f == "acquire" and healed[-1] < event.time / 1e9 < end for event in run.events)

    (tmp_path / "repro.yaml").write_text(dump(resolved(scenario, run.resolved)))
    replayed = [spec.at_ns / 1e9 for spec in load(tmp_path / "repro.yaml").nemesis]
    assert replayed == pytest.approx(times_s(run, "action", "inject"), abs=0.1)


def test_a_punctual_run_keeps_to_its_plan(tmp_path, monkeypatch):
    run = slow_run(loaded(tmp_path), 0, monkeypatch)
    assert times_s(run, "action", "inject") + times_s(run, "name", "recovery") == pytest.approx([1, 3, 5, 8], abs=0.1)


def test_overtime_ends(tmp_path):
    scenario = loaded(tmp_path)
    limit_ns = scenario.time_limit_ns
    overtime = Overtime(plan(scenario.nemesis, 0, limit_ns), limit_ns)
    assert [overtime.needs_load(limit_ns + late_ns) for late_ns in (0, OVERTIME_NS_MAX)] == [True, False]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [({}, True), ({"place": "sim"}, False), ({"workload": {"steps": [{"client": 0, "do": "acquire"}]}}, False)],
)
def test_only_a_random_load_on_real_nodes_has_overtime(tmp_path, fields, expected):
    assert time_budgets.has_overtime(loaded(tmp_path, **fields)) == expected
