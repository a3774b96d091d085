"""The states in which a cluster fault finds a lock, and the steps that expose a mistake in each."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from checker.bounds import CALL_S, LATE_S
from fencepost.campaigns.locktest.cases.node_cases import FRESH_GRANTS, asks_about_grants
from fencepost.campaigns.locktest.clusters import faults
from fencepost.campaigns.locktest.clusters.rounds import MARGIN_S, ClusterScript, Key, LockState, Placement
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.step_signals import STARTED

#: The ids of the steps of a held lock in which another client asks for it during the fault, and after it.
ASK_DURING, ASK_AFTER = "during", "after"
#: The time that a waiter gets to join the queue, and that a request gets to arrive before its rival's.
QUEUE_S = 0.4
#: With this many keys, each of three shards has one in 24 runs of 25.
SHARDED_COPIES = 8
#: How often clients of all nodes ask at the same moment, and how long the winner holds the lock.
RACES, RACE_HOLD_S = 30, 0.05
#: Half of a slow node's round trip. A call that reaches it this long before a deadline is replicated only afterwards.
LAST_MOMENT_S = faults.DELAY_MS / 1000


def _held(key: Key) -> None:
    round = key.round
    own = key.set_up()
    rival = key.compete("rival", key.rival)
    if key.subject.blocks:  # the rival's acquire blocks until the lock is released
        key.release(own, round.healed, at_s=1)
        key.release(rival, ())
        return
    witness = round.lane_after_failover(key.witness)
    key.await_in_fault(key.ask_in_fault(ASK_DURING, witness), witness)
    key.release(rival, ())
    asked = (key.ask(ASK_AFTER, key.rival, round.healed),)
    key.question(own, asked)
    key.release(own, asked)


def _kept(do: str, key: Key) -> None:
    own = key.set_up()
    calls = key.keep(do, own)
    key.release(key.compete("rival", key.rival), (calls,))
    key.release(own, key.round.healed)


def _granted(key: Key) -> None:
    own = key.acquire("own", key.holder, key.round.struck)
    _end(key, own, key.compete("rival", key.rival, at_s=QUEUE_S))


def _released(key: Key) -> None:
    released = key.release(key.set_up(), key.round.struck)
    _end(key, key.compete("rival", key.rival), after=(released,))


def _waited_for(key: Key) -> None:
    round = key.round
    lease_s = key.subject.lease_s
    own = key.set_up()
    waiter = key.acquire("waiter", key.rival, (own,), wait_s=lease_s + 2)
    round.prepared.append(waiter + STARTED)
    key.release(own, round.struck, at_s=QUEUE_S)
    witness = key.compete("witness", key.witness, at_s=2 * QUEUE_S)
    for grant in (waiter, witness):
        key.release(grant, round.healed)


def _queued(key: Key) -> None:
    round = key.round
    own = key.set_up()
    # A fault explains a wait for one recovery. Only a waiter that misses the release uses all of this time.
    wait_s = _past_recovery_s(round.script) + key.recovery_s + LATE_S
    waiter = key.wait("waiter", key.rival, (own,), wait_s)
    round.prepared.append(key.turns("joined", key.witness, (waiter + STARTED,), at_s=QUEUE_S))
    key.release(own, (*round.healed, round.recovered))
    key.release(waiter, ())


def _ousted(do: str, key: Key) -> None:
    round = key.round
    kept_alive = key.subject.kept_alive
    own = key.set_up()
    # A holder that can reach another node keeps its lock alive, so the fault does not wait for that one to end.
    until = (round.settled if kept_alive else round.over,)
    lane = round.lane_after_failover(key.rival)
    rival = key.acquire("rival", lane, round.replaced, retry_s=round.script.fault_s, until=until)
    question = key.use("question", do, own, (rival,))
    if do == "renew" and not kept_alive:  # some libraries acquire a free lock when asked to renew it
        key.keep("renew", rival, until=question)
    # A paused node answers when it resumes. Otherwise the fault lasts until the answer, or beyond common timeouts.
    patience_s = QUEUE_S if round.fault.silences else CALL_S
    round.awaited.append(key.turns("overdue", key.witness, (rival,), at_s=patience_s, until=(question,)) + STARTED)
    key.release(rival, (question,))
    if kept_alive:
        key.release(own, round.healed)


def _taken_over(key: Key) -> None:
    round = key.round
    do = "lost" if key.subject.kept_alive else "renew"
    own = key.set_up()
    key.keep(do, own, until=round.recovered)
    rival = key.compete("rival", key.rival)
    key.keep(do, rival, until=round.recovered, suffix="-rival")
    witness = key.turns("witness", key.witness, (round.over,), retry_s=key.recovery_s, until=(round.recovered,))
    for grant in (own, rival):
        key.release(grant, (witness,))


def _fresh(key: Key) -> None:
    done: Sequence[str] = key.round.struck
    for number, lane in enumerate((key.holder, key.rival, key.witness) * FRESH_GRANTS, 1):
        own = key.acquire(f"own{number}", lane, done, retry_s=key.recovery_s)
        key.question(own, (), str(number))
        done = (key.release(own, ()),)
    key.round.awaited += done


def _expiring(key: Key) -> None:
    key.set_up()
    rival = key.compete("rival", key.rival, at_s=key.phase_s)
    key.await_in_fault(rival, key.rival)
    key.release(rival, (key.ask("witness", key.witness, (rival,)),))


def _released_late(key: Key) -> None:
    own = key.set_up()
    rival = key.compete("rival", key.rival, at_s=key.phase_s)
    key.release(rival, (key.ask("witness", key.witness, (key.release(own, (rival,)),)),))


def _contended(key: Key) -> None:
    round = key.round
    script = key.round.script
    # Some libraries raise if the lease has ended, however often the release is retried.
    retry_s = script.expiry_s if key.subject.promises.lease == "ends" else script.fault_s + script.recovery_s
    for name, lane in (("holder", key.holder), ("rival", key.rival), ("witness", key.witness)):
        key.turns(name, lane, round.warm, 1000, hold_s=0.15, retry_s=retry_s, until=(round.over,))


def _raced(key: Key) -> None:
    round = key.round
    answered: Sequence[str] = round.struck
    for number in range(1, RACES + 1):
        lanes = enumerate((key.holder, key.rival, key.witness), 1)
        answered = [key.turns(f"race{number}-{place}", lane, answered, hold_s=RACE_HOLD_S) for place, lane in lanes]
    round.awaited += answered


def _gone(key: Key) -> None:
    round = key.round
    lease_s = key.subject.lease_s
    own = key.set_up()
    lane = round.lane(1, process=True)
    waiter = key.acquire("waiter", lane, (own,), wait_s=2 * lease_s)
    round.prepared.append(key.turns("queued", key.witness, (waiter + STARTED,), at_s=QUEUE_S))
    key.release(own, (key.kill(lane),), at_s=QUEUE_S)  # a node that forwards the wait must have noticed
    key.release(waiter, round.healed)  # in case it was granted before the kill, which may be skipped


def _healed(key: Key) -> None:
    round = key.round
    own = key.acquire("own", key.holder, (*round.healed, round.recovered), retry_s=key.recovery_s)
    rival = key.ask("rival", key.rival, (own,))
    key.release(own, (key.ask("witness", key.witness, (rival,)),))


def _latest(key: Key) -> None:
    own = key.set_up(key.round.prepared)
    key.release(own, (key.ask(ASK_AFTER, key.rival, key.round.healed),))


def _lengthened(key: Key) -> None:
    round = key.round
    own = key.set_up_by_renewal()
    # A node that restores the lock with its first lease may begin that again.
    first_lease_s = round.script.expiry_s + MARGIN_S
    key.release(own, (key.ask(ASK_AFTER, key.rival, (round.recovered,), at_s=first_lease_s),))


def _renewed_last(key: Key) -> None:
    round = key.round
    own = key.set_up(round.prepared)
    renewed = key.use("renew", "renew", own, (own,), at_s=max(0, key.subject.lease_s - LAST_MOMENT_S))
    rival = key.ask("rival", key.rival, (renewed,))
    key.await_in_fault(renewed, key.holder)
    key.release(own, (rival,))


def _missed(key: Key) -> None:
    round = key.round
    lane = round.lane_after_failover(key.holder)
    own = key.acquire("own", lane, round.replaced, retry_s=round.script.fault_s, until=(round.over,))
    key.await_in_fault(own, lane)
    key.release(own, (key.ask(ASK_AFTER, key.rival, (*round.healed, own)),))


def _end(key: Key, *grants: str, after: Sequence[str] = ()) -> None:
    """Add the steps in which a third client asks for the lock after the fault, and its holder then releases it."""
    witness = key.ask("witness", key.witness, (*key.round.healed, *grants, *after))
    for grant in grants:
        key.release(grant, (witness,))


def _can_refuse(subject: LockUnderTest) -> bool:
    return not subject.blocks


def _expires(subject: LockUnderTest) -> bool:
    return _can_refuse(subject) and subject.promises.lease == "ends"


def _can_check(subject: LockUnderTest) -> bool:
    return _can_refuse(subject) and subject.promises.lease != "never" and subject.can("held")


def _can_lose(call: str, subject: LockUnderTest) -> bool:
    losable = _can_refuse(subject) and subject.promises.lease != "never"
    return losable and asks_about_grants(subject) and subject.can(call)


def _can_keep(subject: LockUnderTest) -> bool:
    """Return whether a holder can keep its lock beyond a lease, and hears from its node meanwhile."""
    return _can_lose("held" if subject.kept_alive else "renew", subject)


def _can_queue(subject: LockUnderTest) -> bool:
    """Return whether a waiter needs a key of its own. If acquires can only block, the rival of a held lock is one."""
    return _can_refuse(subject) and subject.promises.permits == 1


def _past_failover_s(script: ClusterScript) -> float:
    """Return a lease that just outlasts a failover. The run must wait for a lost grant's lease to end."""
    return script.timing.failover_s


