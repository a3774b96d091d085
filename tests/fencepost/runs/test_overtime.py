"""A final phase goes on for as long as the checker needs, in virtual time."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

import checker
from checker.history import NEMESIS, Event
from cluster.places.sim.loop import VirtualLoop
from cluster.systems.base import Outcome
from fencepost.runs import event_loop
from fencepost.runs.final_phase import FinalPhase
from fencepost.runs.overtime import OVERTIME_S_MAX, Overtime
from fencepost.scenario import reader
from workloads.behaviours.final_generator import per_thread_steps
from workloads.generators.client_state_machine import Step
from workloads.interpreter import Interpreter

SCENARIO = """
nodes: 1
time_limit: 1s
checks: [available]
workload: {kind: mutex, clients: 1, keys: 1, lease: 1s, rate: 1/s, hold: 1ms}
"""


async def after_a_cut(scenario, cut_s, failing_s, *, prolonged):
    """Return the verdict and the final phase's seconds, if acquires fail for `failing_s` after a partition."""
    time, events, failing_until = asyncio.get_running_loop().time, [], 0

    def clock():
        return round(time() * 1e9)

    def record(process, type, f, key=None, value=None, error=None, node=None):
        events.append(Event(len(events), clock(), process, type, f, key, value, error, node))
        return events[-1]

    async def acquire(*_, **__):
        await asyncio.sleep(1)
        return Outcome("fail", error="no-leader") if time() < failing_until else Outcome("ok", {"token": len(events)})

    def judge():
        return checker.check(events, ["available"])

    client = mock.Mock(["close"], acquire=acquire, release=mock.AsyncMock(return_value=Outcome("ok")))
    client.close = mock.AsyncMock()
    processes = SimpleNamespace(discard=mock.AsyncMock())
    final = FinalPhase(scenario, record, processes, overtime=Overtime(judge) if prolonged else None)
    connect = mock.AsyncMock(return_value=client)
    clients = Interpreter(connect=connect, nodes=["n1"], threads=1, record=final.record, clock=clock)
    await clients.run(per_thread_steps([(0, Step("acquire", "k1", {"lease_ms": 1000, "wait_ms": 0}))]))
    cut = {"fault": "f1", "targets": ["n1"], "evidence": "seen"}
    record(NEMESIS, "info", "partition", value=cut | {"action": "injected"})
    await asyncio.sleep(cut_s)
    record(NEMESIS, "info", "partition", value=cut | {"action": "healed"})
    record(NEMESIS, "info", "phase", value={"name": "final"})
    healed = time()
    failing_until = healed + failing_s
    await final.run(clients, [0], None)
    return judge().verdict, time() - healed


@pytest.mark.parametrize(
    ("cut_s", "failing_s", "prolonged", "verdict", "within_s"),
    [
        (20, 999, False, "unknown", 50),
        (20, 999, True, "invalid", 70),
        (30, 55, True, "valid", 65),
        (0.1, 999, True, "invalid", 50),
    ],
)
def test_a_run_takes_the_time_that_its_verdict_needs(tmp_path, cut_s, failing_s, prolonged, verdict, within_s):
    (tmp_path / "cut.yaml").write_text(SCENARIO)
    run = after_a_cut(reader.read(tmp_path / "cut.yaml"), cut_s, failing_s, prolonged=prolonged)
    reached, took_s = in_virtual_time(run)
    assert reached == verdict
    assert took_s < within_s


@pytest.mark.parametrize(
    ("kind", "violated", "seconds"),
    [("unrecovered", (), OVERTIME_S_MAX), ("unrecovered", ("fencing",), 0), ("cpu-starvation", (), 0)],
)
def test_overtime_is_limited_and_only_for_a_verdict_that_time_can_change(kind, violated, seconds):
    claim = mock.Mock(findings=[mock.Mock(data={"kind": kind})])
    overtime = Overtime(lambda: mock.Mock(violated=violated, claims={"available": claim}))

    async def granted_s():
        steps = 0
        while await overtime.is_granted():
            await asyncio.sleep(0.5)
            steps += 1
        return steps / 2

    assert in_virtual_time(granted_s()) == seconds


def in_virtual_time(coroutine):
    with mock.patch.object(asyncio, "to_thread", mock.AsyncMock(side_effect=lambda function: function())):
        return event_loop.run(coroutine, VirtualLoop)
