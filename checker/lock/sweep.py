"""Decides, exactly and in O(n log n), whether one key's history is linearizable as a fenced lease lock.

The model
=========

A lock is `free` or `held t`, and tokens increase from grant to grant. Each operation takes effect at one moment between
its invoke and its completion:

* `acquire ok t` finds the lock free and makes it `held t`. `acquire fail held` finds it held, by any client.
* `release t ok` finds `held t` and makes it free. `release t fail not-held` and `renew t fail not-held` find any state
  but `held t`.
* `inspect ok t` and `renew t ok` find `held t`. `inspect ok null` finds it free.
* An operation of unknown outcome takes effect at any later moment, or never. So an unknown acquire may be one grant,
  under any token that no other acquire owns. An unknown release does nothing that an expiry could not do.
* Other failures, unknown inspects and unknown renewals carry no information.
* A lease may expire unobserved at any moment: `held t` becomes free. (Other claims check how early it does.)

The history *fits*, or is linearizable, if a moment can be chosen for each operation such that all of this holds. A
general search doubles with every operation of unknown outcome, but tokens give the order of the grants, which makes the
problem easy.

Moments
=======

A moment lies between two events, and only that *gap* matters. Gap g follows event g, and gap -1 precedes the history.
An operation invoked at i and completed at c takes effect in a gap from i to c - 1, its *window*. Moments within a gap
can be ordered freely, so "not after" between moments is `<=` between gaps.

Constraints
===========

A token is *shown* if a successful acquire, release, renew or inspect proves that it was granted. (An open or unknown
release, or a not-held failure, names a token but proves no grant.) The shown tokens t1 < t2 < ... were held in this
order, so the key's states are free, held t1, free, held t2, ... It remains to choose the moments `enter t1 <= exit t1
<= enter t2 <= ...`, under three kinds of constraint:

1. *Bounds.* `enter t` lies in the window of `acquire ok t`, and `exit t` in that of `release t ok`. `inspect t` and
   `renew t ok` require `enter t` not after their window and `exit t` not before it. (Two successful acquires, or two
   successful releases, of one token are a violation.)
2. *Must leave.* An observation is refuted only if the lock stayed in one contradicting state for its whole window. If
   the state changes within the window, the observation can lie on either side, and the two sides differ. `inspect null`
   must not lie inside a held interval, `acquire fail held` inside a free one, or `not-held t` inside t's. So an
   interval entered at gap m must be exited before the completion of every contradicting observation that was invoked
   after gap m.
3. *Ownership.* A shown token without a successful acquire uses up one unknown acquire.

The sweep
=========

Visit the moments in order, and keep for each the set of gaps at which it can lie with all earlier constraints
satisfied. That set is always a range `lo..hi`:

* `leave(m)`, the last gap at which an interval entered at m may be exited, is monotonic in m, because a later entry
  leaves fewer observations inside. It is later than m, because an observation invoked after m completes later still. So
  entries `lo..hi` allow exactly the exits `max(lo, lower bound) .. min(leave(hi), upper bound)`: exit x is reached from
  the entry min(hi, x).
* Hence `lo` is the largest lower bound so far. `hi` takes one lookup in the suffix minima of the completions of the
  contradicting observations, sorted by invoke.

The history is *refused* if a range is empty, or if the last free interval must be exited although no grant follows.

Unknown acquires
================

They have no deadline, so they can be used in invocation order: the g-th one used needs a grant no earlier than the g-th
of their invokes, and by Hall's theorem nothing more. They have two uses. A shown token that nothing else explains must
take one. And a free interval that would have to be exited too early may be interrupted by an *unobserved* grant, whose
token no operation showed and which is exited by the same rule (only `inspect null` contradicts it). Tokens are compared
but never counted, so an unobserved token may lie between any two.

The sweep therefore keeps one range for each number g of unknown acquires used so far. All paths that use g of them up
to the same moment share their `lo`, the larger of the largest lower bound and the g-th invoke, so their union is again
a range, described by `hi` alone. Using fewer leaves more for later, so a g is dropped unless its `hi` exceeds that of
every smaller g. Also, no moment can lie beyond the upper bound of a *later* moment. With `hi` capped at the smallest of
these, no unobserved grant is tried that could not delay anything, and few values of g are alive at once.

The procedure is sound and complete: by the arguments above, the ranges cover every choice of moments and uses, and a
range is non-empty only if some choice leads to it. The tests compare it with an independent exhaustive search.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from copy import copy
from typing import NamedTuple

import msgspec

from checker.lock.operation_index import Duplicate, Exit, Observations, OperationIndex, TokenEvidence
from checker.operations import OPEN, Operation

#: Before the first event: every key starts free.
START = -1


class Bound(NamedTuple):
    """A limit on the history position of a grant's start or end, and the operation or `LaterBound` that imposes it."""

    gap: int
    by: Operation | LaterBound | None


NOT_BEFORE_START = Bound(START, None)
UNLIMITED = Bound(OPEN, None)


