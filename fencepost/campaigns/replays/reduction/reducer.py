"""Searches for the shortest story that shows a bug every time.

Starting a cluster costs more than a story does, so the search takes few, large steps:

1. It tries the drafts in turn, until one shows the bug. If that took several rounds, and the next draft takes one, it
   prefers the next. A run that was a story is its own first draft.
2. It drops that story's other writes, calls and faults, or weakens the faults, as long as the bug still shows and time
   is left for the next step.
3. It repeats the result on fresh clusters. If that is not reliable, it goes back, and then on with the next draft.
4. What could not be dropped or weakened may be the bug's cause. Those trials are repeated to rule out luck.

A story repeats on its cluster until it fails. That costs nothing if it fails at once, and it makes up for elections
that go the other way, and for races. But the rounds on one cluster share its timing, so some clusters never fail. A
story that has needed a second round is therefore reliable only if it fails on nine of ten.

The search takes one result at a time, and announces the runs that would follow. `lookahead` may start those early.
"""

from __future__ import annotations

import contextlib
import math
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Generic, TypeVar

from fencepost.campaigns.replays.reduction.lookahead import Wanted
from fencepost.campaigns.replays.reduction.outline import WEAKER, Fault, Outline, Part
from fencepost.campaigns.replays.trial import Shown
from fencepost.results.evidence import SAMPLE, ReplayCounts, Risk
from nemesis.spec import FaultSpec

Run = TypeVar("Run")

#: The fresh clusters for a story that depends on chance, and how many of them may miss the bug.
LARGE_SAMPLE, MISSES_MAX = 10, 1
#: The share of its replays in which a story may run out of rounds.
TOO_FEW_ROUNDS = 0.01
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


@dataclass(frozen=True, slots=True)
class Economy(Generic[Run]):
    """What lets a reduction save runs. By default, it saves none."""

    has_time_for: Callable[[int], bool] = lambda _: True
    #: Notes that a draft has not led to a reliable story.
    give_up: Callable[[Outline], None] = lambda _: None
    #: Whether the report would say more if the story's faults were shown to be needed.
    needs_experiment: Callable[[Story[Run]], bool] = lambda _: True
    #: Announces the next runs, in their order, unless a result changes the plan.
    foresee: Callable[[Sequence[Wanted[Outline]]], None] = lambda _: None


@dataclass(slots=True)
class Story(Generic[Run]):
    """An outline that has shown the bug in the first of its `performances`."""

    outline: Outline
    performances: list[Performance[Run]]
    #: What each simpler outline showed in each of its runs.
    simpler: dict[Outline, list[Shown]] = field(default_factory=dict)

    @property
    def failures(self) -> list[Performance[Run]]:
        return [performance for performance in self.performances if performance.shown is Shown.SAME_BUG]

    @property
    def seen(self) -> int:
        return len(self.failures)

    @property
    def has_recurred(self) -> bool:
        """Whether two fresh clusters have shown the bug, with this story or with one that led to it."""
        return self.seen > 1 or sum(Shown.SAME_BUG in shown for shown in self.simpler.values()) > 1

    @property
    def misses(self) -> int:
        return len(self.performances) - self.seen

    @property
    def was_late(self) -> bool:
        """Whether a failure has needed several rounds."""
        return any(failure.rounds > 1 for failure in self.failures)

    @property
    def sample(self) -> int:
        """The number of fresh clusters that show whether it is reliable."""
        return LARGE_SAMPLE if self.was_late or self.misses or _has_load(self.outline) else SAMPLE

    @property
    def is_reliable(self) -> bool:
        return len(self.performances) >= self.sample and self.misses <= MISSES_MAX

    @property
    def rate(self) -> float:
        return self.seen / len(self.performances)

    @property
    def rounds(self) -> int:
        """The rounds that a replay needs on a cluster that can fail. Laplace's rule allows for the small sample."""
        if self.outline.shows_at_end:
            return usual_rounds(self.outline)
        played = [failure.rounds for failure in self.failures]
        chance = (self.seen + 1) / (sum(played) + 2)
        return max(*played, math.ceil(math.log(TOO_FEW_ROUNDS) / math.log(1 - chance)))

    @property
    def needs(self) -> tuple[str, ...]:
        """The kinds of fault without any one of which the bug is gone."""
        return self._proven(list(_dropped(self.outline)))

    @property
    def not_with(self) -> tuple[str, ...]:
        """The milder kinds of fault with which the bug is gone."""
        return self._proven(list(weakened(self.outline)))

    def _proven(self, controls: Sequence[tuple[str, Outline]]) -> tuple[str, ...]:
        unproven = {kind for kind, outline in controls if self.clean_runs_left(outline) != 0}
        return tuple(dict.fromkeys(kind for kind, _ in controls if kind not in unproven))

    def clean_runs_left(self, control: Outline) -> int | None:
        """Return how many further runs of a simpler outline must pass; None if one of its runs has not.

        If the story itself sometimes passes, a fault may only make the bug likelier.
        """
        shown = self.simpler.get(control, [])
        if self.misses or any(result is not Shown.NOTHING for result in shown):
            return None
        return ReplayCounts(self.seen, len(self.performances), len(shown)).runs_left(Risk.CAUSE)


