"""The steps of a race, and their text, such as `kill leader > wait 40% > kill others > end kill leader`.

A race aims faults at a narrow moment of a replicated service, and knows no protocol. A moment that lasts a millisecond
cannot be hit from outside. So a race first holds it open, with a stalled disk, a cut or slow links, and takes its cue
from what that shows. It begins on a whole cluster, and the faults that it does not end are healed after its last step.

Not every sequence can run: a dead node takes no further fault, and none restarts on a stalled disk. `fitting` decides
that, for the races that a search composes and for those that a user writes.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from nemesis.kinds import CLOCK, DELAY, DISK_STALL, KILL, PARTITION, PAUSE, POWER_CUT, STALL, STOP

SEPARATOR = " > "

#: The roles. `leader` led when the race began, and `follower` is one of the `others`. `await successor` divides the
#: others into the `successor` and its `voters`.
LEADER, FOLLOWER, OTHERS, ALL, SUCCESSOR, VOTERS = ROLES = "leader", "follower", "others", "all", "successor", "voters"
SINGLE = LEADER, FOLLOWER, SUCCESSOR
#: The roles that may share a node with each role.
_OVERLAPS: Mapping[str, Collection[str]] = {
    LEADER: (LEADER, ALL),
    FOLLOWER: (FOLLOWER, SUCCESSOR, VOTERS, OTHERS, ALL),
    SUCCESSOR: (SUCCESSOR, FOLLOWER, OTHERS, ALL),
    VOTERS: (VOTERS, FOLLOWER, OTHERS, ALL),
    OTHERS: (FOLLOWER, SUCCESSOR, VOTERS, OTHERS, ALL),
    ALL: ROLES,
}

#: The kinds of fault, each with the roles that it can hit.
FAULTS: Mapping[str, Sequence[str]] = {
    KILL: ROLES,
    POWER_CUT: ROLES,
    PAUSE: (*SINGLE, OTHERS, VOTERS),
    STOP: SINGLE,
    PARTITION: SINGLE,
    CLOCK: SINGLE,
    DISK_STALL: (LEADER, FOLLOWER, OTHERS),
    STALL: (LEADER, FOLLOWER),
    DELAY: (LEADER, FOLLOWER, ALL),
}
#: These take a node away. The others leave it in the cluster.
OUTAGES = *(_PROCESS_FAULTS := (KILL, POWER_CUT, PAUSE, STOP)), PARTITION
#: These prove their effect by the traffic of a service that works.
_HOLDS = DISK_STALL, STALL, DELAY
#: The faults that a node can get while it has one of each kind.
_MAY_FOLLOW: Mapping[str, Collection[str]] = {
    **dict.fromkeys(_PROCESS_FAULTS, ()),
    PARTITION: _PROCESS_FAULTS,
    DISK_STALL: (PARTITION, POWER_CUT),
    **dict.fromkeys((CLOCK, STALL, DELAY), OUTAGES),
}

END, WAIT, AWAIT, RATE, PROMOTE = "end", "wait", "await", "rate", "promote"
DRAIN, HURRY, RUSH, FLOOD, CHECK = "drain", "hurry", "rush", "flood", "check"
GRANT, SERVICE, SNAPSHOT = "grant", "service", "snapshot"
QUIET, LOW, FULL = "quiet", "low", "full"
#: Calls that directly follow a fault are sent as soon as it is applied, since proving its effect takes time.
PROMPT_CALLS = HURRY, RUSH, FLOOD
#: The other steps, each with the words that can follow it.
_ARGUMENTS: Mapping[str, Sequence[str]] = {
    **dict.fromkeys((DRAIN, HURRY, CHECK), ROLES),
    **dict.fromkeys((RUSH, PROMOTE), SINGLE),
    FLOOD: (LEADER,),
    AWAIT: (SUCCESSOR, GRANT, SERVICE, SNAPSHOT),
    RATE: (QUIET, LOW, FULL),
}
#: A time or a range of times, in milliseconds or as a share of an election.
TIME = re.compile(r"(?P<low>\d{1,5})(?:-(?P<high>\d{1,5}))?(?P<unit>ms|%)", re.ASCII)


class Step(NamedTuple):
    """`argument` is a role, unless the step is a cue, a wait or a rate. With `ends`, the step heals that fault."""

    verb: str
    argument: str
    ends: bool = False

    def __str__(self) -> str:
        words = END, self.verb, self.argument
        return " ".join(words if self.ends else words[1:])

    @property
    def is_fault(self) -> bool:
        return self.verb in FAULTS and not self.ends

    @property
    def ending(self) -> Step:
        return self._replace(ends=True)


Race = tuple[Step, ...]


def text_of(race: Iterable[Step]) -> str:
    return SEPARATOR.join(map(str, race))


def parse(text: str) -> Race | None:
    """Return the steps of a text; None unless all can run in that order, and one is a fault."""
    race = []
    for part in text.split(SEPARATOR):
        verb, _, argument = part.removeprefix(f"{END} ").partition(" ")
        race.append(Step(verb, argument, part.startswith(f"{END} ")))
    if list(fitting(race)) != race or not faults_of(race):
        return None
    return tuple(race)


def faults_of(race: Iterable[Step]) -> Race:
    return tuple(step for step in race if step.is_fault)


def outline(race: Race) -> Race:
    """Return the faults of a race, with only those steps between them that they need or that end one."""
    faults = faults_of(race)
    needs_successor = any(fault.argument in (SUCCESSOR, VOTERS) for fault in faults)
    steps = [step for step in race if step.verb in FAULTS or (needs_successor and step == Step(AWAIT, SUCCESSOR))]
    while steps and not steps[-1].is_fault:
        steps.pop()
    return tuple(steps)


def kinds_of(race: Race) -> set[str]:
    crashes = {KILL for step in race if step.verb == PROMOTE}
    return crashes | {step.verb for step in faults_of(race)}


def is_timed(race: Race) -> bool:
    """Return whether a step depends on how long an election takes."""
    return any(step.verb == DELAY or step.argument.endswith("%") for step in race)


def fitting(steps: Iterable[Step]) -> Iterator[Step]:
    """Yield those of the steps that can run after the ones yielded before."""
    active: list[Step] = []
    has_successor = False
    for step in filter(_is_known, steps):
        if step == Step(AWAIT, SUCCESSOR):
            if has_successor:  # its roles would change under their faults
                continue
            has_successor = True
        if step.argument in (SUCCESSOR, VOTERS) and not has_successor:
            continue
        if step.ends:
            if not _can_end(step._replace(ends=False), active):
                continue
            active.remove(step._replace(ends=False))
        elif step.is_fault:
            if not _can_begin(step, active):
                continue
            active.append(step)
        elif step.verb == PROMOTE and active:
            continue
        yield step


def _is_known(step: Step) -> bool:
    if step.verb in FAULTS:
        return step.argument in FAULTS[step.verb]
    if step.ends:
        return False
    if step.verb == WAIT:
        return TIME.fullmatch(step.argument) is not None
    return step.argument in _ARGUMENTS.get(step.verb, ())


def _kinds_on(role: str, active: Iterable[Step]) -> list[str]:
    return [fault.verb for fault in active if fault.argument in _OVERLAPS[role]]


def _can_begin(fault: Step, active: Sequence[Step]) -> bool:
    if fault.verb in _HOLDS:
        return not active
    return all(fault.verb in _MAY_FOLLOW[kind] for kind in _kinds_on(fault.argument, active))


def _can_end(fault: Step, active: Sequence[Step]) -> bool:
    would_hang = fault.verb == POWER_CUT and DISK_STALL in _kinds_on(fault.argument, active)
    return fault in active and not would_hang
