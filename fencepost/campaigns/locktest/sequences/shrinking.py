"""Reduces a generated case that fails to its fewest actions, which then give the failure its cause.

One bug fails many sequences, and another seed finds others. So that it has one ID:

1. A failure whose cause a listed case or a reduced one has shown is that failure again.
2. So is one with the symptom of a reduced sequence, if it has all of that sequence's topics.
3. Any other is reduced: first to a single action and what sets it up, and then by one action at a time. The candidates
   of a round run in parallel. Only one failure of a claim is reduced at a time, since it may explain the others.
4. Those of a claim that are not reduced when the test ends share one cause, whatever their actions.

Only the reduced case is confirmed by a rerun.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from fencepost.campaigns.locktest.cases.baseline_cases import SEQUENCES
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.judging.run_log import Run, RunLog
from fencepost.campaigns.locktest.sequences import actions
from fencepost.campaigns.locktest.sequences.model import Traits
from fencepost.campaigns.locktest.sequences.recipes import Recipe


class _Failed(NamedTuple):
    recipe: Recipe
    run: Run
    cause: Cause
    kind: str | None

    def looks_like(self, other: _Failed) -> bool:
        if self.cause.late is not None:  # a request is to blame
            return self.cause == other.cause
        return (self.cause.claim, self.kind) == (other.cause.claim, other.kind)


def _failures(recipe: Recipe, runs: Iterable[Run]) -> list[_Failed]:
    return [_Failed(recipe, run, cause, one.data.get("kind")) for run in runs for cause, one in run.causes.items()]


def _listed(log: RunLog) -> set[Cause]:
    return {cause for run in log.runs if not run.attempt.case.generated for cause in run.causes}


def conclude(log: RunLog) -> None:
    """Give their causes to the failed sequences that the end of a test has cut short, or left no time to reduce."""
    known = _listed(log) | log.reduced.keys()
    for run in (one for one in log.runs if one.attempt.case.generated and one.confirms is None):
        own = actions.topics(actions.parse(run.name))
        for cause in [one for one in run.causes if one.late is None and one not in known]:
            alike = (one for one in log.reduced if (one.claim, one.late) == (cause.claim, None))
            roots = (one for one in alike if log.reduced[one] <= own)
            run.attribute(cause, next(roots, Cause(cause.claim, SEQUENCES)))


class Shrinker:
    """`runs_of` returns the runs of a recipe, or plans it and returns None until it has run."""

    def __init__(self, traits: Traits, log: RunLog, runs_of: Callable[[Recipe], Sequence[Run] | None]) -> None:
        self._traits = traits
        self._log = log
        self._runs_of = runs_of
        self._waiting: list[_Failed] = []
        #: By claim: the failure that is being reduced, followed by its reductions so far.
        self._chains: dict[str, list[_Failed]] = {}
        self._reduced: list[_Failed] = []

    def add(self, recipe: Recipe, runs: Iterable[Run]) -> None:
        self._waiting += _failures(recipe, runs)

    def needs(self, name: str) -> bool:
        """Return whether a case is a reduced failure, or may yet become one."""
        return any(one.run.name == name for one in (*self._waiting, *self._reduced))

    def advance(self) -> list[Run]:
        """Plan the next candidates, and return the runs that have now proved to have the fewest actions."""
        known = len(self._reduced)
        while self._waiting:
            listed = _listed(self._log)
            self._waiting = [one for one in self._waiting if one.cause not in listed and not self._attribute(one)]
            self._chains = {claim: chain for claim, chain in self._chains.items() if chain[0] in self._waiting}
            for failed in sorted(self._waiting, key=lambda one: one.recipe.size):
                self._chains.setdefault(failed.cause.claim, [failed])
            if (chain := next(filter(self._reduce, self._chains.values()), None)) is None:
                break
            self._reduced.append(chain[-1])
            self._log.reduced[chain[-1].cause] = actions.topics(chain[-1].recipe.moves)
            self._waiting = [one for one in self._waiting if one not in chain]
            for longer in chain:
                longer.run.attribute(longer.cause, chain[-1].cause)
        return [one.run for one in self._reduced[known:]]

    def _attribute(self, failed: _Failed) -> bool:
        """Give a failure the cause of the reduced one that explains it. Return whether there is one."""
        for reduced in self._reduced:
            topics = actions.topics(reduced.recipe.moves)
            contains = topics and topics <= actions.topics(failed.recipe.moves) and not reduced.recipe.aims
            if failed.cause == reduced.cause or (contains and failed.looks_like(reduced)):
                failed.run.attribute(failed.cause, reduced.cause)
                return True
        return False

    def _reduce(self, chain: list[_Failed]) -> bool:
        """Extend a chain as far as the finished runs allow. Return whether it ends with the fewest actions."""
        failed = chain[-1]
        for candidates in (failed.recipe.slices(self._traits), failed.recipe.reductions(self._traits)):
            results = [(one, self._runs_of(one)) for one in sorted(candidates, key=lambda one: one.size)]
            for recipe, runs in results:
                if runs is None:
                    return False
                if (smaller := next(filter(failed.looks_like, _failures(recipe, runs)), None)) is not None:
                    chain.append(smaller)
                    return self._reduce(chain)
        return True
