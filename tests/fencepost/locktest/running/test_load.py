"""How many cases run at once."""

import asyncio
import itertools
import os

import pytest

from checker import cgroups
from checker.events import NEMESIS, Event
from checker.timeline import BUSY
from cluster import places
from fencepost.campaigns.locktest.running import load

STARVED = Event(0, 0, NEMESIS, "info", BUSY)
FAULT = Event(0, 0, NEMESIS, "info", "drop-reply", value={"action": "inject"})
TIMEOUT = Event(1, 0, 0, "invoke", "acquire"), Event(2, 3 * 10**9, 0, "info", "acquire")


@pytest.fixture(autouse=True)
def no_quota(monkeypatch):
    monkeypatch.setattr(cgroups, "cpu_quotas", dict)


@pytest.fixture
def measured(monkeypatch):
    """Return a function that returns the `Load` of two cores after some seconds, and a case with these events."""

    async def measure(events, light):
        gate, forever = load.Load(light=light), asyncio.create_task(asyncio.Event().wait())
        for _ in range(100):
            await gate.wait([forever])
        with gate.watching("case") as observe:
            list(map(observe, events))
        await gate.wait([forever])
        return gate

    def run(*events, idle=0, free_gb=16, own=0, light=True):
        monkeypatch.setattr(load, "process_time", lambda: own * asyncio.get_running_loop().time())
        monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
        monkeypatch.setattr(load, "_idle_s", lambda: idle * asyncio.get_running_loop().time())
        monkeypatch.setattr(load, "_free_bytes", lambda: free_gb << 30)
        with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
            return runner.run(measure(events, light))

    return run


def most(has_room, *arguments, **options):
    return next(running for running in itertools.count() if not has_room(running, *arguments, **options))


def test_a_busy_machine_runs_fewer_cases_and_gives_clusters_their_share_first(measured):
    calm, busy = measured().has_room, measured(STARVED).has_room
    assert most(measured(idle=1).has_room, 3) == most(calm, 0) > most(calm, 3)
    assert most(calm, 0) > most(busy, 0) > most(busy, 2) > 0


def test_without_free_memory_cases_run_one_at_a_time(measured):
    assert most(measured(idle=2, free_gb=0).has_room, 0) == 1


def test_a_quota_that_is_used_up_leaves_no_room_on_an_idle_host(monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(64)))
    meter, idle = load.IdleMeter(10), []
    for now_s, used_s in ((0, 0), (10, 5), (20, 25)):
        monkeypatch.setattr(load, "_idle_s", lambda now_s=now_s: 60 * now_s)
        monkeypatch.setattr(cgroups, "cpu_quotas", {"/job": cgroups.Quota(2, used_s)}.copy)
        idle.append(meter.read(now_s))
    assert idle == [None, 1.5, 0]
    assert load.Load().clusters_max == 2 * load.CLUSTERS_PER_CORE


def test_a_harness_that_is_busy_relaying_adds_no_cases_beyond_the_minimum(measured):
    resting, relaying = (most(measured(idle=1, own=own).has_room, 0) for own in (0.2, 0.9))
    assert resting > relaying == most(measured(STARVED).has_room, 0)


def test_a_server_whose_calls_time_out_without_a_fault_gets_fewer_cases(measured):
    usual, faulted, overwhelmed = (
        most(measured(STARVED, *one).has_room, 0) for one in ((), (FAULT, *TIMEOUT), TIMEOUT)
    )
    assert usual == faulted > overwhelmed


def test_on_a_users_own_service_request_cases_get_only_the_cpu_that_is_left(measured):
    idle, saturated = (measured(idle=cores, light=False).has_room for cores in (1, 0.1))
    assert most(idle, 2) == most(idle, 0) > most(saturated, 0) > most(saturated, 2) == 1


@pytest.mark.parametrize(("wait_ms", "answered", "joins"), [(0, True, True), (9000, False, True), (0, False, False)])
def test_beside_a_cluster_another_case_starts_only_while_the_others_wait(monkeypatch, wait_ms, answered, joins):
    async def rooms():
        gate, forever, found = load.Load(), asyncio.create_task(asyncio.Event().wait()), []
        with gate.watching("case") as observe:
            observe(Event(1, 0, 0, "invoke", "acquire", value={"wait_ms": wait_ms}))
            if answered:
                observe(Event(2, 0, 0, "ok", "acquire"))
            for _ in range(100):
                await gate.wait([forever])
                found.append(gate.has_room(1, 1))
        return found[0], found[-1]

    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
    monkeypatch.setattr(load, "_idle_s", lambda: 0)
    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        assert runner.run(rooms()) == (False, joins)