def _past_recovery_s(script: ClusterScript) -> float:
    """Return a lease that outlasts the failover, the rest of the fault and a restart."""
    return script.timing.failover_s + script.expiry_s + 2 + script.timing.restart_s


HELD = LockState("held", "a lock is held", _held, lease_s=_past_recovery_s, outlasts=True)
GRANTED = LockState("granted", "a lock is being granted", _granted, _can_refuse, lease_s=_past_failover_s)
RENEWED = LockState(
    "renewed", "a lock is renewed", partial(_kept, "renew"), lambda lock: _expires(lock) and lock.can("renew")
)
EXPIRING = LockState("expiring", "a lock expires", _expiring, _expires)
LATE = LockState("late", "a lock is released after its lease", _released_late, _expires)
RELEASED = LockState("released", "a lock is being released", _released, _can_refuse, lease_s=_past_failover_s)
WAITED_FOR = LockState("waited", "a client waits for a lock", _waited_for, _can_refuse)
GONE = LockState(
    "gone",
    "a lock is granted to a waiter that was killed",
    _gone,
    lambda lock: _can_refuse(lock) and lock.promises.lease != "never",
    symmetric=True,
)
CONTENDED = LockState("contended", "clients contend for a lock", _contended, symmetric=True)
#: Only the case without a fault has it. If that case missed a race between nodes, the next fault would be blamed.
RACED = LockState("raced", "clients ask for a free lock at the same moment", _raced, _can_refuse, symmetric=True)
#: Only the long partition has it. Nodes that have given up on one another may stay apart after healing.
HEALED = LockState("healed", "a lock is acquired after the fault", _healed, _can_refuse, symmetric=True)
#: The last key when all nodes lose power, or a store crashes. A snapshot may have synced the earlier grants by chance.
LATEST = LockState("latest", "a lock has just been granted", _latest, _can_refuse, True, _past_recovery_s)
#: Only the case that keeps locks alive has it. A call may extend a lease, or take the place of a heartbeat.
CHECKED = LockState("checked", "a holder keeps asking whether it holds a lock", partial(_kept, "lost"), _can_check)
#: Only quiet rounds have it. The target learns of its grant when it returns.
MISSED = LockState(
    "missed", "a lock is granted while a node is away", _missed, _can_refuse, lease_s=_past_recovery_s, outlasts=True
)
#: The faults that cut a node off or pause it have these. Each call has its own key, since the other may block.
OUSTED_CHECK = LockState(
    "ousted-check",
    "a cut-off holder checks a lock that a rival has",
    partial(_ousted, "lost"),
    partial(_can_lose, "held"),
)
OUSTED_RENEW = LockState(
    "ousted-renew",
    "a cut-off holder renews a lock that a rival has",
    partial(_ousted, "renew"),
    partial(_can_lose, "renew"),
)
#: Only the loss of the store has it. Both holders keep asking about their grants until the target has returned.
TAKEN_OVER = LockState("taken-over", "a holder keeps its lock through a replaced node", _taken_over, _can_keep)
#: The kill of one node and the restart of all have it. The waiter must restore its watch or its place in the queue.
QUEUED = LockState("queued", "a client waits until after the fault", _queued, _can_queue, lease_s=_past_recovery_s)
#: Only the restart of all nodes has it. Many services keep renewals in memory, but must store one for a longer lease.
LENGTHENED = LockState(
    "lengthened",
    "a lock was renewed for a longer lease",
    _lengthened,
    lambda lock: _expires(lock) and lock.adapter.renews_for_any_lease,
    lease_s=_past_recovery_s,
)
#: Only the slow node has it. Its timer fires while it replicates the renewal, which that expiry must not undo.
RENEWED_LAST = LockState("renewed-last", "a lock is renewed just before its lease ends", _renewed_last, RENEWED.applies)
#: Only the case without a fault has it. A follower may not yet know a grant that it has passed on.
FRESH = LockState("fresh", "a new holder checks and renews its lock", _fresh, asks_about_grants, symmetric=True)

