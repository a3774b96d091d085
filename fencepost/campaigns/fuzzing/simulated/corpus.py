"""The fuzzing corpus: a few scenarios that together reach most of the coverage of thousands of runs.

The corpus is saved so that the next search starts from it. Most bugs show within a few dozen runs, too soon for a
coverage-guided search to learn anything by itself. A saved scenario helps at once: a node with a new bug behaves like
the correct one until it hits the bug, so a scenario that once reached a rare state will reach it again.

Runs are chosen by greedy set cover, by coverage added per unit of cost, and are replayed in that order. A coverage
edge's value decays with each chosen run that reaches it, but never to zero, because reaching a bug does not always
expose it. Only valid runs of the unmodified node are used, so the corpus is not tuned to any mutant.

On disk the corpus is a directory of scenarios. If a change to the node alters their histories, they remain valid
scenarios but are no longer an optimal selection.
"""

from __future__ import annotations

import heapq
import math
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from checker.verdict import Verdict
from cluster.places.sim.coverage_ids import family_of
from fencepost.basics.atomic_files import write_text
from fencepost.campaigns.fuzzing.simulated.fuzz import JobResult
from fencepost.scenario import Scenario, dump
from fencepost.scenario.shipped import HOME

#: The number of runs in a corpus.
SIZE = 40

#: At this many candidates, all but the best tenth are dropped.
CANDIDATES_MAX = 2_000

#: The factor applied to an edge's value when a run that has it is chosen.
DECAY = 0.5


class Candidate(NamedTuple):
    plan: Scenario
    edges: frozenset[int]
    effort: int


def shipped() -> Path:
    return HOME / "corpus"


def file_in(folder: Path, number: int) -> Path:
    return folder / f"kept-{number:02}.yaml"


def files(folder: Path) -> list[Path]:
    """Return the corpus files, best first; none if the directory does not exist."""
    return sorted(folder.glob("kept-[0-9][0-9].yaml"))


def write(folder: Path, plans: Sequence[Scenario]) -> None:
    """Replace the corpus in `folder`, leaving other files alone. Raises OSError."""
    named = {file_in(folder, number): plan for number, plan in enumerate(plans, 1)}
    for file, plan in named.items():
        write_text(file, dump(plan))
    for file in set(files(folder)) - named.keys():
        file.unlink()


class CorpusMinimizer:
    """Collects runs and selects the best of them as a corpus."""

    def __init__(self) -> None:
        self._candidates: list[Candidate] = []
        self._reached: set[int] = set()

    def add(self, ran: JobResult) -> None:
        if ran.plan is None or ran.plan.mutant is not None or ran.verdict != Verdict.VALID:
            return
        self._reached |= ran.edges
        self._candidates.append(Candidate(ran.plan, ran.edges, ran.effort))
        if len(self._candidates) >= CANDIDATES_MAX:
            self._candidates = self._best(CANDIDATES_MAX // 10)

    def plans(self) -> list[Scenario]:
        """Return the selected scenarios, best first."""
        return [one.plan for one in self._best(SIZE)]

    def _best(self, count: int) -> list[Candidate]:
        worth = self._worth()

        def rank(number: int) -> tuple[float, int]:
            one = self._candidates[number]
            return -math.fsum(map(worth.__getitem__, one.edges)) / one.effort, number

        # Values only fall, so a run that still leads after being ranked again is the best.
        ranks = sorted(map(rank, range(len(self._candidates))))
        chosen: list[Candidate] = []
        while ranks and len(chosen) < count:
            now = rank(heapq.heappop(ranks)[1])
            if ranks and now > ranks[0]:
                heapq.heappush(ranks, now)
            elif (one := self._candidates[now[1]]) not in chosen:
                chosen.append(one)
                for edge in one.edges:
                    worth[edge] *= DECAY
        return chosen

    def _worth(self) -> dict[int, float]:
        """Return each coverage edge's initial value, such that every `Family` of edges has the same total."""
        sizes = Counter(map(family_of, self._reached))
        return {edge: 1 / sizes[family_of(edge)] for edge in self._reached}