class LaterBound(NamedTuple):
    """The reason for an upper bound on a grant's start: it must precede a later start or end of a grant.

    `reach` is the partial linearization, from `sweep`, that ends at that later start or end. `lease` is the grant whose
    lease must elapse in between. It is None if the bound comes from the token order across keys.
    """

    sweep: Sweep
    reach: PartialLinearization
    lease: Operation | None


class PartialLinearization(NamedTuple):
    """A valid placement of a key's grants, up to one grant's start or end (a *moment*), as a linked list.

    - `used`: how many acquires of unknown outcome it assumes to have been granted.
    - `latest`: the last history position at which the moment can lie.
    - `moment`: the moment's index in the sequence start of grant 1, end of grant 1, start of grant 2, ...
    - `unobserved`: the moment belongs to a grant that no client saw. It then has the index of the next observed moment.
    - `forced_by`: the operation whose result limits `latest`. None if the limit is the upper bound of this or a later
      moment.
    - `before`: the placement up to the previous moment.
    """

    used: int
    latest: int
    moment: int
    unobserved: bool
    forced_by: Operation | None
    before: PartialLinearization | None


class Frontier(NamedTuple):
    """The state of a sweep after a grant's start or end.

    `reaches` are the partial linearizations up to there. No later start or end can precede `not_before`.
    """

    reaches: tuple[PartialLinearization, ...]
    not_before: Bound


class UnknownAcquires(msgspec.Struct, frozen=True):
    """The acquires of unknown outcome: their invoke positions, and a function that returns the n-th of them."""

    invokes: Sequence[int]
    operation: Callable[[int], Operation]


class Refusal(msgspec.Struct, frozen=True):
    """Why a key is not linearizable: a grant's start or end fits at no position of the history.

    `moment` identifies that start or end, as in `PartialLinearization`. It is past the last token if an operation saw
    the lock held after the last grant must have ended. The moment cannot precede `not_before`, but each partial
    linearization in `candidates` requires it to.

    `token_evidence` may cover only some of the key's tokens. `starts` is set if it includes the first token, and `ends`
    if it includes the last. `owned` are the tokens that successful acquires returned.
    """

    token_evidence: Sequence[TokenEvidence]
    moment: int
    not_before: Bound
    candidates: tuple[PartialLinearization, ...]
    limits: Sequence[Bound]
    unknown: UnknownAcquires
    owned: frozenset[int]
    starts: bool = True
    ends: bool = True


def decide(operations: Sequence[Operation]) -> Duplicate | Refusal | None:
    """Return why one key's operations, given in invocation order, are not linearizable; None if they are."""
    facts = OperationIndex.of(operations)
    return facts.duplicate or Sweep(facts).run()