#: The simplest first: a failure is attributed to the first state that shows it.
STATES = (
    HELD,
    LATEST,
    MISSED,
    GRANTED,
    RENEWED,
    CHECKED,
    EXPIRING,
    LATE,
    RELEASED,
    WAITED_FOR,
    GONE,
    HEALED,
    RACED,
    OUSTED_CHECK,
    OUSTED_RENEW,
    TAKEN_OVER,
    LENGTHENED,
    RENEWED_LAST,
    QUEUED,
    FRESH,
    CONTENDED,
)
#: The states that are still there when a long fault ends.
LASTING = (HELD, RENEWED, CONTENDED)
_BASIC = (HELD, GRANTED)
#: The states that add one call to a plainer state, and so show its bugs too.
EXTENDING = (OUSTED_CHECK, OUSTED_RENEW, TAKEN_OVER, LENGTHENED, RENEWED_LAST, QUEUED, FRESH)
_OF_SINGLE_CASES = (RACED, HEALED, LATEST, CHECKED, MISSED, *EXTENDING)
_OUSTED = (OUSTED_CHECK, OUSTED_RENEW)
#: By the name of a fault: the states in which it tests one call of the adapter.
_OF_CALLS = {
    faults.NONE.name: (FRESH,),
    faults.ISOLATE.name: _OUSTED,
    faults.SPLIT.name: _OUSTED,
    faults.STOPPED.name: _OUSTED,
    faults.SLOWED.name: (RENEWED_LAST,),
    faults.KILLED.name: (QUEUED,),
    faults.RESTART_ALL.name: (QUEUED, LENGTHENED),
}


