"""The corpus: a few runs that reach much of what thousands did, kept from one search for the next.

Problem. Most bugs show within some dozen runs, before a search has learned anything. But a node with a new bug does
what the sound one did until it meets the bug, so the run that took the sound node to a rare state takes it there too.

Runs are chosen one by one, each time the one that adds most for its effort (greedy set cover), and are tried in that
order. An edge counts for less with every chosen run that has it, but not for nothing: to reach a bug is not yet to show
it. Only valid runs of the true node are taken, so a corpus knows of no mutant.

On disk it is a folder of scenarios. Where a change of the node gives them other histories they are still sound plans,
though no longer picked ones.
"""

from __future__ import annotations

import heapq
import math
from collections import Counter
from collections.abc import Sequence
from importlib import resources
from pathlib import Path
from typing import NamedTuple

from checker.verdict import Verdict
from cluster.places.sim.coverage_ids import family_of
from fencepost.files import write_text
from fencepost.scenario import Scenario, dump
from fencepost.search.fuzz import Ran

#: So many runs are a corpus.
SIZE = 40

#: When so many runs are at hand, all but the best tenth are forgotten.
CANDIDATES_MAX = 2_000

#: What is left of an edge's worth when a run that has it is chosen.
WEAR = 0.5


class Candidate(NamedTuple):
    plan: Scenario
    edges: frozenset[int]
    effort: int


def shipped() -> Path:
    return Path(str(resources.files("workloads"))) / "corpus"


def file_in(folder: Path, number: int) -> Path:
    return folder / f"kept-{number:02}.yaml"


def files(folder: Path) -> list[Path]:
    """The best first; none where there is no such folder."""
    return sorted(folder.glob("kept-[0-9][0-9].yaml"))


def write(folder: Path, plans: Sequence[Scenario]) -> None:
    """Instead of the corpus that is there; other files stay. Raises OSError."""
    named = {file_in(folder, number): plan for number, plan in enumerate(plans, 1)}
    for file, plan in named.items():
        write_text(file, dump(plan))
    for file in set(files(folder)) - named.keys():
        file.unlink()


class CorpusMinimizer:
    """Takes any number of runs, and tells the best."""

    def __init__(self) -> None:
        self._candidates: list[Candidate] = []
        self._reached: set[int] = set()

    def add(self, ran: Ran) -> None:
        if ran.plan is None or ran.plan.mutant is not None or ran.verdict != Verdict.VALID:
            return
        self._reached |= ran.edges
        self._candidates.append(Candidate(ran.plan, ran.edges, ran.effort))
        if len(self._candidates) >= CANDIDATES_MAX:
            self._candidates = self._best(CANDIDATES_MAX // 10)

    def plans(self) -> list[Scenario]:
        """The best first."""
        return [one.plan for one in self._best(SIZE)]

    def _best(self, count: int) -> list[Candidate]:
        worth = self._worth()

        def rank(number: int) -> tuple[float, int]:
            one = self._candidates[number]
            return -math.fsum(map(worth.__getitem__, one.edges)) / one.effort, number

        # Worth only falls, so a run that is still ahead when it is ranked anew is the best.
        ranks = sorted(map(rank, range(len(self._candidates))))
        chosen: list[Candidate] = []
        while ranks and len(chosen) < count:
            now = rank(heapq.heappop(ranks)[1])
            if ranks and now > ranks[0]:
                heapq.heappush(ranks, now)
            elif (one := self._candidates[now[1]]) not in chosen:
                chosen.append(one)
                for edge in one.edges:
                    worth[edge] *= WEAR
        return chosen

    def _worth(self) -> dict[int, float]:
        """All families are worth the same."""
        sizes = Counter(map(family_of, self._reached))
        return {edge: 1 / sizes[family_of(edge)] for edge in self._reached}