def reduce(drafts: Sequence[Outline], perform: Perform[Run], economy: Economy[Run] | None = None) -> Story[Run] | None:
    """Return the most reliable story found in time; None unless one failed in most of its runs."""
    economy = economy or Economy()
    search = _Search(perform, economy)
    with contextlib.suppress(OutOfTimeError):
        for story in search.failing(drafts):
            if (reliable := search.reliable_form(story)) is not None:
                search.test_faults(reliable)
                return reliable
            economy.give_up(story.outline)
        search.measure_unreliable()
    usable = [story for story in search.stories if story.rate > 1 / 2]
    # By Laplace's rule, so that one lucky run does not beat eight of ten.
    return max(reversed(usable), key=lambda story: (story.seen + 1) / (len(story.performances) + 2), default=None)


class _Search(Generic[Run]):
    def __init__(self, perform: Perform[Run], economy: Economy[Run]) -> None:
        self._perform = perform
        self._economy = economy
        self._shown: dict[Outline, list[Shown]] = {}
        self.stories: list[Story[Run]] = []

    def failing(self, drafts: Sequence[Outline]) -> Iterator[Story[Run]]:
        """Yield the drafts that show the bug, trying each only when it is needed."""
        pending = list(dict.fromkeys(drafts))
        while pending:
            # The first draft mostly shows the bug, so the others wait for it.
            untried = [draft for draft in pending if self._shown and draft not in self._shown]
            self._economy.foresee([Wanted(draft, usual_rounds(draft)) for draft in untried])
            stories = self._of_draft(pending.pop(0))
            # A late failure may be luck, which takes many rounds to find out. Under load, it is the rule.
            if any(story.was_late for story in stories) and pending and not pending[0].under_load:
                stories += self._of_draft(pending.pop(0))
            yield from sorted(stories, key=lambda story: story.was_late)

    def _of_draft(self, draft: Outline) -> list[Story[Run]]:
        story = self._tried(draft, usual_rounds(draft), draft.summary)
        if story is None and self._shown[draft] != [Shown.NO_VERDICT]:  # a cluster that did not start has tried nothing
            self._economy.give_up(draft)
        return [] if story is None else [story]

    def reliable_form(self, story: Story[Run]) -> Story[Run] | None:
        found = [story]
        needed: set[Hashable] = set()
        while (simpler := self._simplified(found[-1], needed)) is not None:
            found.append(simpler)
        # A simpler story may have failed by luck, where the one before it fails every time.
        return next(filter(self._is_reliable, reversed(found)), None)

    def _simplified(self, story: Story[Run], needed: set[Hashable]) -> Story[Run] | None:
        """Return a simpler story that fails. A part that a longer story `needed` is not tried again."""
        steps = list(simplifications(story.outline))
        untried = dict.fromkeys(outline for part, _, outline in steps if part not in needed)
        trials = [Wanted(outline, _control_rounds(story, outline)) for outline in untried if outline not in self._shown]
        self._economy.foresee([*trials, *_repeats(story, story.sample)])
        for part, what, outline in steps:
            if not self._economy.has_time_for(SAMPLE):
                break
            if part in needed or outline == story.outline:
                continue
            if simpler := self._tried(outline, _control_rounds(story, outline), what):
                return simpler
            needed.add(part)
        return None

    def _tried(self, outline: Outline, rounds: int, what: str) -> Story[Run] | None:
        if outline in self._shown:
            return None
        performance = self._perform(outline, rounds, what)
        self._shown[outline] = [performance.shown]
        if performance.shown is not Shown.SAME_BUG:
            return None
        self.stories.append(Story(outline, [performance], self._shown))
        return self.stories[-1]

    def _is_reliable(self, story: Story[Run]) -> bool:
        # A miss plays every round, so after an early one the other drafts come first.
        while len(story.performances) < story.sample and story.misses <= (MISSES_MAX if story.seen >= SAMPLE else 0):
            self._repeat(story, story.sample)
        return story.is_reliable

    def measure_unreliable(self) -> None:
        """Complete the runs of the stories that have missed the bug, since there is no better one."""
        for story in reversed(self.stories):
            while len(story.performances) < story.sample and story.misses <= MISSES_MAX:
                self._repeat(story, story.sample)
            if story.is_reliable:
                return

    def _repeat(self, story: Story[Run], runs: int) -> None:
        """Run the story once more, on its way to so many runs."""
        self._economy.foresee(_repeats(story, runs))
        story.performances.append(self._perform(story.outline, story.rounds, f"{story.outline.summary}, again"))

    def test_faults(self, story: Story[Run]) -> None:
        """Run the story without each fault, and with a milder one, until the bug is gone there or the time is up."""
        if not self._economy.needs_experiment(story):
            return
        controls = [(f"without the {kind}", outline) for kind, outline in _dropped(story.outline)]
        controls += [(f"with only a {kind} instead", outline) for kind, outline in weakened(story.outline)]
        with contextlib.suppress(OutOfTimeError):
            # The story was chosen for failing. These runs are free of that bias, and each control then needs fewer.
            while controls and not story.misses and story.seen < 2 * SAMPLE:
                self._repeat(story, 2 * SAMPLE)
            for what, outline in controls:
                while story.clean_runs_left(outline):
                    left = [control for _, control in controls for _ in range(story.clean_runs_left(control) or 0)]
                    self._economy.foresee([Wanted(control, _control_rounds(story, control)) for control in left])
                    performance = self._perform(outline, _control_rounds(story, outline), f"{what}, to test the cause")
                    self._shown.setdefault(outline, []).append(performance.shown)


