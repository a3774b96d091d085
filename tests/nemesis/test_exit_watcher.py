from __future__ import annotations

from types import SimpleNamespace

import pytest

from cluster.places.base import Exit
from nemesis.exit_watcher import RESTARTS_MAX, ExitWatcher
from tests.nemesis.dead_place import Dead


class WithPolicy(Dead):
    async def exit_of(self, node):
        return Exit(clean=True, restarts=True)


async def exits(place, *kinds, looks=RESTARTS_MAX + 3):
    seen = []
    active = [SimpleNamespace(fault=SimpleNamespace(kind=kind, targets=("n1",))) for kind in kinds]
    watcher = ExitWatcher(place, place.nodes, lambda *_, value: seen.append(value), lambda: active)
    with watcher.suspended():
        await watcher.look()
    assert not seen
    for _ in range(looks):
        await watcher.look()
    return seen


async def test_a_dead_node_is_reported_once_unless_a_fault_holds_it_down():
    assert [len(await exits(Dead(), kind)) for kind in ("partition", "kill", "power-cut")] == [1, 0, 0]


@pytest.mark.parametrize(("loss", "reported"), [(None, 1), ("the engine was stopped", 0)])
async def test_a_node_that_ends_with_its_place_did_not_exit_by_itself(loss, reported, monkeypatch):
    class Checked(Dead):
        async def lost(self):
            return loss

    monkeypatch.setattr("nemesis.exit_watcher.POLL_S", 0)
    assert len(await exits(Checked())) == reported


async def test_a_restart_policy_is_applied_a_few_times():
    place = WithPolicy()
    assert [one["restarted"] for one in await exits(place)] == [True] * RESTARTS_MAX + [False]
    assert place.starts == RESTARTS_MAX


async def test_the_engine_is_asked_only_about_a_node_without_a_visible_process():
    class Visible(Dead):
        pid = 1

        async def process_id(self, node):
            return self.pid

    place = Visible()
    assert not await exits(place)
    place.pid = None
    assert len(await exits(place)) == 1


async def test_a_node_that_gives_up_on_its_disk_is_started_once_when_the_disk_works_again():
    place, seen = Dead(), []
    stall = SimpleNamespace(id="f1", kind="disk-stall", targets=("n1",))
    active = [SimpleNamespace(fault=stall)]
    watcher = ExitWatcher(
        place, place.nodes, lambda *_, value: seen.append(value), lambda: active, healed=lambda _: [stall]
    )
    await watcher.look()
    await watcher.look()
    assert place.starts == 0
    active.clear()
    for _ in range(3):
        await watcher.look()
    assert (place.starts, [one.get("restarted") for one in seen]) == (1, [True, None])
