"""How many cases run at once, in simulated time."""

import asyncio
import os

import pytest

from checker.events import NEMESIS, Event
from cluster import places
from fencepost.locktest import admission

CASES = 100


async def most_at_once(starving, events=()):
    gate, running, counts = admission.Admission(), set(), []

    async def case(number):
        async with gate.admitted() as has_started:
            has_started()
            running.add(number)
            counts.append(len(running))
            with gate.watching() as observe:
                for event in events:
                    observe(event)
                for _ in range(60):
                    await asyncio.sleep(0.5)
                    if starving:
                        gate.starved()
            running.remove(number)

    if starving:
        gate.starved()
    await asyncio.gather(*map(case, range(CASES)))
    return max(counts), len(counts)


@pytest.mark.parametrize(("starving", "most"), [(False, CASES), (True, 2 * admission.CASES_PER_CORE)])
def test_a_busy_machine_runs_all_cases_but_few_at_once(starving, most, monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        seen, ran = runner.run(most_at_once(starving))
    assert ran == CASES
    assert most <= seen <= most + 2  # three may start together


@pytest.mark.parametrize(("fault", "took_s", "backs_off"), [(False, 3, True), (False, 0, False), (True, 3, False)])
def test_a_server_whose_calls_time_out_without_a_fault_gets_fewer_cases(fault, took_s, backs_off, monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
    events = [Event(0, 0, NEMESIS, "info", "drop-reply", value={"action": "inject"})] * fault
    events += [Event(1, 0, 0, "invoke", "acquire"), Event(2, took_s * 10**9, 0, "info", "acquire")]
    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        seen, ran = runner.run(most_at_once(True, events))
    assert (ran, seen < admission.CASES_PER_CORE) == (CASES, backs_off)


def test_a_starved_case_is_repeated_once_few_others_run(monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
    gate, running, company = admission.Admission(), set(), []

    async def case(number):
        async with gate.admitted() as has_started:
            has_started()
            running.add(number)
            await asyncio.sleep(30 + number)
            running.remove(number)

    async def repeat(number):
        await asyncio.sleep(10)
        async with gate.quiet():
            company.append(len(running))
            await case(number)

    async def all_cases():
        await asyncio.gather(*map(case, range(20)), *map(repeat, range(20, 30)))

    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        runner.run(all_cases())
    assert len(company) == 10
    assert max(company) <= 2


async def test_an_exclusive_user_has_the_shared_server_to_itself():
    gate, running, together = admission.Admission(), set(), []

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
