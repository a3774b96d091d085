"""The workload `steady` keeps its rate through errors, and exposes a lost lock even without tokens."""

from collections import Counter
from dataclasses import replace

import pytest

import checker
from cluster.systems.base import Outcome
from tests.workloads.simulate import simulate
from tests.workloads.virtual import MS, LockService, S, invokes, well_formed
from workloads import kinds
from workloads.behaviours import steady
from workloads.spec import WorkloadSpec

SPEC = WorkloadSpec("steady", clients=9, keys=2, rate=300, lease_ms=60_000, hold_ms=(30_000, 40_000))


def history_of(service, spec=SPEC, seconds=10):
    history = simulate(kinds.build(spec, 1, seconds * S).main, service, threads=spec.clients, nodes=("n1", "n2", "n3"))
    well_formed(history)
    return history


def grants(history, start_s=0, end_s=100):
    return [one for one in history if (one.f, one.type) == ("acquire", "ok") and start_s <= one.time / S < end_s]


def test_lost_grants_choke_neither_the_fresh_keys_nor_the_contended_ones():
    history = history_of(LockService(0, info_share=0.05))
    assert len(grants(history, 7, 10)) > 0.8 * len(grants(history, 0, 3))
    nodes = Counter(key for key, _ in {(one.key, one.node) for one in grants(history, 7, 10)})
    assert max(nodes.values()) == 3


NODES = "n1", "n2", "n3"


class Walked(steady.Steady):
    """Has an epoch every two seconds. `orders` is called with itself and the time (ns) before each poll."""

    def __init__(self, spec=SPEC, orders=lambda *_: None):
        super().__init__(replace(spec, rate=30), 1, 30 * S)
        self.follow_walk(trusts_leases=True)
        self.orders, self.next_ns, self.threads = orders, 2 * S, spec.clients

    def op(self, ctx):
        self.orders(self, ctx.time)
        if ctx.time >= self.next_ns and not self.is_reading:
            self.next_ns = ctx.time + 2 * S
            self.burst(30)
            self.read_back(NODES)
        return super().op(ctx)

    def history(self, respond):
        return simulate(self, respond, threads=self.threads, nodes=NODES)


@pytest.mark.parametrize("loses_releases", [False, True])
def test_a_released_key_that_stays_taken_is_suspect(loses_releases):
    service, load = LockService(0), Walked()
    load.history(
        lambda call, now: (MS, Outcome("ok")) if loses_releases and call.op.f == "release" else service(call, now)
    )
    assert load.has_suspect == loses_releases


@pytest.mark.parametrize(("outcome", "crashes", "suspect"), [("fail", 0, True), ("fail", 1, False), ("info", 0, False)])
def test_a_key_whose_acquire_certainly_failed_must_be_free_unless_its_node_crashed(outcome, crashes, suspect):
    service, load = LockService(0), Walked(orders=lambda load, _: load.ledger.note_crash(NODES * crashes))

    def respond(call, now):
        answer = service(call, now)
        is_write = call.op.f == "acquire" and call.op.thread >= SPEC.clients // 3
        return (S, Outcome(outcome, error="timeout")) if is_write and S < now < 2 * S else answer

    load.history(respond)
    assert load.has_suspect == suspect


