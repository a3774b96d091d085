"""The final phase asks for a key that a story still holds until it gets an answer."""

import asyncio
import contextlib
from types import SimpleNamespace
from unittest import mock

import pytest

from checker.history import HistoryWriter
from cluster.places.sim.loop import VirtualLoop
from cluster.systems.base import Outcome
from fencepost import scenario as scenarios
from fencepost.runs import event_loop
from fencepost.runs.final_phase import FinalPhase
from workloads.interpreter import Interpreter

STORY = "library: redis-py\nworkload: {lease: 60s, steps: [{client: 0, do: acquire, key: kept}]}"


@pytest.mark.parametrize(("errors", "attempts"), [(0, [1]), (3, [4]), (1000, range(5, 1000))])
def test_a_held_key_is_tried_until_it_is_answered_or_recovery_is_overdue(tmp_path, errors, attempts):
    (path := tmp_path / "story.yaml").write_text(STORY)
    scenario, asked = scenarios.load(path), []

    async def acquire(key, *_, **__):
        if key != "kept":
            return Outcome("ok", {"token": 2})
        asked.append(key)
        return Outcome("fail", error="held") if len(asked) > errors else Outcome("info", error="raised OSError")

    def clock():
        return round(asyncio.get_running_loop().time() * 1e9)

    async def run():
        release = mock.AsyncMock(return_value=Outcome("ok"))
        connect = mock.AsyncMock(return_value=SimpleNamespace(acquire=acquire, release=release, close=mock.AsyncMock()))
        with contextlib.closing(HistoryWriter(tmp_path / "history.jsonl", clock)) as writer:
            final = FinalPhase(scenario, writer.append, mock.AsyncMock(), awaits_expiry=False)
            final.record(0, "invoke", "acquire", key="kept", value={"lease_ms": 60_000, "wait_ms": 0})
            final.record(0, "ok", "acquire", key="kept", value={"token": 1})
            clients = Interpreter(connect=connect, nodes=["n1"], threads=1, record=final.record, clock=clock)
            await final.run(clients, [0], None)

    event_loop.run(run(), VirtualLoop)
    assert len(asked) in attempts