def of_calls(fault: faults.ClusterFault, subject: LockUnderTest) -> list[Placement]:
    """Return the keys with which a fault tests `held`, `renew` and waiting."""
    states = [state for state in _OF_CALLS.get(fault.name, ()) if state.applies(subject)]
    found = [Placement(state, inside=True) for state in states]
    if QUEUED in states and not fault.untargeted and "thread" in subject.adapter.usages():
        found.append(Placement(QUEUED, inside=False))  # this waiter loses its own node
    return found


def placements(subject: LockUnderTest, *, short: bool = False, sharded: bool = False) -> list[Placement]:
    """Return the keys of a case: every state that the lock can have, with its holder on either side of the fault."""
    threads = "thread" in subject.adapter.usages()
    states = _affordable_states(subject, short=short, threads=threads)
    found = [Placement(state, inside=state is not GONE) for state in states]
    if not threads:
        return found
    basic = [state for state in states if state in _BASIC]
    found += [Placement(state, inside=False) for state in (basic if short else states) if not state.symmetric]
    if sharded and subject.promises.permits == 1:
        found += [Placement(state, inside=True) for state in basic] * (SHARDED_COPIES - 1)
    return found


def _affordable_states(subject: LockUnderTest, *, short: bool, threads: bool) -> list[LockState]:
    """Return the states that every fault gets.

    Without threads each key takes three processes, and a semaphore's takes a caller per permit, so those get fewer.
    So does a `short` test.
    """
    states = [state for state in STATES if state.applies(subject) and state not in _OF_SINGLE_CASES]
    if subject.promises.permits > 1 or (short and not threads):
        return [state for state in states if state in _BASIC]
    if not threads:
        return [state for state in states if state not in (LATE, RELEASED, WAITED_FOR)]
    return states
