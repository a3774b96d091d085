"""Unusual runs: what they draw is sound and survives a file, and each kind of it shows a fault that needs it."""

from __future__ import annotations

import asyncio
import random
from dataclasses import replace

import pytest

from cluster.places.simulation_options import SimulationOptions
from cluster.systems.base import Outcome
from fencepost import scenario as scenarios
from fencepost.campaigns.fuzzing.simulated import edge_case_inputs as things
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.fuzzing.simulated.variants import UNUSUAL_FROM, all_seeds, variant
from fencepost.runs import runner
from fencepost.runs.connection_pool import ConnectionPool
from fencepost.scenario.rules.validation import rule_violations
from tests.fencepost.fuzzing.shipped_scenarios import FOLDER, shipped
from workloads.similar_keys import ALIKE


def test_whatever_is_unusual_goes_with_any_scenario_and_survives_a_file(tmp_path):
    file = tmp_path / "unusual.yaml"
    for number, path in enumerate(sorted(FOLDER.glob("*.yaml"))[::4]):
        base = variant(runner.load(path), 3)
        for thing in things._CHANGES:
            plan = thing(base, random.Random(number))
            assert not list(rule_violations(plan)), (path.name, thing.__name__)
        file.write_text(scenarios.dump(plan), encoding="utf-8")
        assert scenarios.load(file) == plan


def test_a_seed_of_an_unusual_variant_stands_for_the_same_one_always():
    base = shipped("mutex-kills")
    some = [variant(base, UNUSUAL_FROM + seed) for seed in range(8)]
    assert some == [variant(base, UNUSUAL_FROM + seed) for seed in range(8)]
    assert len({(one.workload, one.simulation, one.snapshot_every) for one in some}) == 8


def test_a_search_without_end_has_all_seeds_of_both_kinds():
    seeds = all_seeds()
    assert [next(seeds) for _ in range(4)] == [0, UNUSUAL_FROM, 1, UNUSUAL_FROM + 1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "thing"),
    [
        ("keys-without-case", things._names),
        ("lease-in-16-bits", things._left),
        ("client-answers-by-key", things._shared),
    ],
)
def test_what_is_unusual_shows_a_fault_that_needs_it_and_none_of_the_true_node(mutant, thing):
    base = shipped("mutex-kills", nemesis=(), time_limit_ns=6 * 10**9)
    plan = thing(base, random.Random(3))
    assert simulate(replace(base, mutant=mutant)).violated == ()
    found = simulate(replace(plan, mutant=mutant))
    assert found.violated or found.failure  # a client that is wrong enough fails by itself
    assert simulate(plan).violated == ()


@pytest.mark.slow
def test_late_copies_small_chunks_and_short_elections_are_simulated():
    plan = shipped("mutex-kills", time_limit_ns=8 * 10**9, nemesis=())
    odd = SimulationOptions(late=0.2, election_ms=100, chunk_bytes=20, append_entries=1)
    usual, other = simulate(plan), simulate(replace(plan, simulation=odd, snapshot_every=5))
    assert (usual.violated, other.violated) == ((), ())
    assert usual.events != other.events


def test_batches_leave_short_elections_their_time():
    base = shipped("mutex-kills", time_limit_ns=2 * 10**9, nemesis=())
    plan = things._with_simulation(things._with_simulation(base, batch_ms=50), election_ms=100)
    assert plan == things._with_simulation(things._with_simulation(base, election_ms=100), batch_ms=50)
    assert simulate(plan).failure is None


class Line:
    """A connection that remembers what was asked on it."""

    def __init__(self):
        self.connected, self.tag, self.asked = True, "", []

    async def acquire(self, key, lease_ms, wait_ms):
        self.asked.append((self.tag, key))
        await asyncio.sleep(0)
        return Outcome("ok", {"token": 1})

    async def close(self):
        self.connected = False


def test_clients_of_one_node_share_a_connection_until_the_last_one_leaves():
    opened = []

    async def open(*_):
        opened.append(Line())
        return opened[-1]

    async def story():
        sharing = ConnectionPool(open, nodes=2, shared=2)
        first, second, third = [await sharing.connect("n1", thread) for thread in (0, 2, 4)]
        assert len(opened) == 2  # the third would be one too many
        first.tag, second.tag = "a", "b"
        await asyncio.gather(first.acquire("x", 1, 0), second.acquire("y", 1, 0), third.acquire("z", 1, 0))
        assert opened[0].asked == [("a", "x"), ("b", "y")]
        await first.close()
        assert second.connected
        await second.close()
        assert not second.connected
        again = await sharing.connect("n1", 0)
        assert again.connected

    asyncio.run(story())


def test_who_hangs_up_in_the_middle_of_a_call_ends_the_connection_for_all():
    line = Line()

    async def open(*_):
        return line

    async def story():
        sharing = ConnectionPool(open, nodes=1, shared=2)
        first, second = [await sharing.connect("n1", thread) for thread in (0, 1)]
        call = asyncio.create_task(first.acquire("x", 1, 0))
        await asyncio.sleep(0)
        await first.close()
        assert not second.connected
        await call

    asyncio.run(story())


def test_names_that_are_nearly_the_same_are_all_different():
    spec = replace(shipped("mutex-kills").workload, names=ALIKE, keys=60)
    names = spec.key_names()
    assert len(set(names)) == 60
    assert names[0][:64] == names[1][:64]
    assert names[2].casefold() == names[3].casefold()
    assert all(len(name.encode()) <= 512 for name in names)
