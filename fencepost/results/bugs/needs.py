"""What an unsafe bug of a cluster needs. Which check notices such a bug is chance, so its symptom says little.

Shrinking finds out by experiment what it needs: the faults, roles and calls of its story. Times, leases, keys and the
writes around the story are left out, because they differ each time that one bug is shrunk. A bug without a story has
the move of the search during which it showed.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from fencepost.results.bugs.bug_marks import class_of
from fencepost.scenario import Scenario
from nemesis import roles
from nemesis.spec import CLIENT, FaultSpec
from nemesis.walk import handovers
from nemesis.walk.move_names import name_of
from workloads.spec import WAIT

STORE_FAULT = "a fault of the store"
_STORE_MOVES = {name_of(move) for move in handovers.HANDOVERS if handovers.needs_store(move)}


@dataclass(frozen=True, slots=True)
class Needs:
    """A field is empty if nothing has shown it."""

    move: str = ""
    #: Such as "acquire, then pause of the leader, then acquire".
    story: str = ""
    #: The classes of the story's faults, such as "an outage".
    classes: tuple[str, ...] = ()
    #: The IDs of the known bugs on whose first builds this one's replay has failed, and those on whose it has passed.
    fails_beside: tuple[str, ...] = ()
    passes_beside: tuple[str, ...] = ()

    @property
    def spares_store(self) -> bool:
        """Whether its story, or else its move, is known to have no fault of a store."""
        if self.story:
            return STORE_FAULT not in self.classes
        return bool(self.move) and self.move not in _STORE_MOVES

    @property
    def text(self) -> str:
        """What a search's bug ID is made of."""
        return self.story or (self.move and f"the move {self.move}")


def of_story(story: Scenario | None) -> Needs:
    """Return what a replay needs if it is a story that has shown its bug on fresh clusters, and otherwise nothing."""
    if story is None or story.reproduces is None or not story.reproduces.seen:
        return Needs()
    calls = list(_calls(story))
    before = {call for call, follows_fault in calls if not follows_fault}
    if story.workload.load:
        before.add("load")
    faults = {f"{fault.fault} of {_victims(fault, story)}" for fault in story.nemesis}
    after = {call for call, follows_fault in calls if follows_fault}
    text = ", then ".join(" and ".join(sorted(part)) for part in (before, faults, after) if part)
    classes = {STORE_FAULT if _hits_store(fault, story) else class_of(fault.fault) for fault in story.nemesis}
    return Needs(story=text, classes=tuple(sorted(classes)))


def _hits_store(fault: FaultSpec, story: Scenario) -> bool:
    """Return whether a fault names a service that is no node. A stored story does not say more about that service."""
    if story.deployment is None or not isinstance(fault.target, tuple):
        return False
    names = set(fault.target) - {*story.roles, *story.node_names()}
    return not all(map(CLIENT.fullmatch, names))


def _targets(fault: FaultSpec) -> tuple[str, ...]:
    return (fault.target,) if isinstance(fault.target, str) else fault.target or ()


def _victims(fault: FaultSpec, story: Scenario) -> str:
    targets = _targets(fault)
    if fault.cuts:
        return "some links"
    if _hits_store(fault, story):
        return "the store"
    if targets == ("all",):
        return "all nodes"
    if len(targets) > 1:
        return "several nodes"
    kinds = {story.roles.get(target, target) for target in targets}
    return "the leader" if roles.LEADER in kinds else "one process"


def _calls(story: Scenario) -> Iterator[tuple[str, bool]]:
    """Yield each call that the bug needs, and whether it waits for a fault."""
    hit = {target for fault in story.nemesis for target in _targets(fault)}
    late = {fault.id for fault in story.nemesis}
    late_clients = set()
    seats: dict[int, str | None] = {}
    for step in story.workload.steps or ():
        is_cued = any(event.partition(".")[0] in late | hit for event in step.after)
        follows_fault = is_cued or (step.do != WAIT and step.client in late_clients)
        if follows_fault:
            late.add(step.id)
        is_tidying = step.do == "release" and step.id is None
        if step.do == WAIT or step.turns or is_tidying:
            continue
        seat = seats.setdefault(step.client, step.node)
        if follows_fault:
            late_clients.add(step.client)
        yield (f"{step.do} there" if follows_fault and seat in hit else step.do), follows_fault
