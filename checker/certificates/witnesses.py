"""Builds witnesses of linearizability: the intervals in which each key was held in one valid linearization."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from itertools import accumulate

from checker.columns import sweep as column_sweep
from checker.columns.cross_key_tokens import Locks
from checker.columns.reader import read_columns
from checker.columns.table import UnsupportedHistoryError
from checker.history import OPEN, Operation
from checker.lock import cross_grant_constraints as together
from checker.lock import dense_tokens
from checker.lock.lease_constraints import TimedOperations
from checker.lock.operation_index import OperationIndex, TokenEvidence
from checker.lock.sweep import PartialLinearization, Sweep
from checker.verifier import Witness


def of_columns(path: str | os.PathLike[str], *, one_order: bool) -> dict[str, Witness] | None:
    """Return each key's hold intervals for a linearizable history file; None if the numpy engine cannot find them.

    Set `one_order` if tokens increase across all keys.
    """
    try:
        columns = read_columns(path)
    except UnsupportedHistoryError:
        return None
    locks = {key: column_sweep.Lock(columns, rows) for key, rows in columns.by_key.items()}
    if one_order and len(locks) > 1:
        found = Locks(list(locks.values())).witness()
        return None if found is None else {key: _written(held) for key, held in zip(locks, found, strict=True)}
    return {key: _written(_intervals(lock)) for key, lock in locks.items()}


def _intervals(lock: column_sweep.Lock) -> list[column_sweep.Interval]:
    verdict = column_sweep.decide(lock)
    assert isinstance(verdict, column_sweep.Linearization)
    return column_sweep.intervals(verdict)


def _written(intervals: Sequence[column_sweep.Interval]) -> Witness:
    return Witness(
        token=[interval.token for interval in intervals],
        enter=[interval.enter for interval in intervals],
        exit=[None if interval.exit == OPEN else interval.exit for interval in intervals],
        acquire=[interval.acquire for interval in intervals],
    )


def of_keys(keys: Mapping[str, Sequence[Operation]], *, one_order: bool) -> dict[str, Witness]:
    """Return the hold intervals of each linearizable key. Set `one_order` if tokens increase across all keys."""
    if not one_order:
        return {key: _swept(Sweep(OperationIndex.of(operations)), operations) for key, operations in keys.items()}
    verdict = together.decide(keys)
    assert isinstance(verdict, together.Linearization)
    return {
        key: witness(OperationIndex.of(operations).token_evidence, operations, verdict.ways[key])
        for key, operations in keys.items()
    }


def without_gaps(operations: Sequence[Operation]) -> Witness:
    """Return the hold intervals of a key whose tokens are consecutive.

    Grants that no client observed receive the missing token numbers.
    """
    facts = OperationIndex.of(operations)
    found = _swept(dense_tokens.sweep_of(facts), operations)
    if facts.token_evidence:
        first = facts.token_evidence[0].token - found.token.index(facts.token_evidence[0].token)
    else:
        first = max(facts.refused, default=0) + 1
    found.token = list(range(first, first + len(found.token)))
    return found


def _swept(sweep: Sweep, operations: Sequence[Operation]) -> Witness:
    refusal = sweep.run()
    assert refusal is None
    assert sweep.ended is not None
    return witness(sweep.token_evidence, operations, sweep.ended)


def witness(
    token_evidence: Sequence[TokenEvidence], operations: Sequence[Operation], ended: PartialLinearization
) -> Witness:
    """Return the intervals in which one key was held in the linearization that `checker.lock.sweep` found.

    `ended` is the final state of that search, which links back to the earlier states.
    """
    unknown = [one.invoke.index for one in operations if one.f == "acquire" and one.outcome == "info"]
    way: list[PartialLinearization] = []
    reach = ended.before
    while reach is not None and reach.moment >= 0:
        way.append(reach)
        reach = reach.before
    way.reverse()
    # No moment may lie after its successor.
    gaps = list(accumulate((reach.latest for reach in reversed(way)), min))[::-1]
    enters = way[0::2]
    owners = [None if reach.unobserved else token_evidence[reach.moment // 2] for reach in enters]
    return Witness(
        token=[None if owner is None else owner.token for owner in owners],
        enter=gaps[0::2],
        exit=[None if gap == OPEN else gap for gap in gaps[1::2]],
        acquire=[
            unknown[reach.used - 1] if owner is None or owner.grant is None else owner.grant.invoke.index
            for owner, reach in zip(owners, enters, strict=True)
        ],
    )


def lease_witness(
    key: str, operations: Sequence[Operation], times: Sequence[int], clock_error: float
) -> Witness | None:
    """Return the key's latest possible hold intervals in which no grant ends before its lease; None if there are none.

    `times` has the time (ns) of every event of the history.
    """
    timed = TimedOperations.of(operations, clock_error)
    verdict = together.decide_timed(key, timed)
    if not isinstance(verdict, together.Linearization):
        return None
    found = witness(OperationIndex.of(timed.operations).token_evidence, timed.operations, verdict.ways[key])
    enters = [timed.clock.placed(moment, times) for moment in found.enter]
    exits = [(None, None) if moment is None else timed.clock.placed(moment, times) for moment in found.exit]
    found.enter, found.entered_ns = [gap for gap, _ in enters], [time for _, time in enters]
    found.exit, found.left_ns = [gap for gap, _ in exits], [time for _, time in exits]
    return found
