"""The workload `steady` keeps its rate through errors, and exposes a lost lock even without tokens."""

from collections import Counter
from dataclasses import replace

import pytest

import checker
from checker.history import NEMESIS, Event
from cluster.systems.base import Outcome
from tests.workloads.simulate import simulate
from tests.workloads.virtual import MS, LockService, S, invokes, well_formed
from workloads import kinds
from workloads.behaviours import steady
from workloads.spec import WorkloadSpec

SPEC = WorkloadSpec("steady", clients=9, keys=2, rate=300, lease_ms=60_000, hold_ms=(30_000, 40_000))


def history_of(service, spec=SPEC):
    history = simulate(kinds.build(spec, 1, 10 * S).main, service, threads=spec.clients, nodes=("n1", "n2", "n3"))
    well_formed(history)
    return history


def grants(history, start_s=0, end_s=100):
    return [one for one in history if (one.f, one.type) == ("acquire", "ok") and start_s <= one.time / S < end_s]


def test_lost_grants_choke_neither_the_fresh_keys_nor_the_contended_ones():
    history = history_of(LockService(0, info_share=0.05))
    assert len(grants(history, 7, 10)) > 0.8 * len(grants(history, 0, 3))
    nodes = Counter(key for key, _ in {(one.key, one.node) for one in grants(history, 7, 10)})
    assert max(nodes.values()) == 3


@pytest.mark.parametrize("rate", [30, 2000])
def test_a_lull_caps_the_rate_and_the_full_rate_returns_at_once(rate):
    signals = [(2 * S, steady.LULL), (6 * S, steady.SURGE)]

    class Signalled(steady.Steady):
        def op(self, ctx):
            if signals and ctx.time >= signals[0][0]:
                self.update(ctx, Event(0, 0, NEMESIS, "info", "signal", value={"name": signals.pop(0)[1]}))
            return super().op(ctx)

    history = simulate(Signalled(replace(SPEC, rate=rate), 1, 8 * S), LockService(0), threads=SPEC.clients)

    def per_second(start_s, end_s):
        return sum(start_s <= one.time / S < end_s for one in invokes(history)) / (end_s - start_s)

    assert per_second(2.5, 6) == pytest.approx(min(rate, steady.LULL_RATE), rel=0.4)
    assert per_second(6.1, 7) == pytest.approx(per_second(1, 2), rel=0.4)


def test_the_clients_of_a_dead_node_keep_calling_without_spinning():
    service = LockService(0)
    history = history_of(
        lambda call, now: (MS, Outcome("info", error="refused")) if call.node == "n1" else service(call, now),
        replace(SPEC, rate=1000),
    )
    assert 50 < sum(one.node == "n1" for one in invokes(history)) < 110


def test_kept_locks_are_renewed_challenged_through_every_node_and_released():
    history = history_of(LockService(0), replace(SPEC, asks=("renew",), lease_ms=15_000))
    kept = {one.key for one in invokes(history, "renew")}
    assert kept
    for key in kept:
        assert {one.node for one in history if one.key == key and one.error == "held"} == {"n1", "n2", "n3"}
    assert len(invokes(history, "release")) == len(grants(history))


def test_locks_that_are_lost_at_the_last_moment_get_a_second_holder():
    def violated(*, forgets):
        service = LockService(0)

        def respond(call, now):
            if forgets and now >= 10 * S:
                service._held.clear()
            return service(call, now)

        return checker.check(checker.History.of(history_of(respond)), ["mutual-exclusion"]).violated

    assert violated(forgets=True)
    assert not violated(forgets=False)
