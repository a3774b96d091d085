"""Plans the generated cases of a test, each from the runs before it.

1. The covering set of sequences runs beside the listed cases.
2. When all of those have run, each request from new code gets every fault, in the simplest case that sent it. Those
   cases may reveal further requests. Waiting for all makes the choice the same in every test.
3. A search then draws cases until its time is up. Most are variations of those that reached new lines or requests.
   It forgets the cases that show nothing new, so that it can run for hours.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence

from checker.claims.catalog import EXCLUSION
from cluster.plurals import counted
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE, CALL, Situation
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.judging import confirmation, doubts
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import Run
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.planning.next_cases import Value
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.sequences import actions, added_faults, generation, sent_requests
from fencepost.campaigns.locktest.sequences.added_faults import JOINT, Aim
from fencepost.campaigns.locktest.sequences.model import traits_of
from fencepost.campaigns.locktest.sequences.recipes import Recipe, is_of_move
from fencepost.campaigns.locktest.sequences.sent_requests import BACKGROUND, KnownCode, Sent
from fencepost.campaigns.locktest.sequences.shrinking import Shrinker
from nemesis.kinds import HOLD_REQUEST

#: How many faults a standard test adds. A thorough test and a search add all.
ADDED_MAX = 64
#: How many faults may be added to one case.
AIMS_MAX = 2
#: A search keeps this many cases ready to start, and draws none that would have less time than LAST_DRAW_S.
READY, LAST_DRAW_S = 8, 15
#: The shares of a search's draws that add a fault to a sequence, and that start from one that reached something new.
FAULT_SHARE, GUIDED_SHARE = 0.4, 0.6


class Explorer:
    """`add` plans a case."""

    def __init__(self, subject: LockUnderTest, state: LockTestState, add: Callable[[Case, Value], None]) -> None:
        self._subject = subject
        self._state = state
        self._add = add
        self._traits = traits_of(subject)
        self._shrinker = Shrinker(self._traits, state.log, self._runs_of)
        self._recipes: dict[str, Recipe] = {}
        self._observed: set[str] = set()
        #: The cases that were asked for by their whole name.
        self._named = (*subject.spec.only, *subject.spec.first)
        #: The code that the traces have run, and the other code that has got its faults since.
        self._traced = KnownCode()
        self._faulted = KnownCode()
        self._setup: set[str] = set()
        self._revealed: dict[Hashable, tuple[Recipe, Sent]] = {}
        self._added = 0
        #: The cases that step 2 does not wait for.
        self._extra: set[str] = set()
        self._drawn: set[str] = set()
        self._draws = random.Random(f"{subject.base.seed}/sequences")
        self._count = 0
        self._reached: set[Hashable] = set()
        #: The sequences that reached something new, and the latest that passed, with their requests.
        self._corpus: list[tuple[Recipe, list[Sent]]] = []
        self._latest: tuple[Recipe, list[Sent]] = Recipe(), []

    def read_trace(self, situation: Situation, run: Run) -> None:
        """Note the requests of a trace that the listed cases give their faults."""
        requests = list(sent_requests.of_run(run.attempt))
        if situation.do is None:
            self._traced.add(one for one in requests if one.call == BACKGROUND)
        elif not situation.late:
            self._traced.add(one for one in requests if one.step == CALL and one.call != BACKGROUND)
        if situation is ACQUIRE:
            self._setup = {one.request.label for one in requests if one.step == "warm-up"}
            self._setup -= {one.request.label for one in requests if one.step == CALL}

    def leads_to_added(self, name: str) -> bool:
        """Return whether a case has to reveal the request of one that was asked for by name."""
        return any(wanted.startswith(name + JOINT) for wanted in self._named)

    def start(self) -> None:
        named = (actions.parse(name.partition(JOINT)[0]) for name in self._named)
        for moves in (one for one in named if one and actions.is_possible(self._traits, one)):
            self._plan(Recipe(moves), Value.URGENT)
        for recipe in map(Recipe, generation.covering(self._traits)):
            if self._subject.spec.selects(recipe.name):
                self._plan(recipe, Value.USUAL)

    def _plan(self, recipe: Recipe, value: Value) -> bool:
        """Plan a case, and return whether it is new and possible."""
        if value is not Value.RERUN and recipe.name in self._subject.spec.done:  # shrinking needs its own runs
            return False
        if recipe.name in self._recipes or (case := recipe.case(self._subject)) is None:
            return False
        self._recipes[recipe.name] = recipe
        self._add(case, value)
        return True

    def _runs_of(self, recipe: Recipe) -> Sequence[Run] | None:
        if self._plan(recipe, Value.RERUN):
            self._extra.add(recipe.name)
        self._drawn.discard(recipe.name)
        pending = recipe.name in self._recipes and recipe.name not in self._observed
        return None if pending else self._state.log.of(recipe.name)

    def observe(self, run: Run) -> None:
        """Learn from the latest run of any case, once the case needs no repeat."""
        if run.name in self._observed:
            if run.name in self._recipes and not self._shrinker.needs(run.name):
                self._shrinker.add(self._recipes[run.name], [run])
            return
        self._observed.add(run.name)
        attempt = run.attempt
        case = run.attempt.case
        recipe = self._recipes.get(run.name) or Recipe(listed=case)
        if case.generated:
            self._shrinker.add(recipe, self._state.log.of(run.name))
        if not self._can_take_faults(attempt):
            return
        requests = self._targets(recipe, attempt)
        self._reveal(recipe, requests)
        if recipe.moves:
            self._latest = recipe, requests
            reached = {*attempt.lines, *(one.code for one in requests)}
            if not reached <= self._reached:
                self._reached |= reached
                self._corpus.append(self._latest)

    def _can_take_faults(self, attempt: Attempt) -> bool:
        """Return whether a run passed all checks, and whether its case would send the same requests again."""
        case = attempt.case
        races = CONTENTION in (case.row, case.event)
        repeatable = case.forks and not case.own_server and not races and not case.has_timetable
        promised = case.waiver.claims.isdisjoint(EXCLUSION) and case.scenario.checks == self._subject.base.checks
        return repeatable and promised and not (attempt.violated or attempt.doubts or attempt.gap)

    def _targets(self, recipe: Recipe, attempt: Attempt) -> list[Sent]:
        """Return the requests of a run at which a further fault may be aimed."""
        if len(recipe.aims) >= AIMS_MAX:
            return []
        requests = sent_requests.of_run(attempt)
        return [one for one in requests if one.request.label not in self._setup and "warm-" not in one.step]

    def _reveal(self, recipe: Recipe, requests: Sequence[Sent]) -> None:
        for sent in requests if self.leads_to_added(recipe.name) else ():
            for faulted in self._with_faults(recipe, sent):
                if faulted.name in self._named or self.leads_to_added(faulted.name):
                    self._plan(faulted, Value.URGENT)
        for sent in requests:
            if sent not in self._traced and sent not in self._faulted:
                earlier = self._revealed.get(sent.code, (recipe, sent))
                self._revealed[sent.code] = min(earlier, (recipe, sent), key=_simplest)

    def _with_faults(self, recipe: Recipe, sent: Sent) -> Iterator[Recipe]:
        for fault in added_faults.faults(self._subject, sent):
            yield recipe.with_fault(Aim(sent, fault, rare=sent not in self._traced))

    def advance(self, unfinished: Collection[str], ready: int) -> list[Run]:
        """Plan what follows from the runs so far, and return the reduced failures that now need their confirmation.

        `unfinished` names the cases whose first run has not ended. `ready` of them have not started.
        """
        reduced = self._shrinker.advance()
        if self._revealed and self._extra.issuperset(unfinished):
            self._add_faults()
        while ready < READY and self._goes_on():
            if self._plan(recipe := self._draw(), Value.LAST):
                self._extra.add(recipe.name)
                self._drawn.add(recipe.name)
                self._count += 1
                ready += 1
        return reduced

    def _add_faults(self) -> None:
        spec = self._subject.spec
        revealed = sorted(self._revealed.values(), key=_simplest)
        self._revealed = {}
        self._faulted.add(sent for _, sent in revealed)
        recipes = [one for pair in revealed for one in self._with_faults(*pair) if spec.selects(one.name)]
        recipes.sort(key=lambda one: one.aims[-1].fault.kind != HOLD_REQUEST)  # a race does the most harm
        room = len(recipes) if spec.thorough or spec.explore else ADDED_MAX - self._added
        for recipe in recipes[:room]:
            self._added += self._plan(recipe, Value.USUAL)
        if left := recipes[room:]:
            self._state.omissions.note(f"--thorough adds {counted(len(left), 'fault')} at requests of rarely run code")

    def _goes_on(self) -> bool:
        explore = self._subject.spec.explore
        return explore is not None and self._count != explore.cases and self._state.agenda.spare_s > LAST_DRAW_S

    def _draw(self) -> Recipe:
        draws = self._draws
        guided = self._corpus and draws.random() < GUIDED_SHARE
        recipe, requests = draws.choice(self._corpus) if guided else self._latest
        own = [one for one in requests if is_of_move(one.step)]
        if own and draws.random() < FAULT_SHARE and (faulted := list(self._with_faults(recipe, draws.choice(own)))):
            return draws.choice(faulted)
        return Recipe(generation.drawn(self._traits, draws, recipe.moves if guided else ()))

    def spent(self, unsettled: Collection[str]) -> Iterator[str]:
        """Yield the names of the drawn cases that have shown nothing new, and forget them."""
        for name in self._drawn & self._observed:
            if name in unsettled or self._shrinker.needs(name):
                continue
            self._drawn.remove(name)
            state = self._state
            runs = state.log.of(name)
            unclear = (
                any(doubts.unsettled(state.log, run) or doubts.lasting_error(state.log, run) for run in runs)
                or runs[-1].attempt.unexplained
            )
            if not unclear and all(confirmation.is_repeated(state.log, cause) for run in runs for cause in run.causes):
                del self._recipes[name]
                self._observed.remove(name)
                self._extra.remove(name)
                yield name


def _simplest(source: tuple[Recipe, Sent]) -> tuple[object, ...]:
    """Return a key that sorts first the case that is most likely to send its request again, and to be understood."""
    recipe, sent = source
    faults = len(recipe.aims) + bool(recipe.listed and recipe.listed.request)
    return faults, sent.request.nth, not is_of_move(sent.step), recipe.size
