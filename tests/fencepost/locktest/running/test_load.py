"""How many cases run at once."""

import asyncio
import itertools
import os

import pytest

from checker.events import NEMESIS, Event
from checker.timeline import BUSY
from cluster import places
from fencepost.locktest.running import load

STARVED = Event(0, 0, NEMESIS, "info", BUSY)
FAULT = Event(0, 0, NEMESIS, "info", "drop-reply", value={"action": "inject"})
TIMEOUT = Event(1, 0, 0, "invoke", "acquire"), Event(2, 3 * 10**9, 0, "info", "acquire")


@pytest.fixture
def measured(monkeypatch):
    """Return a function that returns the `Load` of two cores after some seconds, and a case with these events."""

    async def measure(events):
        gate, forever = load.Load(), asyncio.create_task(asyncio.Event().wait())
        for _ in range(100):
            await gate.wait([forever])
        with gate.watching("case") as observe:
            list(map(observe, events))
        await gate.wait([forever])
        return gate

    def run(*events, idle=0, free_gb=16, own=0):
        monkeypatch.setattr(load, "process_time", lambda: own * asyncio.get_running_loop().time())
        monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
        monkeypatch.setattr(load, "_idle_s", lambda: idle * asyncio.get_running_loop().time())
        monkeypatch.setattr(load, "_free_bytes", lambda: free_gb << 30)
        with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
            return runner.run(measure(events))

    return run


def most(has_room, *arguments, **options):
    return next(running for running in itertools.count() if not has_room(running, *arguments, **options))


def test_a_busy_machine_runs_fewer_cases_and_gives_clusters_their_share_first(measured):
    calm, busy = measured().has_room, measured(STARVED).has_room
    assert most(measured(idle=1).has_room, 3) == most(calm, 0) > most(calm, 3)
    assert most(calm, 0) > most(busy, 0) > most(busy, 2) > most(calm, 0, quiet=True) > 0


def test_a_harness_that_is_busy_relaying_adds_no_cases_beyond_the_minimum(measured):
    resting, relaying = (most(measured(idle=1, own=own).has_room, 0) for own in (0.2, 0.9))
    assert resting > relaying == most(measured(STARVED).has_room, 0)


def test_a_server_whose_calls_time_out_without_a_fault_gets_fewer_cases(measured):
    usual, faulted, overwhelmed = (
        most(measured(STARVED, *one).has_room, 0) for one in ((), (FAULT, *TIMEOUT), TIMEOUT)
    )
    assert usual == faulted > overwhelmed


@pytest.mark.parametrize(("idle", "free_gb", "clusters"), [(0, 16, 3), (1.5, 16, 4), (1.5, 1, 1)])
def test_clusters_are_added_one_by_one_while_cores_and_memory_are_spare(measured, idle, free_gb, clusters):
    assert most(measured(idle=idle, free_gb=free_gb).has_room_for_cluster, 1) == clusters


def test_a_busy_machine_boots_one_cluster_at_a_time(measured):
    assert [one.has_room_for_cluster(1, 2) for one in (measured(), measured(STARVED))] == [True, False]


async def test_an_exclusive_user_has_the_shared_server_to_itself():
    gate, running, together = load.Load(), set(), []

    async def case(number):
        async with gate.server(exclusive=number % 3 == 2):
            running.add(number)
            for _ in range(3):
                await asyncio.sleep(0)
                together.append(sorted(running))
            running.remove(number)

    await asyncio.gather(*map(case, range(7)))
    assert {tuple(one) for one in together if 2 in one or 5 in one} == {(2,), (5,)}
    assert [0, 1] in together


@pytest.mark.parametrize(("idle", "starts"), [(0, 2), (1, 4)])
def test_more_cases_start_than_there_are_cores_only_if_those_are_idle(measured, idle, starts):
    gate = measured(idle=idle)
    while gate.has_room(len(gate.starting), 0):
        gate.starting.add(str(len(gate.starting)))
    assert len(gate.starting) == starts
