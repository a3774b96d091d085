"""Clients that are processes: what the history says of one that was killed."""

from __future__ import annotations

import asyncio
from pathlib import Path

from cluster.systems.base import Outcome
from tests.workloads.fake_clients import FakeClient, FakeCluster
from workloads.generators.client_state_machine import Agenda, Step, client, names, retried
from workloads.generators.seeds import Seed


class Holder:
    """Takes a lock once, and gives it back after a second."""

    def begin(self, seed: Seed, turn: int) -> Agenda | None:
        return (Step("acquire", "a", {"lease_ms": 1000, "wait_ms": 0}),) if turn == 0 else None

    def react(self, seed: Seed, agenda: Agenda, event: object) -> Agenda:
        grant = names(event)
        return () if grant is None else (Step("release", "a", grant, after_ns=10**9),)


class Process(FakeClient):
    gone = False


async def test_a_lock_whose_holder_is_killed_is_given_up_before(tmp_path: Path) -> None:
    async def grant(_client: FakeClient, _f: str) -> Outcome:
        return Outcome("ok", {"grant": 7, "setup_ms": 5})

    cluster = FakeCluster(tmp_path, grant)

    async def connect(node: str, _thread: int) -> Process:
        return Process(cluster, node, 0)

    cluster.connect = connect
    interpreter = cluster.interpreter(1)
    run = asyncio.create_task(interpreter.run(client(Holder(), Seed(0))))
    while not interpreter.holding():
        await asyncio.sleep(0.001)
    interpreter.mark_killed([0])
    assert not interpreter.holding()
    await run
    told = [(event.process, event.type, event.f, event.value, event.error) for event in cluster.events]
    assert told[1:] == [
        (0, "ok", "acquire", {"grant": 7, "setup_ms": 5}, None),
        (0, "invoke", "release", {"grant": 7}, None),
        (0, "info", "release", None, "killed"),
    ]


class Forgetful:
    """Never gives its lock back; asks for another one, twice, and then for the first again."""

    def begin(self, seed: Seed, turn: int) -> Agenda | None:
        return (Step("acquire", "abba"[turn], {"lease_ms": 1000, "wait_ms": 0}),) if turn < 4 else None

    def react(self, seed: Seed, agenda: Agenda, event: object) -> Agenda:
        return ()


class Surviving(Process):
    def kill_on_close(self) -> None:
        self.gone = True


async def test_a_process_that_never_gave_a_lock_back_is_not_asked_for_it_under_another_number(tmp_path: Path) -> None:
    calls = iter([Outcome("ok", {"grant": 7}), Outcome("info", error="gave up"), Outcome("fail", error="held")])

    async def answer(_client: FakeClient, _f: str) -> Outcome:
        return next(calls)

    cluster = FakeCluster(tmp_path, answer)

    async def connect(node: str, _thread: int) -> Surviving:
        return Surviving(cluster, node, 0)

    cluster.connect = connect
    await cluster.interpreter(1).run(client(Forgetful(), Seed(0)))
    told = [(event.process, event.type, event.f, event.key, event.error) for event in cluster.events]
    assert told[3:] == [
        (0, "info", "acquire", "b", "gave up"),
        (1, "invoke", "acquire", "b", None),
        (1, "fail", "acquire", "b", "held"),
        (1, "invoke", "acquire", "a", None),
        (1, "fail", "acquire", "a", "not-connected"),
        (1, "invoke", "release", "a", None),
        (1, "info", "release", "a", "killed"),
    ]


class Stubborn(Forgetful):
    """As that one, but tries again where it was not connected."""

    def react(self, seed: Seed, agenda: Agenda, event: object) -> Agenda:
        return (retried(agenda[0], 10**6),) if event.error == "not-connected" else ()


async def test_an_attempt_outlives_what_its_process_held(tmp_path: Path) -> None:
    calls = iter([Outcome("ok", {"grant": 7}), *3 * [Outcome("info", error="gave up")]])

    async def answer(_client: FakeClient, _f: str) -> Outcome:
        return next(calls)

    cluster = FakeCluster(tmp_path, answer)

    async def connect(node: str, _thread: int) -> Surviving:
        return Surviving(cluster, node, 0)

    cluster.connect = connect
    await cluster.interpreter(1).run(client(Stubborn(), Seed(0)))
    assert [(event.key, event.error) for event in cluster.events if event.type != "invoke"] == [
        ("a", None),
        ("b", "gave up"),
        ("b", "gave up"),
        ("a", "not-connected"),
        ("a", "killed"),
        ("a", "gave up"),
    ]