def test_urgent_cases_overlap_even_while_a_users_own_nodes_lack_cpu(measured):
    gate = measured(Event(0, 0, NEMESIS, "info", BUSY, value={"ms": 900, "node": "n1"}), light=False)
    assert most(gate.has_room, 1, urgent=True) > most(gate.has_room, 1) == 1


def test_a_users_own_service_gets_one_new_case_at_a_time(measured):
    gates = [measured(idle=1, light=light) for light in (True, False)]
    for gate in gates:
        gate.starting.add("case")
    assert [gate.has_room(1, 0) for gate in gates] == [True, False]


def test_a_users_own_nodes_that_wait_for_a_cpu_get_fewer_cases(measured):
    node = Event(0, 0, NEMESIS, "info", BUSY, value={"ms": 900, "node": "n1"})
    assert most(measured(node, light=False).has_room, 0) < most(measured(STARVED, light=False).has_room, 0)
    assert most(measured(node).has_room, 0) == most(measured(STARVED).has_room, 0)


def searched(monkeypatch, cluster_cores, *, cores=2, other_cores=lambda _: 0, **options):
    """Return how many clusters run in each second of ten minutes, if each takes `cluster_cores` after a boot of 5 s."""
    started, counts, idle_s = [], [], [0.0]
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(cores)))
    monkeypatch.setattr(load, "_idle_s", lambda: idle_s[0])
    monkeypatch.setattr(load, "_free_bytes", lambda: 64 << 30)

    async def search():
        gate, forever = load.Load(only_clusters=True, **options), asyncio.create_task(asyncio.Event().wait())
        for second in range(600):
            await asyncio.sleep(1 - load.CLUSTER_TICK_S)
            idle_s[0] += max(0, cores - cluster_cores * len(started) - other_cores(second))
            await gate.wait([forever])
            if gate.has_room_for_search(len(started), 1 + sum(second - began < 5 for began in started)):
                started.append(second)
            elif gate.has_too_many(len(started)):
                started.pop()
            counts.append(len(started))

    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        runner.run(search())
    return counts


@pytest.mark.parametrize(
    ("cores", "cluster_cores", "clusters"), [(2, 1.6, 1), (2, 3, 1), (2, 0.7, 2), (2, 0.5, 3), (2, 0, 6), (16, 1, 12)]
)
def test_clusters_are_added_while_the_idle_cores_carry_them(monkeypatch, cores, cluster_cores, clusters):
    counts = searched(monkeypatch, cluster_cores, cores=cores)
    assert counts[-1] == max(counts) == clusters


def test_another_program_costs_only_the_cores_that_it_uses(monkeypatch):
    assert searched(monkeypatch, 1, cores=16, other_cores=lambda _: 10)[-1] in (2, 3, 4, 5)


def test_clusters_give_way_while_the_machine_is_saturated_and_return_later(monkeypatch):
    counts = searched(monkeypatch, 0.5, other_cores=lambda second: 2 * (100 < second < 200))
    assert (counts[100], counts[200], counts[-1]) == (3, 1, 3)


def test_a_search_has_the_clusters_that_its_user_asked_for(monkeypatch):
    assert set(searched(monkeypatch, 3, jobs=3, clusters_min=3)[10:]) == {3}


def test_a_cluster_needs_free_memory_and_a_busy_machine_boots_one_at_a_time(measured):
    for events, free_gb, boots in (((), 16, True), ((STARVED,), 16, False), ((), 1, False)):
        gate = measured(*events, free_gb=free_gb)
        assert [gate.has_room_for_cluster(1, 1, boots=new) for new in (True, False)] == [boots, True]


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


@pytest.mark.parametrize(("running", "idle", "limit"), [(1, 0.9, 2), (1, 0.8, 1), (2, 0.8, 2)])
def test_only_the_second_cluster_needs_no_headroom(monkeypatch, running, idle, limit):
    room = load.ClusterRoom(2, running)
    for now_s in (0, load.CLUSTER_WINDOW_S):
        monkeypatch.setattr(load, "_idle_s", lambda now_s=now_s: idle * now_s)
        room.measure(now_s, running, booting=False)
    assert room.limit == limit
