"""Searches for the shortest story that shows a bug every time.

Starting a cluster costs more than a story does, so the search takes few, large steps:

1. It tries the drafts in turn, from the narrowest, until one shows the bug. If that took several rounds, and the next
   draft takes one, it prefers the next.
2. It drops that story's faults, or weakens them, as long as the bug still shows. What could not be dropped or weakened
   is the evidence for the bug's cause.
3. It repeats the result on fresh clusters. If that misses the bug even once, it goes on with the next draft.

A story repeats on its cluster until it fails. That costs nothing if it fails at once, and it makes up for elections
that go the other way, and for races. The stored number of rounds follows from the rounds that were needed.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from fencepost.replays.reduction.outline import WEAKER, Outline
from fencepost.replays.trial import Shown
from nemesis.spec import FaultSpec

Run = TypeVar("Run")

#: The fresh clusters on which a story must fail to count as reliable.
RUNS = 3
#: The share of its replays in which a story may miss the bug.
MISSES = 0.01
#: About how long the rounds of a story may take before it counts as not failing, without and with a load.
ROUNDS_S, ROUNDS_UNDER_LOAD_S = 20, 60


class OutOfTimeError(Exception):
    """No further run fits into the time, or the user has interrupted."""


@dataclass(frozen=True, slots=True)
class Performance(Generic[Run]):
    """One run of a story on a fresh cluster, and the number of rounds that it needed."""

    shown: Shown
    rounds: int = 0
    run: Run | None = None


#: Runs an outline for at most so many rounds; the text says what is being tried. Raises OutOfTimeError.
Perform = Callable[[Outline, int, str], Performance[Run]]


@dataclass(slots=True)
class Story(Generic[Run]):
    """An outline that has shown the bug in the first of its `performances`."""

    outline: Outline
    performances: list[Performance[Run]]
    #: What each simpler outline showed.
    simpler: dict[Outline, Shown] = field(default_factory=dict)

    @property
    def seen(self) -> int:
        return sum(performance.shown is Shown.SAME_BUG for performance in self.performances)

    @property
    def was_late(self) -> bool:
        """Whether its first run needed several rounds."""
        return self.performances[0].rounds > 1

    @property
    def rate(self) -> float:
        return self.seen / len(self.performances)

    @property
    def rounds(self) -> int:
        """The rounds that a replay needs. Laplace's rule keeps a few failures from implying certainty."""
        played = [performance.rounds for performance in self.performances]
        chance = (self.seen + 1) / (sum(played) + 2)
        return max(*played, math.ceil(math.log(MISSES) / math.log(1 - chance)))

    @property
    def needs(self) -> tuple[str, ...]:
        """The kinds of fault of which each was dropped in a run that passed."""
        faults = self.outline.faults
        unproven = {fault.spec.fault for fault in faults if not self._passed(self.outline.without([fault]))}
        return tuple(dict.fromkeys(fault.spec.fault for fault in faults if fault.spec.fault not in unproven))

    @property
    def not_with(self) -> tuple[str, ...]:
        """The milder kinds of fault with which every run passed."""
        weakened = list(_weakened(self.outline))
        unproven = {kind for kind, outline in weakened if not self._passed(outline)}
        return tuple(dict.fromkeys(kind for kind, _ in weakened if kind not in unproven))

    def _passed(self, outline: Outline) -> bool:
        # If the story itself sometimes passes, another pass shows nothing.
        return self.rate == 1 and self.simpler.get(outline) is Shown.NOTHING


def reduce(drafts: Sequence[Outline], perform: Perform[Run]) -> Story[Run] | None:
    """Return the most reliable story found in time; None unless one failed in most of its runs."""
    search = _Search(perform)
    with contextlib.suppress(OutOfTimeError):
        for story in search.failing(drafts):
            if (reliable := search.reliable_form(story)) is not None:
                return reliable
        search.measure_unreliable()
    usable = [story for story in search.stories if story.rate > 1 / 2]
    return max(reversed(usable), key=lambda story: story.rate, default=None)