class Sweep:
    """The linearizability check of one key, in a single pass over its grants in token order.

    - `fronts[i]`: the partial linearizations that are still possible at the end of grant i.
    - `tops[2 * i]`, `tops[2 * i + 1]`: the one that places grant i's start, or its end, latest in the history.
    - `ended`: a linearization of the whole history, if there is one.
    """

    def __init__(
        self,
        facts: OperationIndex,
        *,
        limits: Sequence[Bound] | None = None,
        floors: Sequence[Bound] | None = None,
    ) -> None:
        """Prepare a sweep from the start of the history.

        `limits` and `floors` give the latest and earliest position of each grant's start and end. They add constraints
        from outside the key's own operations, and the caller must already have propagated each bound to the others.
        """
        self._facts = facts
        self._start = Frontier((PartialLinearization(0, START, -1, False, None, None),), NOT_BEFORE_START)
        self.fronts: list[Frontier] = []
        self._saw_held = Observations(facts.saw_held)
        self._saw_free = Observations(facts.saw_free)
        # The g-th unknown acquire cannot be used before the g-th invoke. Index 0 means that none is used.
        self._unknown = [START, *(operation.index for operation in facts.unknown)]
        self.limits: Sequence[Bound] = _limits(facts.token_evidence) if limits is None else limits
        self._floors = floors
        self._not_before = self._start.not_before
        self.token_evidence = facts.token_evidence
        self.tops: list[PartialLinearization] = []
        self.ended: PartialLinearization | None = None

    def again(self, limits: Sequence[Bound], first: int) -> Sweep:
        """Return a copy of this sweep with the tighter upper bounds `limits`, to be resumed at token index `first`."""
        other = copy(self)
        other.limits = limits
        other.fronts, other.tops, other.ended = self.fronts[:first], self.tops[: 2 * first], None
        return other

    def run(self) -> Refusal | None:
        """Check the tokens that have no entry in `fronts` yet. Return why the key is not linearizable, or None."""
        first = len(self.fronts)
        front = self.fronts[-1] if self.fronts else self._start
        reaches, self._not_before = list(front.reaches), front.not_before
        for number, evidence in enumerate(self._facts.token_evidence[first:], first):
            for moment, advance in ((2 * number, self._enter), (2 * number + 1, self._exit)):
                candidates = advance(reaches, evidence, moment)
                if self._floors is not None and self._floors[moment].gap > self._not_before.gap:
                    self._not_before = self._floors[moment]
                reaches = self._possible(candidates)
                if not reaches:
                    return self.refusal(moment, candidates, self._not_before)
                self.tops.append(reaches[-1])
            self.fronts.append(Frontier(tuple(reaches), self._not_before))
        moment = 2 * len(self._facts.token_evidence)
        candidates = self._stay_free(reaches, moment)
        if candidates[-1].latest == OPEN:
            self.ended = candidates[-1]
            return None
        return self.refusal(moment, candidates, self._not_before)

    def _possible(self, candidates: list[PartialLinearization]) -> list[PartialLinearization]:
        """Return the partial linearizations whose latest position is not before their earliest possible one."""
        lowest, unknown = self._not_before.gap, self._unknown
        return [reach for reach in candidates if lowest <= reach.latest and unknown[reach.used] <= reach.latest]

    def _enter(
        self, reaches: list[PartialLinearization], evidence: TokenEvidence, moment: int
    ) -> list[PartialLinearization]:
        candidates = self._stay_free(reaches, moment)
        if evidence.grant is not None:
            self._raise(evidence.grant)
            return candidates
        return [
            PartialLinearization(reach.used + 1, reach.latest, moment, False, reach.forced_by, reach.before)
            for reach in candidates
            if reach.used + 1 < len(self._unknown)
        ]

    def _exit(
        self, reaches: list[PartialLinearization], evidence: TokenEvidence, moment: int
    ) -> list[PartialLinearization]:
        if evidence.last_held is not None:
            self._raise(evidence.last_held)
        limit = self.limits[moment].gap
        refusals = Observations(evidence.refusals) if evidence.refusals else None
        candidates: list[PartialLinearization] = []
        for reach in reaches:
            leave = self._saw_free.leave(reach.latest)
            if refusals is not None:
                leave = min(leave, refusals.leave(reach.latest), key=_gap)
            keep(candidates, advance(reach, moment, leave, limit))
        return candidates

    def _stay_free(self, reaches: list[PartialLinearization], moment: int) -> list[PartialLinearization]:
        """Extend the partial linearizations `reaches` through a period in which the lock is free, up to `moment`.

        Grants that no client observed are inserted where they let that period end later.
        """
        limit = self.limits[moment].gap
        candidates: list[PartialLinearization] = []
        next_entry: PartialLinearization | None = None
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
            end = advance(entry, moment, self._saw_held.leave(entry.latest), limit)
            if keep(candidates, end) and end.latest < limit and entry.used + 1 < len(self._unknown):
                next_entry = self._unobserved(entry, end, moment, limit)
        return candidates

    def _unobserved(
        self, entry: PartialLinearization, end: PartialLinearization, moment: int, limit: int
    ) -> PartialLinearization | None:
        """Extend the partial linearization `entry` with a grant that no client observed.

        The grant starts at `end`, where the lock can stay free no longer, and lasts as long as possible. Return None if
        no acquire of unknown outcome was invoked early enough to have received it.
        """
        if self._unknown[entry.used + 1] > end.latest:
            return None
        taken = PartialLinearization(entry.used + 1, end.latest, moment, True, end.forced_by, entry)
        return advance(taken, moment, self._saw_free.leave(taken.latest), limit, unobserved=True)

    def _raise(self, operation: Operation) -> None:
        """Raise the lower bound on all remaining grant starts and ends to the invoke position of `operation`."""
        if operation.index > self._not_before.gap:
            self._not_before = Bound(operation.index, operation)

    def refusal(self, moment: int, candidates: Sequence[PartialLinearization], not_before: Bound) -> Refusal:
        unknown = UnknownAcquires(self._unknown[1:], self._facts.unknown.__getitem__)
        token_evidence = self._facts.token_evidence
        owned = frozenset(evidence.token for evidence in token_evidence if evidence.grant is not None)
        return Refusal(token_evidence, moment, not_before, tuple(candidates), self.limits, unknown, owned)


def _limits(token_evidence: Sequence[TokenEvidence]) -> list[Bound]:
    """Return the tightest upper bound on each grant's start and end, including those of all later ones."""
    limit = UNLIMITED
    limits = [limit]
    for evidence in reversed(token_evidence):
        for operation in (evidence.release, evidence.first_shown):
            if operation is not None and operation.end <= limit.gap:
                limit = Bound(operation.end - 1, operation)
            limits.append(limit)
    limits.reverse()
    return limits


def advance(
    reach: PartialLinearization, moment: int, leave: Exit, limit: int, *, unobserved: bool = False
) -> PartialLinearization:
    if leave.gap < limit:
        return PartialLinearization(reach.used, leave.gap, moment, unobserved, leave.by, reach)
    return PartialLinearization(reach.used, limit, moment, unobserved, None, reach)


def keep(candidates: list[PartialLinearization], reach: PartialLinearization) -> bool:
    """Add the partial linearization `reach` to the candidates unless it is dominated. Return whether it was added.

    It is dominated by a candidate that is at least as late and uses fewer acquires of unknown outcome.
    """
    if candidates and candidates[-1].latest >= reach.latest:
        return False
    candidates.append(reach)
    return True


def _gap(bound: Bound | Exit) -> int:
    return bound.gap
