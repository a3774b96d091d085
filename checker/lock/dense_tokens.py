"""Decides whether one key's history is linearizable as a lock with dense tokens: each grant takes the next number.

A token is *shown* if a successful operation proves that it was granted; other grants are *unobserved*. Every token
between two shown ones was granted to one of the key's acquires of unknown outcome ("unknown acquires"). The sweep of
`checker.lock.sweep` applies, with three differences:

* A token between two shown ones is treated like a shown token without a successful acquire: it needs an unknown
  acquire. The only evidence about it is the `not-held` failures that name it.
* No unobserved grant lies between shown tokens, because no number is left for it.
* The history need not start with the service, so any number m of unobserved grants may precede the first shown token t,
  with the tokens t - m to t - 1. Every m is tried until a larger one cannot delay `enter t` further. After the last
  shown token, unobserved grants follow as the sweep needs them; the k-th has the token last + k.

Because an unobserved grant has a definite token here, a `not-held` failure for that token can contradict it. As in the
sweep, later moments and fewer unknown acquires are never worse, so one latest moment per number of unknown acquires
suffices, and the verdict is exact. It assumes that the history contains every acquire of the key: an unrecorded grant
leaves a gap.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

from msgspec.structs import replace

from checker.lock.operation_index import Duplicate, Observations, OperationIndex, TokenEvidence
from checker.lock.sweep import PartialLinearization, Refusal, Sweep, advance, keep
from checker.operations import OPEN, Operation


def decide(operations: Sequence[Operation]) -> Duplicate | Refusal | None:
    """Return why one key's operations, given in invocation order, are not linearizable; None if they are."""
    facts = OperationIndex.of(operations)
    return facts.duplicate or sweep_of(facts).run()


def sweep_of(facts: OperationIndex) -> Sweep:
    if not facts.token_evidence:
        # No token is known, so none can be missing.
        return Sweep(facts)
    return _Dense(replace(facts, token_evidence=list(_filled(facts))))


def _filled(facts: OperationIndex) -> Iterator[TokenEvidence]:
    """Yield the evidence for each token from the smallest to the largest in the history, including missing tokens.

    Each missing token needs its own acquire of unknown outcome. One missing token too many already proves a violation,
    so no more than that are yielded.
    """
    left = len(facts.unknown) + 1
    for one, other in pairwise(facts.token_evidence):
        yield one
        for token in range(one.token + 1, min(other.token, one.token + 1 + left)):
            yield TokenEvidence(token, refusals=facts.refused.get(token))
            left -= 1
    yield facts.token_evidence[-1]


class _Dense(Sweep):
    def _stay_free(self, reaches: list[PartialLinearization], moment: int) -> list[PartialLinearization]:
        candidates: list[PartialLinearization] = []
        if moment == 0:
            for count in range(len(self._unknown)):
                for reach in reaches:
                    self._before_all(reach, count, candidates)
                if candidates and candidates[-1].latest == self.limits[0].gap:
                    break
            return candidates
        limit = self.limits[moment].gap
        ends = [advance(reach, moment, self._saw_held.leave(reach.latest), limit) for reach in reaches]
        if moment == 2 * len(self.token_evidence):
            ends = [end for reach in reaches for end in self._after_all(reach, moment)]
            ends.sort(key=lambda end: (end.used, -end.latest))
        for end in ends:
            keep(candidates, end)
        return candidates

    def _before_all(self, reach: PartialLinearization, count: int, candidates: list[PartialLinearization]) -> None:
        """Add to `candidates` a partial linearization with `count` unobserved grants before the first observed one."""
        limit = self.limits[0].gap
        for token in range(self.token_evidence[0].token - count, self.token_evidence[0].token):
            unobserved = self._numbered(reach, token, 0, limit)
            if unobserved is None:
                return
            reach = unobserved
        keep(candidates, advance(reach, 0, self._saw_held.leave(reach.latest), limit))

    def _after_all(self, reach: PartialLinearization, moment: int) -> Iterator[PartialLinearization]:
        """Extend `reach` past the last observed grant, yielding one partial linearization per number of extra grants.

        The extra grants (0, 1, 2, ...) are ones that no client observed. In each result, the lock then stays free for
        as long as possible.
        """
        token = self.token_evidence[-1].token
        entry: PartialLinearization | None = reach
        while entry is not None:
            end = advance(entry, moment, self._saw_held.leave(entry.latest), OPEN)
            yield end
            if end.latest == OPEN:
                return
            token += 1
            entry = self._numbered(entry, token, moment, OPEN)

    def _numbered(
        self, reach: PartialLinearization, token: int, moment: int, limit: int
    ) -> PartialLinearization | None:
        """Extend the partial linearization `reach` with a grant of `token` that no client observed.

        The grant is placed as late as possible. Return None if no acquire of unknown outcome can have received that
        token.
        """
        if reach.used + 1 >= len(self._unknown):
            return None
        taken = advance(reach, moment, self._saw_held.leave(reach.latest), limit)
        if self._unknown[reach.used + 1] > taken.latest:
            return None
        leave = self._saw_free.leave(taken.latest)
        refusals = self._facts.refused.get(token)
        if refusals is not None:
            leave = min(leave, Observations(refusals).leave(taken.latest), key=lambda found: found.gap)
        held = PartialLinearization(reach.used + 1, taken.latest, moment, True, taken.forced_by, reach)
        return advance(held, moment, leave, limit, unobserved=True)
