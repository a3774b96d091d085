"""Composes a race from earlier ones, as a fuzzer mutates its inputs.

Steps that are drawn independently seldom meet: the fault is over before the calls come. A race that works has steps
that do, so a new one keeps most of them, and changes a fault, a role, a time or their order. Whatever a change leaves
unable to run is dropped.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Collection, Sequence

from nemesis.walk import race_steps as do
from nemesis.walk.race_steps import Race, Step

#: A longer race would take the time of two, and its bug would be harder to tell as a story.
FAULTS_MAX, STEPS_MAX = 4, 20
_CUES = do.SUCCESSOR, do.GRANT, do.SERVICE


def _is_pause(step: Step) -> bool:
    return step.verb in (do.WAIT, do.AWAIT)


class Variations:
    """Makes races with only the `named` kinds of fault."""

    def __init__(self, parents: Sequence[Race], named: Collection[str], draws: random.Random) -> None:
        # A composed race is followed by the promotion of the node that it hit.
        self._parents = [[step for step in race if step.verb != do.PROMOTE] for race in parents]
        self._kinds = [kind for kind in do.FAULTS if kind in named]
        self._draws = draws

    def draw(self) -> Race | None:
        """Return a parent with two or three changes; None if those leave no race."""
        if not self._kinds:
            return None
        changes = self._change_fault, self._add_fault, self._add_calls, self._retime, self._move, self._drop, self._join
        steps = list(self._draws.choice(self._parents))
        for change in self._draws.sample(changes, self._draws.randint(2, 3)):
            if steps:
                change(steps)
        if steps and steps[-1].is_fault:  # it would be healed at once
            steps.append(self._pause())
        usable = (step for step in steps if step.verb in self._kinds or step.verb not in do.FAULTS)
        race = tuple(do.fitting(itertools.dropwhile(_is_pause, usable)))
        return race if 0 < len(do.faults_of(race)) <= FAULTS_MAX and len(race) <= STEPS_MAX else None

    def _change_fault(self, steps: list[Step]) -> None:
        """Give a fault another kind, or another role."""
        if not (faults := do.faults_of(steps)):
            return
        old = self._draws.choice(faults)
        alike = [Step(kind, role) for kind in self._kinds for role in do.FAULTS[kind]]
        alike = [step for step in alike if (step.verb == old.verb) != (step.argument == old.argument)]
        new = self._draws.choice(alike or [old])
        steps[:] = [{old: new, old.ending: new.ending}.get(step, step) for step in steps]

    def _add_fault(self, steps: list[Step]) -> None:
        """Add a fault that lasts until a cue, or until the race ends."""
        kind = self._draws.choice(self._kinds)
        fault = Step(kind, self._draws.choice(do.FAULTS[kind]))
        ending = [fault.ending] if self._draws.random() < 0.5 else []
        self._insert(steps, fault, self._pause(), *ending)

    def _add_calls(self, steps: list[Step]) -> None:
        role = self._draws.choice(do.SINGLE)
        calls = [
            [Step(do.RUSH, role)],
            [Step(do.CHECK, do.ALL)],
            [Step(do.DRAIN, self._draws.choice((role, do.ALL)))],
            [Step(do.RATE, self._draws.choice((do.QUIET, do.LOW)))],
            [Step(do.RATE, do.FULL), self._wait()],
            [Step(do.RATE, do.FULL), Step(do.AWAIT, do.SNAPSHOT), Step(do.RATE, do.LOW)],
        ]
        self._insert(steps, *self._draws.choice(calls))

    def _retime(self, steps: list[Step]) -> None:
        """Replace a wait or a cue with another, or add one."""
        if pauses := [at for at, step in enumerate(steps) if _is_pause(step)]:
            steps[self._draws.choice(pauses)] = self._pause()
        else:
            self._insert(steps, self._pause())

    def _move(self, steps: list[Step]) -> None:
        """Let a step come at another time. A fault's end is one too, even if the race leaves it out."""
        step = self._draws.choice([*steps, *(fault.ending for fault in do.faults_of(steps))])
        if step in steps:
            steps.remove(step)
        self._insert(steps, step)

    def _drop(self, steps: list[Step]) -> None:
        del steps[self._draws.randrange(len(steps))]

    def _join(self, steps: list[Step]) -> None:
        """Let another race begin before this one's damage is repaired."""
        del steps[self._draws.randint(1, len(steps)) :]
        other = self._draws.choice(self._parents)
        steps += other[self._draws.randrange(len(other)) :]

    def _insert(self, steps: list[Step], *added: Step) -> None:
        at = self._draws.randint(0, len(steps))
        steps[at:at] = added

    def _pause(self) -> Step:
        return Step(do.AWAIT, self._draws.choice(_CUES)) if self._draws.random() < 0.5 else self._wait()

    def _wait(self) -> Step:
        """Return a wait of up to a few elections. Most end within one."""
        return Step(do.WAIT, f"{round(10 * 30 ** self._draws.random())}%")
