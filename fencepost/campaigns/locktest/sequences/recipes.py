"""Describes how a generated case is made, so that it can be made again with fewer actions."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, reduce
from itertools import combinations

from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.sequences import actions, added_faults, generation, scripts
from fencepost.campaigns.locktest.sequences.actions import ACTIONS, Move, Moves
from fencepost.campaigns.locktest.sequences.added_faults import Aim
from fencepost.campaigns.locktest.sequences.model import State, Traits

#: Any role and state of the lock can be reached with this many actions.
SETUP_MAX = 3
_MOVE = re.compile(r"\bm\d+\b")


@dataclass(frozen=True)
class Recipe:
    """A sequence of `moves`, or else the `listed` case, with faults at some of its requests."""

    moves: Moves = ()
    aims: tuple[Aim, ...] = ()
    listed: Case | None = None

    @cached_property
    def name(self) -> str:
        return reduce(added_faults.name_of, self.aims, self.listed.name if self.listed else actions.name_of(self.moves))

    @property
    def size(self) -> tuple[bool, int, int, str]:
        """A key that sorts the simplest first."""
        return not self.moves, len(self.moves) + len(self.aims), len(actions.topics(self.moves)), self.name

    def with_fault(self, aim: Aim) -> Recipe:
        return replace(self, aims=(*self.aims, aim))

    def case(self, subject: LockUnderTest) -> Case | None:
        """Return the case, or None if it lacks a step that a fault aims at."""
        case = self.listed or scripts.case(subject, self.moves)
        for aim in self.aims:
            steps = case.scenario.workload.steps or ()
            if not any((step.id, step.client) == (aim.sent.step, aim.sent.client) for step in steps):
                return None
            case = added_faults.case(subject, case, aim)
        return case

    def slices(self, traits: Traits) -> Iterator[Recipe]:
        """Yield each move with the fewest earlier ones that put its client and the lock into the same state."""
        for place, (state, move, _) in enumerate(actions.played(traits, self.moves)):
            setups = (setup for size in range(SETUP_MAX + 1) for setup in combinations(range(place), size))
            for setup in setups:
                kept = {one: self.moves[one] for one in (*setup, place)}
                course = list(actions.played(traits, kept.values()))
                alike = course and generation.situation(course[-1][0], move) == generation.situation(state, move)
                if alike and len(course) == len(kept):
                    yield from self._with_moves(traits, kept)
                    break

    def reductions(self, traits: Traits) -> Iterator[Recipe]:
        """Yield the recipe without each fault, without each move, and with each move made simpler."""
        for place in range(len(self.aims) - 1):  # it passed without the last
            yield replace(self, aims=(*self.aims[:place], *self.aims[place + 1 :]))
        whole = dict(enumerate(self.moves))
        for place, move in whole.items():
            yield from self._with_moves(traits, {one: whole[one] for one in whole if one != place})
            for simpler in move.action.simpler:
                yield from self._with_moves(traits, whole | {place: Move(ACTIONS[simpler], move.client)})

    def _with_moves(self, traits: Traits, moves: Mapping[int, Move]) -> Iterator[Recipe]:
        """Yield the recipe with those of `moves` that are possible, if that is another. They are by present index."""
        state = State(traits)
        kept = list[Move]()
        steps = dict[str, str]()
        for place, move in moves.items():
            if (after := move.apply(state)) is not None:
                steps[scripts.step_of(place)] = scripts.step_of(len(kept))
                kept.append(move)
                state = after
        aims = []
        for aim in self.aims:
            step = _MOVE.sub(lambda found: steps.get(found[0], "removed"), aim.sent.step)
            aims.append(aim._replace(sent=aim.sent._replace(step=step)))
        if kept and tuple(kept) != self.moves:
            yield Recipe(tuple(kept), tuple(aims))


def is_of_move(step: str) -> bool:
    """Return whether a step is the call of a move, rather than a witness's or a part of the common ending."""
    return _MOVE.fullmatch(step) is not None