def _repeats(story: Story[Run], runs: int) -> list[Wanted[Outline]]:
    return [Wanted(story.outline, story.rounds)] * (runs - len(story.performances))


def _has_load(outline: Outline) -> bool:
    return outline.under_load if outline.written is None else outline.written.has_load


def _control_rounds(story: Story[Run], simpler: Outline) -> int:
    return story.rounds if story.was_late else usual_rounds(simpler)


def rounds_min(outline: Outline) -> int:
    """Return the rounds that give an outline its chance, however long they take."""
    if not outline.elections:  # without a leader probe, each node takes the first role
        return len(outline.nodes)
    return 2 if outline.elections[1:] else 1


def rounds_s(outline: Outline) -> float:
    return ROUNDS_UNDER_LOAD_S if outline.under_load else ROUNDS_S


def usual_rounds(outline: Outline) -> int:
    """Return the rounds of an outline that has yet to show the bug."""
    if outline.written is not None:
        return outline.written.rounds
    if outline.shows_at_end:  # a further round may repair the damage before anything looks for it
        return 1
    return max(rounds_min(outline), int(rounds_s(outline) / (1 + outline.seconds)))


def simplifications(outline: Outline) -> Iterator[tuple[Hashable, str, Outline]]:
    """Yield the part that is changed, a description and the simpler outline; the largest cuts first."""
    if outline.written is not None:
        yield from _of_written(outline)
        return
    faults = outline.faults
    single_writes = tuple(replace(writes, turns=1) for writes in outline.writes if writes.is_answered)
    general = {
        "without the other writes": replace(outline, writes=()),
        "with fewer calls": outline.only_cited(),
        "without faults of clients": outline.sparing_clients(),
    }
    yield from ((what, what, simpler) for what, simpler in general.items())
    for kind, count in Counter(fault.spec.fault for fault in faults).most_common()[::-1]:
        if 1 < count < len(faults):
            yield kind, f"without any {kind}", outline.without([fault for fault in faults if fault.spec.fault == kind])
    if len(faults) > 3:
        for half, dropped in (("later", faults[: len(faults) // 2]), ("earlier", faults[len(faults) // 2 :])):
            yield (half, faults[len(faults) // 2].start_s), f"with only the {half} faults", outline.without(dropped)
    # A fault's nodes change when an election is dropped, so its time identifies it.
    for position, fault in enumerate(faults, 1):
        yield (fault.start_s, fault.end_s), f"without fault {position}, a {fault.spec.fault}", outline.without([fault])
    for fault in faults:
        for kind, milder in weakened(outline, [fault]):
            yield (fault.start_s, kind), f"with only a {kind} instead", milder
    yield "writes", "with fewer other writes", replace(outline, writes=single_writes)


def _of_written(outline: Outline) -> Iterator[tuple[Hashable, str, Outline]]:
    written = outline.written
    assert written is not None
    retelling = replace(outline, written=None)
    parts = len(retelling.calls) + len(retelling.writes) + len(retelling.faults)
    if written.has_load or parts < len(written.steps) + len(written.faults):
        yield "retold", f"retold as {retelling.summary}", retelling
    for fault in written.faults:
        yield fault, f"without {fault.name}, a {fault.kind}", _without_part(outline, fault)
    for step in reversed(written.steps):
        if not step.is_cited:
            yield step, f"without {step.name}", _without_part(outline, step)


def _without_part(outline: Outline, part: Part) -> Outline:
    written = outline.written
    assert written is not None
    steps, faults = (tuple(one for one in parts if one is not part) for parts in (written.steps, written.faults))
    return replace(outline, written=replace(written, steps=steps, faults=faults))


def _dropped(outline: Outline) -> Iterator[tuple[str, Outline]]:
    if outline.written is not None:
        yield from ((part.kind, _without_part(outline, part)) for part in outline.written.faults)
        return
    for fault in outline.faults:
        yield fault.spec.fault, outline.without([fault])


def weakened(outline: Outline, only: Sequence[Fault] = ()) -> Iterator[tuple[str, Outline]]:
    """Yield the next milder kind of each fault, and the outline with that in its place."""
    if outline.written is not None:
        return
    for fault in only or outline.faults:
        if (kind := WEAKER.get(fault.spec.fault)) is not None:
            yield kind, outline.with_spec(fault, FaultSpec(kind, fault.targets))