def test_a_grant_that_is_lost_only_on_a_key_with_a_past_gets_a_second_holder():
    service, writers = LockService(0), range(SPEC.clients // 3, SPEC.clients)
    uses = Counter()

    def respond(call, now):
        latency, outcome = service(call, now)
        if (call.op.f, outcome.type) == ("acquire", "ok") and call.op.thread in writers:
            uses[call.op.key] += 1
            if uses[call.op.key] == 2:
                del service._held[call.op.key]
        return (latency, outcome) if call.op.f == "acquire" else (latency, Outcome("ok"))

    assert checker.check(checker.History.of(Walked().history(respond)), ["mutual-exclusion"]).violated


def test_each_probe_makes_every_kind_of_call():
    service, answers = LockService(0), {"renew": (MS, Outcome("ok")), "lost": (MS, Outcome("info", error="timeout"))}
    load = Walked(replace(SPEC, asks=("renew", "lost")))
    load.next_ns = 100 * S
    load.set_rate(3)
    history = load.history(lambda call, now: answers.get(call.op.f) or service(call, now))
    assert {one.f for one in invokes(history) if 10 * S < one.time < 15 * S} == {"acquire", "renew", "lost", "release"}


def test_holders_at_a_node_that_is_away_only_renew_and_check():
    spec = replace(SPEC, asks=("renew", "lost"), lease_ms=3000)
    service, answers = LockService(0), {"renew": (MS, Outcome("ok")), "lost": (MS, Outcome("fail", error="held"))}
    load = Walked(spec, lambda load, now: now > S and load.avoid(["n1"]))
    load.read_back = lambda _: None
    history = load.history(lambda call, now: answers.get(call.op.f) or service(call, now))
    later = [one for one in invokes(history) if one.process == 6 and 5 * S < one.time < 20 * S]
    assert {"renew", "lost"} <= {one.f for one in later}
    assert not [one for one in grants(history, 5, 20) if one.process == 6]


@pytest.mark.parametrize("call", ["lost", "renew"])
def test_a_holder_at_a_node_that_is_away_asks_again_once_its_lock_has_been_taken_over(call):
    service, spec = LockService(0), replace(SPEC, asks=(call,), lease_ms=3000)
    load = Walked(spec, lambda load, now: S < now < 2 * S and load.avoid(["n1"]))
    load.next_ns, read_back = 6 * S, load.read_back
    load.read_back = lambda _: read_back(NODES[1:])

    def respond(asked, now):
        if asked.op.f == "lost":
            return MS, Outcome("fail", error="held")
        if asked.op.f == "renew" or (asked.node == "n1" and now > S):
            return 100 * MS, Outcome("info", error="timeout")
        return service(asked, now)

    history = load.history(respond)
    old = {one.key for one in grants(history, 0, 1) if one.node == "n1"}
    taken_s = {one.key: one.time / S for one in grants(history, 6, 9) if one.key in old}
    asked = [one for one in invokes(history) if one.f == call and one.node == "n1" and one.key in taken_s]
    assert any(0 <= one.time / S - taken_s[one.key] < 1.5 for one in asked)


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


class Failover(LockService):
    """Is silent from 4 s to 5 s. Its calls then fail, or hang. `granted` has the time and key of each fresh grant."""

    def __init__(self, *, hangs):
        super().__init__(0)
        self.hangs, self.granted = hangs, []

    def __call__(self, call, now):
        if 4 * S <= now < 5 * S:
            return (5 * S - now if self.hangs else MS), Outcome("fail", error="no-leader")
        latency, outcome = super().__call__(call, now)
        if (call.op.f, outcome.type) == ("acquire", "ok") and call.op.thread >= SPEC.clients // 3:
            self.granted.append((now, call.op.key))
        return latency, outcome


@pytest.mark.parametrize("hangs", [False, True])
@pytest.mark.parametrize("side", ["before", "after"])
def test_the_loss_of_the_one_grant_next_to_a_silence_shows_without_any_signal(side, hangs):
    service = Failover(hangs=hangs)

    def respond(call, now):
        if now >= 8 * S and service.granted[0][0] < 4 * S:
            before = [key for at, key in service.granted if at < 4 * S]
            del service._held[before[-1] if side == "before" else service.granted[len(before)][1]]
            service.granted = [(now, None)]
        return service(call, now)

    assert checker.check(checker.History.of(history_of(respond)), ["mutual-exclusion"]).violated


def test_a_loss_shows_although_a_refused_challenge_would_take_the_key_on_the_damaged_replica():
    """The replica misses the grants of 300 ms after one failover, and leads only between two later ones."""
    sound, damaged = LockService(0), LockService(0)

    def respond(call, now):
        if now > S and now % (2 * S) < 500 * MS:
            return 500 * MS - now % (2 * S), Outcome("fail", error="no-leader")
        answer, (latency, outcome) = sound(call, now), damaged(call, now)
        damaged._tokens = sound._tokens = max(damaged._tokens, sound._tokens)
        if 2 * S < now < 2800 * MS and (call.op.f, outcome.type) == ("acquire", "ok") and call.op.thread >= 8:
            del damaged._held[call.op.key]
        return (latency, outcome) if 6 * S < now < 8 * S else answer

    history = history_of(respond, replace(SPEC, clients=24, rate=600))
    assert checker.check(checker.History.of(history), ["mutual-exclusion"]).violated


def test_a_node_is_asked_for_its_last_grants_as_soon_as_it_answers_again_however_low_the_rate():
    service = Failover(hangs=True)
    history = history_of(service, replace(SPEC, rate=60))
    last = [key for at, key in service.granted if at < 4 * S][-1]
    assert any((one.key, one.error) == (last, "held") and one.time < 6 * S for one in history)


def test_a_client_tries_no_key_twice_in_one_outage():
    history = history_of(Failover(hangs=False), replace(SPEC, keys=1))
    failures = Counter((one.process, one.key) for one in history if (one.f, one.error) == ("acquire", "no-leader"))
    assert set(failures.values()) == {1}


def test_many_silences_never_make_a_writer_hold_more_locks_than_a_small_pool_has_connections():
    service = LockService(0)
    history = history_of(
        lambda call, now: (MS, Outcome("fail", error="no-leader")) if now % S < 400 * MS else service(call, now)
    )
    held, most = {}, 0
    for one in history:
        if (one.f, one.type) == ("acquire", "ok"):
            held[one.key] = one.process
            most = max(most, *Counter(held.values()).values())
        elif one.f == "release":
            held.pop(one.key, None)
    assert steady.KEPT_MAX < most <= steady.KEPT_MAX + 2


@pytest.mark.parametrize("checks_token", [False, True])
def test_a_late_release_that_frees_the_next_holders_lock_gets_a_third_holder(checks_token):
    service = LockService(0)

    def respond(call, now):
        answer = service(call, now)
        if call.op.f == "release" and not checks_token:
            service._held.pop(call.op.key, None)
        return answer

    history = history_of(respond, replace(SPEC, clients=18, lease_ms=3000, rate=60), seconds=60)
    assert bool(checker.check(checker.History.of(history), ["mutual-exclusion"]).violated) != checks_token


def test_renewals_meet_the_end_of_their_leases_from_both_sides():
    service = LockService(0)

    def respond(call, now):
        return 20 * MS, Outcome("ok") if call.op.f == "renew" else service(call, now)[1]

    history = history_of(respond, replace(SPEC, clients=18, lease_ms=3000, rate=60, asks=("renew",)), seconds=120)
    ends = {(one.process, one.key): one.time + 3 * S for one in grants(history, 0, 120)}
    first = {(one.process, one.key): one.time for one in reversed(invokes(history)) if one.f == "renew"}
    assert {at < ends[hold] for hold, at in first.items() if abs(at - ends[hold]) < 40 * MS} == {False, True}


def slow_history(order, respond=None, spec=SPEC):
    """Return the calls from 5 s on, when the rate drops to next to nothing and `order` is given."""

    class Slow(Walked):
        def op(self, ctx):
            if ctx.time >= 5 * S and self.next_ns:
                self.next_ns = 0
                self.set_rate(0.001)
                order(self)
            return steady.Steady.op(self, ctx)

    return [one for one in invokes(Slow(spec).history(respond or LockService(0))) if 5 * S <= one.time < 15 * S]


def test_a_hurried_node_is_asked_at_once_and_only_until_it_grants():
    (call,) = (one for one in slow_history(lambda load: load.hurry(["n2"])) if one.f == "acquire")
    assert (call.node, call.time < 5.2 * S) == ("n2", True)


def test_a_hurried_node_that_fails_is_asked_again_but_ever_more_rarely():
    service = LockService(0)

    def respond(call, now):
        return (MS, Outcome("fail", error="no leader")) if now >= 5 * S else service(call, now)

    times = [one.time / S for one in slow_history(lambda load: load.hurry(["n2"]), respond) if one.f == "acquire"]
    assert sum(time < 7 for time in times) > 2 * sum(time > 13 for time in times) > 0


def test_each_client_of_a_rushed_node_writes_at_once():
    calls = [one for one in slow_history(lambda load: load.rush("n1")) if one.f == "acquire"]
    assert [(one.node, one.time < 5.2 * S) for one in calls] == [("n1", True)] * 3


def test_a_hushed_node_gets_no_write():
    def order(load):
        load.set_rate(100)
        load.hush(["n1"])

    assert {one.node for one in slow_history(order) if one.f in ("acquire", "release")} == {"n2", "n3"}


def asking_history(order):
    service, answers = LockService(0), {"renew": (MS, Outcome("ok")), "lost": (MS, Outcome("fail", error="held"))}
    spec = replace(SPEC, asks=("renew", "lost"), lease_ms=40_000)
    return slow_history(order, lambda call, now: answers.get(call.op.f) or service(call, now), spec)


def test_a_hushed_node_gets_no_renewal():
    assert {one.node for one in asking_history(lambda load: load.hush(["n1"])) if one.f == "renew"} == {"n2", "n3"}


def test_the_holders_at_a_node_check_their_locks_on_order():
    checks = [one for one in asking_history(lambda load: load.recheck(["n2"])) if one.f == "lost"]
    assert {(one.node, one.time < 5.2 * S) for one in checks} == {("n2", True)}