class _Search(Generic[Run]):
    def __init__(self, perform: Perform[Run]) -> None:
        self._perform = perform
        self._shown: dict[Outline, Shown] = {}
        self.stories: list[Story[Run]] = []

    def failing(self, drafts: Sequence[Outline]) -> Iterator[Story[Run]]:
        """Yield the drafts that show the bug, trying each only when it is needed."""
        pending = list(drafts)
        while pending:
            stories = self._of_draft(pending.pop(0))
            # A late failure may be luck, which takes many rounds to find out. Under load, it is the rule.
            if any(story.was_late for story in stories) and pending and not pending[0].under_load:
                stories += self._of_draft(pending.pop(0))
            yield from sorted(stories, key=lambda story: story.was_late)

    def _of_draft(self, draft: Outline) -> list[Story[Run]]:
        story = self._tried(draft, _rounds(draft), draft.summary)
        return [] if story is None else [story]

    def reliable_form(self, story: Story[Run]) -> Story[Run] | None:
        found = [story]
        while (simpler := self._simplified(found[-1])) is not None:
            found.append(simpler)
        # A simpler story may have failed by luck, where the one before it fails every time.
        return next(filter(self._is_reliable, reversed(found)), None)

    def _simplified(self, story: Story[Run]) -> Story[Run] | None:
        rounds = story.rounds if story.was_late else _rounds(story.outline)
        attempts = (self._tried(outline, rounds, what) for what, outline in _simpler(story.outline))
        return next(filter(None, attempts), None)

    def _tried(self, outline: Outline, rounds: int, what: str) -> Story[Run] | None:
        if outline in self._shown:
            return None
        performance = self._perform(outline, rounds, what)
        self._shown[outline] = performance.shown
        if performance.shown is not Shown.SAME_BUG:
            return None
        self.stories.append(Story(outline, [performance], self._shown))
        return self.stories[-1]

    def _is_reliable(self, story: Story[Run]) -> bool:
        # A miss plays every round, so other drafts come first. Those under load are the last resort.
        while len(story.performances) < RUNS and (story.rate == 1 or story.outline.under_load):
            self._repeat(story)
        return story.rate == 1

    def measure_unreliable(self) -> None:
        """Complete the runs of the stories that have missed the bug, since there is no better one."""
        for story in reversed(self.stories):
            while len(story.performances) < RUNS:
                self._repeat(story)

    def _repeat(self, story: Story[Run]) -> None:
        story.performances.append(self._perform(story.outline, story.rounds, f"{story.outline.summary}, again"))


def _rounds(outline: Outline) -> int:
    least = 2 if outline.elections else len(outline.nodes)  # without a leader probe, each node takes the first role
    return max(least, int((ROUNDS_UNDER_LOAD_S if outline.under_load else ROUNDS_S) / (1 + outline.seconds)))


def _simpler(outline: Outline) -> Iterator[tuple[str, Outline]]:
    """Yield simpler outlines with what they change, the largest cuts first."""
    faults = outline.faults
    if not all(call.is_cited for call in outline.calls):
        yield "with fewer calls", outline.only_cited()
    if len(faults) > 3:
        yield "with only the later faults", outline.without(faults[: len(faults) // 2])
        yield "with only the earlier faults", outline.without(faults[len(faults) // 2 :])
    for kind, weakened in _weakened(outline):
        yield f"with only a {kind} instead", weakened
    for position, fault in enumerate(faults, 1):
        yield f"without fault {position}, a {fault.spec.fault}", outline.without([fault])


def _weakened(outline: Outline) -> Iterator[tuple[str, Outline]]:
    for fault in outline.faults:
        if (kind := WEAKER.get(fault.spec.fault)) is not None:
            yield kind, outline.with_spec(fault, FaultSpec(kind, fault.targets))
