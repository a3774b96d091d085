"""Verifies proofs about the claim `leases`: no grant ended before its lease could expire, or lasted too long after it.

- No grant ended early: the proof gives each grant a start and an end time (ns) that honour every lease. It is otherwise
  like the witness for `linearizable`.
- A grant ended early: the proof is a cycle of precedence edges that includes `lease` edges. It may not rely on a lease
  during which a fault exceeded the declared clock error.
- A grant expired late: the proof is its acquire, and an operation that saw it held too long after the latest possible
  end of its lease.
- No grant expired late: the verifier checks this itself, in one pass over the history.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from checker.history import OPEN, History, Operation
from checker.verifier import cycles, witness
from checker.verifier.case_splits import Cases
from checker.verifier.certificate_format import Promises, Proof, Rejected, Witness
from checker.verifier.cycles import shows_token
from checker.verifier.reference_sweep import Lock, count
from checker.verifier.time_model import Clock, Lease, leases, unreliable

NANOSECONDS = 1_000_000_000


def verify(history: History, promises: Promises, proof: Proof) -> None:
    """Raise Rejected unless the verdict is proved."""
    late = ((one, other) for one, other in _outlived(history) if _late(one, other, promises.late_s_max))
    if proof.verdict == "valid":
        for grant, shown in late:
            raise Rejected(f"the {shown.f} at {shown.index} shows that the grant at {grant.index} outlived its lease")
        clock = Clock(history.events)
        witness.replay(history.by_key, proof.witnesses)
        for name, operations in history.by_key.items():
            kept = leases(clock.numbered(operations), clock, promises.clock_error)
            _last(name, proof.witnesses[name], history, kept)
    elif proof.operations:
        if proof.operations not in ([one.index, other.index] for one, other in late):
            raise Rejected("the cited operations do not show that a lock outlived its lease")
    elif proof.key is None or proof.key not in history.by_key:
        raise Rejected(f"the history has no key {proof.key!r}")
    else:
        try:
            _lost(history, history.by_key[proof.key], promises.clock_error, proof)
        except cycles.InvalidEdgeError as problem:
            raise Rejected(f"the proof is not a contradiction: {problem}") from None


def _last(name: str, held: Witness, history: History, kept: Mapping[int, Sequence[Lease]]) -> None:
    """Raise Rejected unless the times in the witness `held` match the history, are in order, and cut no lease short."""
    if not len(held.token) == len(held.entered_ns) == len(held.left_ns):
        raise Rejected(f"key {name!r}: the witness lacks a time for the start or end of a grant")
    events, last = history.events, len(history.events) - 1
    moments = []
    for gap, time in [
        moment
        for enter, entered, left, ended in zip(held.enter, held.entered_ns, held.exit, held.left_ns, strict=True)
        for moment in ((enter, entered), (left, ended))
    ]:
        if gap is None or time is None:
            moments.append(OPEN)
        elif events[min(gap, last)].time <= time and (gap >= last or time <= events[gap + 1].time):
            moments.append(gap + time)
        else:
            raise Rejected(f"key {name!r}: the witness's time {time} ns does not match position {gap}")
    if any(one > other for one, other in pairwise(moments)):
        raise Rejected(f"key {name!r}: the witness's times are out of order")
    for token, enter, left in zip(held.token, moments[0::2], moments[1::2], strict=True):
        if token is not None and any(lease.granted_by(left) < enter for lease in kept.get(token, ())):
            raise Rejected(f"key {name!r}: the lease of token {token} cannot have expired yet")


def _lost(history: History, recorded: Sequence[Operation], clock_error: float, proof: Proof) -> None:
    clock = Clock(history.events)
    operations = clock.numbered(recorded)
    kept = leases(operations, clock, clock_error)
    broken = [(clock.number(start), clock.number(end)) for start, end in unreliable(history.events)]
    trusted = {token: kept[token][0].granted_by for token in _trusted(operations, kept, broken)}
    lock = Lock(operations, leases=trusted)
    if proof.split is not None:
        return Cases({proof.key or "": lock}).refute(proof.split)
    time = cycles.Time(clock, kept, broken)
    return cycles.verify(operations, lock.tokens, proof.cycle, lambda: count({"": lock})[""], time)


def _trusted(
    operations: Sequence[Operation], kept: Mapping[int, Sequence[Lease]], broken: Sequence[tuple[int, int]]
) -> Iterator[int]:
    """Yield the tokens whose leases (in `kept`) were not affected by a clock fault.

    A lease is affected if a period in `broken` overlaps the time from its acquire until the next token was observed.
    """
    shown: dict[int, int] = {}
    for one in operations:
        if shows_token(one) and one.token is not None:
            shown[one.token] = min(one.end, shown.get(one.token, OPEN))
    until = OPEN
    for token in sorted(shown, reverse=True):
        if token in kept and not any(start <= until and end >= kept[token][0].grant.index for start, end in broken):
            yield token
        until = shown[token]


def _outlived(history: History) -> Iterator[tuple[Operation, Operation]]:
    """Yield each grant without renewals, with the last operation that shows its token holding the key."""
    renewed = {(one.key, one.token) for one in history.operations if one.f == "renew"}
    last = {
        (one.key, one.token): one
        for one in history.operations
        if one.f in ("release", "inspect") and one.outcome == "ok" and one.token is not None
    }
    for grant in history.operations:
        token = grant.key, grant.token
        if grant.f == "acquire" and grant.outcome == "ok" and token in last and token not in renewed:
            yield grant, last[token]


def _late(grant: Operation, shown: Operation, late_s_max: float | None) -> bool:
    if late_s_max is None or grant.lease_ns is None or grant.completion is None:
        return False
    return (shown.invoke.time - grant.completion.time - grant.lease_ns) / NANOSECONDS > late_s_max
