"""The linearizability check of `checker.lock.sweep`, vectorised. A *moment* is the start or the end of a grant.

Each moment has an upper bound: the latest history position that the operations allow for it. Nearly every moment can
lie exactly there. If its predecessor lies at its own upper bound, no earlier moment affects whether it can. One
vectorised lookup therefore answers this for all moments.

There are three exceptions: an operation's result forces the lock to change state earlier, a token can only have come
from an acquire of unknown outcome, or no position is valid. From each exception the check proceeds step by step, by the
rules of `checker.lock.sweep`, until a path reaches an upper bound again. Other paths used more acquires of unknown
outcome and got no further, so they are dropped and the check jumps to the next exception.

Operations are represented by their index among the key's rows. `explain_violation` decodes the few that a finding
needs.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from checker.columns.table import (
    ACQUIRE,
    FAIL,
    HELD,
    INFO,
    INSPECT,
    NOT_HELD,
    NULL,
    NUMBER,
    OK,
    RELEASE,
    RENEW,
    Columns,
    Ints,
)
from checker.lock.operation_index import Duplicate, TokenEvidence
from checker.lock.sweep import Bound, PartialLinearization, Refusal, UnknownAcquires
from checker.operations import OPEN, Operation

START = -1
NO_ROW = -1


class Step(NamedTuple):
    """One step of a partial linearization: the latest history position at which a grant can start or end.

    The fields are those of `checker.lock.sweep.PartialLinearization`, except that `forced_by` is a row number, with
    NO_ROW for None. The previous step, `before`, may skip some grant starts and ends. The skipped ones all lie at their
    upper bounds.
    """

    used: int
    latest: int
    moment: int
    unobserved: bool
    forced_by: int
    before: Step | None


class Interval(NamedTuple):
    """A period in which the key was held, from just after event `enter` to just after event `exit`.

    `token` is None if no client observed the grant. `acquire` is the invoke position of the acquire that was granted.
    """

    token: int | None
    enter: int
    exit: int
    acquire: int


@dataclass(frozen=True, slots=True)
class Violation:
    """Why a key is not linearizable. The function `explain_violation` adds the operations involved.

    If `duplicate` is set, it holds the rows of two grants, or two releases, of the same token. Otherwise `moment` is
    the index of the grant start or end that has no valid position in the history.
    """

    lock: Lock
    moment: int
    candidates: tuple[Step, ...]
    duplicate: tuple[int, int] | None = None


@dataclass(frozen=True, slots=True)
class Linearization:
    """A linearization of one key, stored as its `last` step, from which the earlier steps are linked."""

    lock: Lock
    last: Step


class _Observations:
    """The operations whose results rule out one lock state (free or held), sorted by invocation.

    The lock cannot stay in that state for the whole of such an operation, so they limit how long the state can last.
    """

    __slots__ = ("_gaps", "_invokes", "_listed", "_rows")

    def __init__(self, rows: Ints, invokes: Ints, ends: Ints) -> None:
        self._rows = rows
        self._invokes = invokes
        self._gaps = np.minimum.accumulate((ends - 1)[::-1])[::-1]
        self._listed: tuple[list[int], list[int]] | None = None

    def leave_all(self, entered: Ints) -> Ints:
        first = np.searchsorted(self._invokes, entered, side="right")
        return np.append(self._gaps, OPEN)[first]

    def leave(self, entered: int) -> tuple[int, int]:
        """Return the last history position at which the lock state can end, if it began at position `entered`.

        Also return a lookup index. Pass it to `row` to get the operation that sets this limit.
        """
        if self._listed is None:
            self._listed = self._invokes.tolist(), self._gaps.tolist()
        invokes, gaps = self._listed
        first = bisect_right(invokes, entered)
        return (gaps[first], first) if first < len(gaps) else (OPEN, NO_ROW)

    def row(self, place: int) -> int:
        """Return the row of the operation that limits how long the state lasts. `place` is the index from `leave`."""
        gap = self._gaps[place]
        last = int(np.searchsorted(self._gaps, gap, side="right")) - 1
        return int(self._rows[last])


class Lock:
    """One key's tokens, and the bounds on when each of its grants started and ended, in token order."""

    def __init__(self, columns: Columns, rows: Ints) -> None:
        """Index one key. `rows` are the rows of its operations in `columns`, in invocation order."""
        f, outcome, has = columns.f[rows], columns.outcome[rows], columns.has[rows]
        index, end, token, error = columns.index[rows], columns.end[rows], columns.token[rows], columns.error[rows]
        lock = f <= INSPECT
        ok = lock & (outcome == OK)
        shown = np.flatnonzero(ok & (has == NUMBER))
        order = shown[np.argsort(token[shown], kind="stable")]
        tokens = token[order]
        starts = np.flatnonzero(np.concatenate(([True], tokens[1:] != tokens[:-1]))) if len(tokens) else _NONE
        self.columns, self.rows = columns, rows
        self.tokens = tokens[starts]
        self.count = len(starts)
        number = np.repeat(np.arange(self.count), np.diff(np.append(starts, len(tokens))))
        self.index, self.end = index, end
        self.duplicate = _duplicate(order, number, f)
        self.grant = _of_each(self.count, number, order, f == ACQUIRE)
        self.release = _of_each(self.count, number, order, f == RELEASE)
        self.first_shown, self.last_held = _NONE, _NONE
        if self.count:
            # The first completion of each token, and the last invoke of its proofs other than the grant.
            by_end = order[np.lexsort((-order, end[order], token[order]))]
            self.first_shown = by_end[starts]
            held = np.where(f[order] == ACQUIRE, START, order)
            self.last_held = np.maximum.reduceat(held, starts)
        limits = np.full(2 * self.count + 1, OPEN, np.int64)
        limits[0:-1:2] = end[self.first_shown] - 1
        if self.count:
            unreleased = OPEN if columns.over is None else columns.over[rows][self.first_shown]
            limits[1:-1:2] = np.where(self.release >= 0, end[self.release] - 1, unreleased)
        self._own_limits = limits
        self.limits = np.minimum.accumulate(limits[::-1])[::-1]
        lower = np.full(2 * self.count, START, np.int64)
        if self.count:
            lower[0::2] = np.where(self.grant >= 0, index[self.grant], START)
            lower[1::2] = np.where(self.last_held >= 0, index[self.last_held], START)
        self._own_lower = lower
        self.lowest = np.maximum.accumulate(lower) if self.count else lower
        self.unknown = np.flatnonzero(lock & (f == ACQUIRE) & (outcome == INFO))
        self._saw_held = self._watch((f == ACQUIRE) & (outcome == FAIL) & (error == HELD))
        self._saw_free = self._watch((f == INSPECT) & ok & (has == NULL))
        refused = np.flatnonzero(((f == RELEASE) | (f == RENEW)) & (outcome == FAIL) & (error == NOT_HELD))
        place = np.searchsorted(self.tokens, token[refused])
        known = (place < self.count) & (np.append(self.tokens, 0)[place] == token[refused])
        self._refusals = refused[known]
        self._refused_token = place[known]

    def _watch(self, mask: npt.NDArray[np.bool_]) -> _Observations:
        rows = np.flatnonzero(mask)
        return _Observations(rows, self.index[rows], self.end[rows])

    def events(self) -> Ints:
        """Return the sorted indexes of the grant starts and ends that need the step-by-step check.

        All others can lie at their upper bounds, provided that their predecessors do.
        """
        limits, count = self.limits, self.count
        entered = np.concatenate(([START], limits[:-1]))
        leave = np.empty(2 * count + 1, np.int64)
        leave[0::2] = self._saw_held.leave_all(entered[0::2])
        leave[1::2] = self._saw_free.leave_all(entered[1::2])
        calm = leave >= limits
        calm[:-1] &= self.lowest <= limits[:-1]
        calm[0:-1:2] &= self.grant >= 0
        exits = 2 * self._refused_token + 1
        offended = (self.index[self._refusals] > entered[exits]) & (self.end[self._refusals] <= limits[exits])
        calm[exits[offended]] = False
        return np.flatnonzero(~calm)

    def refusals(self) -> dict[int, _Observations]:
        """Return the calls that failed with "not-held", grouped by the index of their token."""
        order = np.argsort(self._refused_token, kind="stable")
        numbers, starts = np.unique(self._refused_token[order], return_index=True)
        parts = np.split(self._refusals[order], starts[1:]) if len(numbers) else []
        return {
            int(number): _Observations(part, self.index[part], self.end[part])
            for number, part in zip(numbers, parts, strict=True)
        }

    def operations(self, places: Sequence[int]) -> list[Operation]:
        """Decode the operations at these indexes of the key's rows."""
        return self.columns.operations(self.rows[list(places)])

    def limit_row(self, moment: int) -> int:
        """Return the row of the operation that sets the upper bound of a grant's start or end, or NO_ROW if unbounded.

        A start or end may inherit its bound from a later one. The row is then that of the later one's operation.
        """
        limit = self.limits[moment]
        if limit == OPEN:
            return NO_ROW
        at = moment + int(np.argmax(self._own_limits[moment:] == limit))
        token = at // 2
        return int(self.release[token] if at % 2 else self.first_shown[token])

    def lower_row(self, moment: int) -> int:
        """Return the row of the operation that bounds a grant's start or end from below, or NO_ROW."""
        lowest = int(self.lowest[moment]) if self.count else START
        if lowest == START:
            return NO_ROW
        at = int(np.argmax(self._own_lower == lowest))
        return int(self.last_held[at // 2] if at % 2 else self.grant[at // 2])


_NONE: Ints = np.empty(0, np.int64)


def _of_each(count: int, number: Ints, order: Ints, mask: npt.NDArray[np.bool_]) -> Ints:
    """Return one row per token: the first operation selected by `mask` that proves the token's grant, or NO_ROW."""
    found = np.full(count, NO_ROW, np.int64)
    picked = mask[order]
    found[number[picked][::-1]] = order[picked][::-1]
    return found


def _duplicate(order: Ints, number: Ints, f: npt.NDArray[np.int8]) -> tuple[int, int] | None:
    """Return the rows of two grants, or two releases, of the same token; None if there are none.

    Of several such pairs, return the one whose later operation was invoked earliest.
    """
    best: tuple[int, int] | None = None
    for code in (ACQUIRE, RELEASE):
        places = np.flatnonzero(f[order] == code)
        twice = np.flatnonzero(number[places][1:] == number[places][:-1])
        if len(twice):
            second = order[places[twice + 1]]
            one = int(np.argmin(second))
            pair = int(order[places[twice[one]]]), int(second[one])
            if best is None or pair[1] < best[1]:
                best = pair
    return best


def decide(lock: Lock) -> Linearization | Violation:
    """Decide whether the key is linearizable, like `checker.lock.sweep.decide`."""
    if lock.duplicate is not None:
        return Violation(lock, 0, (), lock.duplicate)
    return _Walk(lock).run()


def fits_at_upper_bounds(columns: Columns, rows: Ints) -> bool:
    """Return True if the rows are linearizable with each grant starting and ending at its upper bound.

    False is inconclusive.
    """
    lock = Lock(columns, rows)
    return lock.duplicate is None and not len(lock.events())


class _Walk:
    def __init__(self, lock: Lock) -> None:
        self._lock = lock
        self._events = lock.events()
        self._final = 2 * lock.count

    def run(self) -> Linearization | Violation:
        lock, final = self._lock, self._final
        start = Step(0, START, -1, False, NO_ROW, None)
        events = self._events.tolist()
        if not events:
            return Linearization(lock, Step(0, OPEN, final, False, NO_ROW, start))
        self._limits: list[int] = lock.limits.tolist()
        self._lowest: list[int] = lock.lowest.tolist()
        self._granted: list[bool] = (lock.grant >= 0).tolist()
        self._unknown: list[int] = [START, *lock.index[lock.unknown].tolist()]
        self._refusals = lock.refusals()
        reaches, moment = [start], 0
        while True:
            if len(reaches) == 1 and (moment == 0 or reaches[0].latest == self._limits[moment - 1]):
                place = bisect_right(events, moment - 1)
                ahead = events[place] if place < len(events) else final + 1
                if ahead > moment:
                    moment = ahead
                    reaches = [Step(reaches[0].used, self._limits[moment - 1], moment - 1, False, NO_ROW, reaches[0])]
                if moment > final:
                    return Linearization(lock, reaches[0])
            if moment == final:
                candidates = self._stay_free(reaches, moment)
                if candidates[-1].latest == OPEN:
                    return Linearization(lock, candidates[-1])
                return Violation(lock, moment, tuple(candidates))
            candidates = self._exit(reaches, moment) if moment % 2 else self._enter(reaches, moment)
            lowest = self._lowest[moment]
            unknown = self._unknown
            reaches = [one for one in candidates if lowest <= one.latest and unknown[one.used] <= one.latest]
            if not reaches:
                return Violation(lock, moment, tuple(candidates))
            moment += 1

    def _enter(self, reaches: list[Step], moment: int) -> list[Step]:
        candidates = self._stay_free(reaches, moment)
        if self._granted[moment // 2]:
            return candidates
        enough = len(self._unknown) - 1
        return [
            Step(used + 1, latest, moment, False, forced_by, before)
            for used, latest, moment, _, forced_by, before in candidates
            if used < enough
        ]

    def _exit(self, reaches: list[Step], moment: int) -> list[Step]:
        limit = self._limits[moment]
        watch = self._lock._saw_free
        refusals = self._refusals.get(moment // 2)
        candidates: list[Step] = []
        for reach in reaches:
            gap, place = watch.leave(reach.latest)
            by = watch
            if refusals is not None and (other := refusals.leave(reach.latest))[0] < gap:
                gap, place = other
                by = refusals
            _keep(candidates, _advance(reach, moment, gap, limit, by, place))
        return candidates

    def _stay_free(self, reaches: list[Step], moment: int) -> list[Step]:
        limit = self._limits[moment]
        watch, enough = self._lock._saw_held, len(self._unknown) - 1
        candidates: list[Step] = []
        next_entry: Step | None = None
        queue = deque(reaches)
        while queue or next_entry is not None:
            if next_entry is None or (
                queue and queue[0].used == next_entry.used and queue[0].latest > next_entry.latest
            ):
                entry = queue.popleft()
            else:
                entry = next_entry
                if queue and queue[0].used == next_entry.used:
                    queue.popleft()
            next_entry = None
            gap, place = watch.leave(entry.latest)
            end = _advance(entry, moment, gap, limit, watch, place)
            if _keep(candidates, end) and end.latest < limit and entry.used < enough:
                next_entry = self._unobserved(entry, end, moment, limit)
        return candidates

    def _unobserved(self, entry: Step, end: Step, moment: int, limit: int) -> Step | None:
        if self._unknown[entry.used + 1] > end.latest:
            return None
        taken = Step(entry.used + 1, end.latest, moment, True, end.forced_by, entry)
        watch = self._lock._saw_free
        gap, place = watch.leave(taken.latest)
        return _advance(taken, moment, gap, limit, watch, place, unobserved=True)


def _advance(
    reach: Step, moment: int, leave: int, limit: int, watch: _Observations, place: int, *, unobserved: bool = False
) -> Step:
    if leave < limit:
        return Step(reach.used, leave, moment, unobserved, watch.row(place), reach)
    return Step(reach.used, limit, moment, unobserved, NO_ROW, reach)


def _keep(candidates: list[Step], reach: Step) -> bool:
    if candidates and candidates[-1].latest >= reach.latest:
        return False
    candidates.append(reach)
    return True


def moments(fits: Linearization) -> Ints:
    """Return the latest history positions in a linearization: start of grant 1, its end, start of grant 2, ..."""
    lock, final = fits.lock, 2 * fits.lock.count
    latest: Ints = lock.limits[:-1].copy()
    step: Step | None = fits.last
    while step is not None:
        if 0 <= step.moment < final and not step.unobserved:
            latest[step.moment] = step.latest
        step = step.before
    return latest


def intervals(fits: Linearization) -> list[Interval]:
    """Return a linearization's hold intervals, with each start and end as late as the next one allows."""
    lock, final = fits.lock, 2 * fits.lock.count
    latest = lock.limits[:-1].copy()
    owner = np.where(lock.grant >= 0, lock.grant, NO_ROW)
    unobserved: list[tuple[int, Step, Step]] = []
    step: Step | None = fits.last
    while step is not None:
        if step.unobserved:
            assert step.before is not None
            unobserved.append((step.moment, step.before, step))
            step = step.before.before
            continue
        if 0 <= step.moment < final:
            latest[step.moment] = step.latest
            if step.moment % 2 == 0 and lock.grant[step.moment // 2] < 0:
                owner[step.moment // 2] = lock.unknown[step.used - 1]
        step = step.before
    unobserved.reverse()
    places = [moment for moment, _, _ in unobserved]
    tokens: list[int | None] = lock.tokens.tolist()
    owners = owner.tolist()
    for moment, taken, _ in reversed(unobserved):
        tokens.insert(moment // 2, None)
        owners.insert(moment // 2, int(lock.unknown[taken.used - 1]))
    gaps = [gap for _, taken, left in unobserved for gap in (taken.latest, left.latest)]
    moments = np.insert(latest, np.repeat(places, 2).astype(np.int64), gaps)
    moments = np.minimum.accumulate(moments[::-1])[::-1]
    acquires = lock.index[owners].tolist() if owners else []
    return [
        Interval(*found) for found in zip(tokens, moments[0::2].tolist(), moments[1::2].tolist(), acquires, strict=True)
    ]


def explain_violation(refused: Violation) -> Duplicate | Refusal:
    """Convert a violation to the result type of `checker.lock.sweep`.

    The result covers only the range of tokens involved in the violation.
    """
    lock = refused.lock
    if refused.duplicate is not None:
        one, other = lock.operations(refused.duplicate)
        assert one.token is not None
        return Duplicate(one.token, one, other)
    steps: dict[int, Step] = {}
    rows: set[int] = set()
    for candidate in refused.candidates:
        step: Step | None = candidate
        while step is not None and id(step) not in steps:
            steps[id(step)] = step
            rows.add(step.forced_by)
            at_limit = step.moment >= 0 and step.latest == lock.limits[step.moment]
            step = None if at_limit else step.before
    # Keep the tokens from the first relevant one to the last, and renumber them.
    first = min((max(step.moment, 0) for step in steps.values()), default=refused.moment) // 2
    last = min(refused.moment // 2 + 1, lock.count)
    limits = [lock.limit_row(moment) for moment in range(2 * first, refused.moment + 1)]
    lower = lock.lower_row(min(refused.moment, 2 * lock.count - 1))
    bounds = [row for row in (*limits, lower) if row != NO_ROW]
    named = np.searchsorted(lock.tokens, lock.columns.token[lock.rows[bounds]]).tolist()
    limits = [NO_ROW] * (2 * (first - min([first, *named]))) + limits
    first, last = min([first, *named]), max([last, *(token + 1 for token in named)])
    shown = {refused.moment // 2} & set(range(lock.count))
    rows |= {*bounds, *(int(lock.first_shown[token]) for token in shown)}
    rows.discard(NO_ROW)
    ordered = sorted(rows)
    operations = dict(zip(ordered, lock.operations(ordered), strict=True))

    def reach(step: Step) -> PartialLinearization:
        # A path may be long, so it is rebuilt from its start without recursion.
        way = [step]
        while way[-1].before is not None and id(way[-1].before) in steps:
            way.append(way[-1].before)
        # Only the start of the history has no predecessor. How a path reached an upper bound is irrelevant.
        before = None if way[-1].before is None else PartialLinearization(0, START, -1, False, None, None)
        for one in reversed(way):
            by = operations.get(one.forced_by)
            before = PartialLinearization(
                one.used, one.latest, max(one.moment - 2 * first, -1), one.unobserved, by, before
            )
        assert before is not None
        return before

    return Refusal(
        token_evidence=[
            TokenEvidence(token, first_shown=operations[int(lock.first_shown[number])] if number in shown else None)
            for number, token in enumerate(lock.tokens[first:last].tolist(), first)
        ],
        moment=refused.moment - 2 * first,
        not_before=Bound(START, None) if lower == NO_ROW else Bound(operations[lower].index, operations[lower]),
        candidates=tuple(map(reach, refused.candidates)),
        limits=[
            Bound(OPEN, None) if row == NO_ROW else Bound(operations[row].end - 1, operations[row]) for row in limits
        ],
        unknown=UnknownAcquires(
            lock.index[lock.unknown].tolist(), lambda number: lock.operations([int(lock.unknown[number])])[0]
        ),
        owned=frozenset(lock.tokens[lock.grant >= 0].tolist()),
        starts=first == 0,
        ends=last == lock.count,
    )
