"""A timed fault is not healed as soon as it takes effect, however long that took."""

import asyncio
import contextlib
from dataclasses import replace
from unittest import mock

import pytest

from cluster.places.sim.loop import VirtualLoop
from nemesis.injector import Fault
from nemesis.nemesis import Nemesis
from nemesis.schedule import plan
from tests.nemesis.arena import MS, fault

LIMIT_MS = 10_000


class SlowInjector:
    def __init__(self, kind, takes_ms):
        self.kind, self.takes_ms = kind, takes_ms

    async def prepare(self, planned):
        return Fault(planned.id, self.kind, ("n1",), {}, planned.spec, self.kind)

    async def apply(self, _):
        await asyncio.sleep(self.takes_ms / 1000)

    async def undo(self, _): ...

    async def confirm(self, _): ...


def times_of(specs, takes_ms, simulated=False, ends_s=None):
    loop, times_ms = VirtualLoop(), {}

    def record(_process, _type, kind, *, value):
        times_ms[kind, value["action"]] = round(loop.now / MS)

    nemesis = Nemesis(
        mock.MagicMock(nodes=("n1",)),
        plan(specs, 1, LIMIT_MS * MS),
        record=record,
        ledger=mock.Mock(),
        clock=lambda: loop.now,
        time_limit_ns=LIMIT_MS * MS,
        injectors=[SlowInjector("clock", takes_ms), SlowInjector("pause", 0)],
        simulated=simulated,
    )
    with contextlib.suppress(TimeoutError):
        loop.run_until_complete(asyncio.wait_for(nemesis.run(), ends_s))
    nemesis.skip_remaining()
    return times_ms


@pytest.mark.parametrize(
    ("takes_ms", "simulated", "ends_ms"),
    [
        (100, False, [2000, 1500]),
        (1990, False, [2990, 2490]),
        (5000, False, [6000, 5500]),
        (9800, False, [LIMIT_MS, LIMIT_MS]),
        (1990, True, [2000, 1990]),
    ],
)
def test_a_slow_fault_and_the_one_that_waits_for_it_keep_half_their_time(takes_ms, simulated, ends_ms):
    specs = fault("clock", ("n1",), lasts=2000), fault("pause", ("n1",), at=500, lasts=1000)
    times_ms = times_of(specs, takes_ms, simulated)
    assert [times_ms[spec.fault, "heal"] for spec in specs] == ends_ms


@pytest.mark.parametrize(("takes_ms", "begins_ms"), [(100, 2600), (1990, 2990), (5000, 6000)])
def test_a_slow_fault_does_not_overlap_one_that_was_planned_after_it(takes_ms, begins_ms):
    times_ms = times_of([fault("clock", ("n1",), lasts=2000), fault("pause", ("n1",), at=2600, lasts=1000)], takes_ms)
    actions = list(times_ms)
    assert actions.index(("clock", "healed")) < actions.index(("pause", "inject"))
    assert times_ms["pause", "inject"] == begins_ms


@pytest.mark.parametrize("every_ns", [None, 9000 * MS])
@pytest.mark.parametrize(("takes_ms", "skipped"), [(100, []), (5000, ["pause"])])
def test_a_fault_that_a_slow_one_delays_beyond_the_workload_is_skipped(takes_ms, skipped, every_ns):
    later = replace(fault("pause", ("n1",), at=2600, lasts=1000), every_ns=every_ns)
    times_ms = times_of([fault("clock", ("n1",), lasts=2000), later], takes_ms, ends_s=4)
    assert [kind for kind, action in times_ms if action == "skipped"] == skipped
