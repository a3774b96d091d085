"""Ctrl-C in a simulation comes between two steps, not in the middle of one."""

from __future__ import annotations

import asyncio
import signal

import pytest

from cluster.places.sim.loop import VirtualLoop
from fencepost.runs import event_loop


@pytest.fixture(autouse=True)
def as_in_a_terminal():
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    assert signal.signal(signal.SIGINT, before) is signal.default_int_handler


@pytest.mark.parametrize(("signals", "expected"), [(1, ["its step", "cleaning up"]), (2, [])])
def test_the_first_lets_the_work_clean_up_and_the_second_does_not_wait(signals, expected):
    done = []

    async def work():
        for _ in range(signals):
            signal.raise_signal(signal.SIGINT)
        done.append("its step")
        try:
            await asyncio.sleep(1)
            done.append("another step")
        finally:
            await asyncio.sleep(60)
            done.append("cleaning up")

    with pytest.raises(KeyboardInterrupt):
        event_loop.run_until_interrupted(work, VirtualLoop)
    assert done == expected
