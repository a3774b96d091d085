"""The part of a failing run that a story retells: some calls, faults and elections, with their nodes and times."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import product
from typing import Any

from checker.faults.traits import Effect, traits
from cluster.plurals import counted
from nemesis import kinds
from nemesis.spec import FaultSpec

#: The next milder fault. If that shows the bug too, what only the harsher one does is innocent.
WEAKER = {
    kinds.POWER_CUT: kinds.KILL,
    kinds.DISK_FULL: kinds.KILL,
    kinds.DISK_ERROR: kinds.KILL,
    kinds.CRASH_LOOP: kinds.KILL,
    kinds.KILL: kinds.PAUSE,
    kinds.STOP: kinds.PAUSE,
}
#: A leader has sent a write to the others this long after its reply, unless it never does.
RACE_S = 2.0


@dataclass(frozen=True, slots=True)
class Call:
    """A client's call. `grant` numbers the grant that it got or used, and `node` is None if the client chooses."""

    start_s: float
    end_s: float
    client: int
    node: str | None
    do: str
    key: str
    value: tuple[tuple[str, Any], ...] = ()
    grant: int | None = None
    #: Whether the violation rests on it. The other calls only surround it.
    is_cited: bool = True

    @property
    def is_grant(self) -> bool:
        return self.do == "acquire" and self.grant is not None


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault with the names of its nodes. Its effect was verified at `verified_s`."""

    spec: FaultSpec
    start_s: float
    verified_s: float
    end_s: float = math.inf

    @property
    def targets(self) -> tuple[str, ...]:
        """The nodes or clients that it touches."""
        if isinstance(self.spec.target, tuple):
            return self.spec.target
        return tuple(dict.fromkeys(end for link in self.spec.cuts or () for end in link))

    @property
    def may_depose(self) -> bool:
        """Whether it can cause an election."""
        kind = traits(self.spec.fault)
        return kind.group != "clients" and kind.effect is not Effect.SHIFTS_CLOCK

    def lasts_at(self, time_s: float) -> bool:
        return self.start_s <= time_s < self.end_s

    def renamed(self, names: Mapping[str, str]) -> Fault:
        spec = self.spec
        if isinstance(spec.target, tuple):
            spec = replace(spec, target=tuple(names.get(name, name) for name in spec.target))
        if spec.cuts is not None:
            spec = replace(spec, cuts=tuple((names.get(a, a), names.get(b, b)) for a, b in spec.cuts))
        return replace(self, spec=spec)


@dataclass(frozen=True, slots=True)
class Election:
    time_s: float
    node: str


@dataclass(frozen=True, slots=True)
class Outline:
    """Calls, faults and elections, each in order of time. The first election only says which node led at the start.

    A `paced` outline keeps the run's pauses and overlapping calls; otherwise each event follows the last at once.
    """

    nodes: tuple[str, ...]
    calls: tuple[Call, ...]
    faults: tuple[Fault, ...]
    elections: tuple[Election, ...]
    paced: bool = False
    under_load: bool = False

    @property
    def summary(self) -> str:
        faults = counted(len(self.faults), "fault") if self.faults else "no fault"
        if self.under_load:
            return f"{faults} under load"
        return f"{counted(len(self.calls), 'call')} and {faults}" + (", with the original pauses" if self.paced else "")

    @property
    def seconds(self) -> float:
        """About how long it takes: the time that it spanned in its run, or 0 if nothing in it waits."""
        times_s = [time_s for fault in self.faults for time_s in (fault.start_s, fault.end_s) if math.isfinite(time_s)]
        if times_s or self.paced:
            times_s += (call.end_s for call in self.calls)
        times_s += (election.time_s for election in self.elections[1:])
        return max(times_s, default=0) - min(times_s, default=0)

    def leader_at(self, time_s: float) -> str | None:
        return next((election.node for election in reversed(self.elections) if election.time_s <= time_s), None)

    def disturbed_at(self, time_s: float) -> set[str]:
        """Return the nodes that may rightly not serve at a time: all, if the faults spare no majority."""
        active = (fault for fault in self.faults if fault.may_depose and fault.lasts_at(time_s))
        nodes = {node for fault in active for node in fault.targets}.intersection(self.nodes)
        return set(self.nodes) if 2 * len(nodes) >= len(self.nodes) else nodes

    def deposing(self, election: Election) -> list[Fault]:
        """Return the faults that can have cost the previous leader its office."""
        previous = self.elections[self.elections.index(election) - 1]
        in_term = (fault for fault in self.faults if fault.start_s <= election.time_s and previous.time_s < fault.end_s)
        return [fault for fault in in_term if self._disturbs(fault, previous.node)]

    def _disturbs(self, fault: Fault, leader: str) -> bool:
        if fault.spec.fault == kinds.TRANSFER:
            return True
        return fault.may_depose and (
            leader in fault.targets or len(self.disturbed_at(fault.start_s)) == len(self.nodes)
        )

    def without(self, faults: Collection[Fault]) -> Outline:
        """Return the outline without these faults, and without the elections that only they explain.

        The leader then stays in office, so it takes over its successor's part.
        """
        outline = replace(self, faults=tuple(fault for fault in self.faults if fault not in faults))
        position = 1
        while position < len(outline.elections):
            if outline.deposing(outline.elections[position]):
                position += 1
            else:
                outline = outline._without_election(position)
        return outline

    def _without_election(self, position: int) -> Outline:
        old, new = self.elections[position - 1 : position + 1]
        swap = {old.node: new.node, new.node: old.node}
        calls = (
            replace(call, node=swap[call.node]) if call.end_s >= new.time_s and call.node in swap else call
            for call in self.calls
        )
        faults = (fault.renamed(swap) if fault.start_s >= new.time_s else fault for fault in self.faults)
        later = (replace(won, node=swap.get(won.node, won.node)) for won in self.elections[position + 1 :])
        return replace(self, calls=tuple(calls), faults=tuple(faults), elections=(*self.elections[:position], *later))

    def with_spec(self, fault: Fault, spec: FaultSpec) -> Outline:
        changed = (replace(other, spec=spec) if other is fault else other for other in self.faults)
        return replace(self, faults=tuple(changed)).without(())

    def only_cited(self) -> Outline:
        return replace(self, calls=tuple(call for call in self.calls if call.is_cited))

    def with_leader_cut_off_first(self) -> Iterator[Outline]:
        """Yield an outline that wins a race with replication every time, if the leader failed near a call.

        A crash must hit the moment between the leader's reply and its message to the others. A partition that begins
        before the call holds that moment open.
        """
        for fault, call in product(self.faults, self.calls[:-1]):
            leader = self.leader_at(call.end_s) or fault.targets[0]
            if fault.may_depose and leader in fault.targets and fault.start_s - RACE_S < call.end_s < fault.end_s:
                yield self._cut_off(leader, math.nextafter(call.end_s, -math.inf), max(call.end_s, fault.start_s))
                return

    def _cut_off(self, leader: str, start_s: float, replaced_s: float) -> Outline:
        successor = next(node for node in self.nodes if node != leader)
        *calls, last = self.calls
        if own := [call for call in calls if call.is_grant and call.grant == last.grant]:
            # The holder may not reach the new leader, so a rival shows that its grant is lost.
            rival = 1 + max(call.client for call in calls)
            last = replace(own[0], start_s=last.start_s, end_s=last.end_s, client=rival, grant=-1)
        sides = {call: leader if call.end_s <= replaced_s else successor for call in (*calls, last)}
        moved = tuple(replace(call, node=call.node and node) for call, node in sides.items())
        cut = Fault(FaultSpec(kinds.PARTITION, (leader,)), start_s, replaced_s)
        elections = Election(-math.inf, leader), Election(math.nextafter(replaced_s, math.inf), successor)
        return Outline(self.nodes, moved, (cut,), elections if self.elections else ())
