"""The part of a failing run that a story retells: some calls, faults and elections, with their nodes and times."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import combinations, permutations, product
from typing import Any

from checker.faults.traits import Effect, traits
from checker.operations import LOST
from cluster.plurals import counted
from fencepost.scenario.by_role import renamed_fault
from nemesis import kinds
from nemesis.partition_shapes import isolate
from nemesis.spec import CLIENT, FaultSpec

WEAKER = {name: kind.weaker for name, kind in kinds.KINDS.items() if kind.weaker is not None}
#: A leader has sent a write to the others this long after its reply, unless it never does.
RACE_S = 2.0
#: The calls with which a holder keeps or checks its grant.
UPKEEP = ("renew", LOST)
#: Each turn is two writes, so this many make a service that is configured for tests take a snapshot.
TURNS_MAX = 120


def just_after(time_s: float) -> float:
    return math.nextafter(time_s, math.inf)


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
    is_answered: bool = True
    #: Whether it stands for a series of renewals or checks, from `start_s` to `end_s`.
    repeats: bool = False
    #: Of the decisive call: when its key was last refused.
    refused_s: float = -math.inf

    @property
    def lease_s(self) -> float:
        return float(dict(self.value).get("lease_ms", 0)) / 1000

    @property
    def is_grant(self) -> bool:
        return self.do == "acquire" and self.grant is not None


@dataclass(frozen=True, slots=True)
class Writes:
    """Turns on other keys. Those that went to a cut-off leader are not `is_answered`: nothing waits for them."""

    time_s: float
    node: str | None
    turns: int = 1
    is_answered: bool = True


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
    def victims(self) -> tuple[str, ...]:
        """The nodes that it takes away. Of a partition, these are the fewest without which no link is cut."""
        nodes = tuple(name for name in self.targets if not CLIENT.fullmatch(name))
        links = [set(link) for link in self.spec.cuts or () if set(link) <= set(nodes)]
        for size in range(1, len(nodes)) if links else ():
            groups = [group for group in combinations(nodes, size) if all(link & set(group) for link in links)]
            if groups:  # either end of a single link may be the one that is left out
                return tuple(dict.fromkeys(node for group in groups for node in group))
        return nodes

    def cuts_off(self, node: str | None) -> bool:
        return self.spec.fault == kinds.PARTITION and node in self.victims

    def among(self, nodes: tuple[str, ...], clients: Collection[int]) -> Fault:
        """Return the fault without its part on other clients. If it then isolates some nodes, they are its target."""

        def takes_part(name: str) -> bool:
            client = CLIENT.fullmatch(name)
            return client is None or int(client[1]) in clients

        if self.spec.cuts is None:
            return replace(self, spec=replace(self.spec, target=tuple(filter(takes_part, self.targets))))
        cuts = tuple(link for link in self.spec.cuts if all(map(takes_part, link)))
        if self.spec.fault != kinds.PARTITION and set(cuts) == set(permutations(nodes, 2)):
            return replace(self, spec=replace(self.spec, cuts=None, target=nodes))
        # Any other fault of links would also hit those between its targets.
        group = self.victims if self.spec.fault == kinds.PARTITION else self.victims[:1]
        if cuts and set(cuts) == {(link.source, link.target) for link in isolate(nodes, group)}:
            return replace(self, spec=replace(self.spec, cuts=None, target=group))
        return replace(self, spec=replace(self.spec, cuts=cuts))

    @property
    def may_depose(self) -> bool:
        """Whether it can cause an election."""
        kind = traits(self.spec.fault)
        return kind.group != "clients" and kind.effect is not Effect.SHIFTS_CLOCK

    def lasts_at(self, time_s: float) -> bool:
        return self.start_s <= time_s < self.end_s

    def renamed(self, names: Mapping[str, str]) -> Fault:
        return replace(self, spec=renamed_fault(self.spec, names))


@dataclass(frozen=True, slots=True)
class Election:
    time_s: float
    node: str


@dataclass(frozen=True, slots=True)
class Part:
    """A step or a fault of a written story, by its `position` in that list. `kind` is its action or its fault."""

    position: int
    name: str
    kind: str
    is_cited: bool = False


@dataclass(frozen=True, slots=True)
class Written:
    """The parts that are kept of a story that the failing run has played, and that story's own rounds."""

    steps: tuple[Part, ...]
    faults: tuple[Part, ...]
    rounds: int
    has_load: bool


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
    writes: tuple[Writes, ...] = ()
    #: Whether only the final phase has noticed the bug. It sees only what the last round has left.
    shows_at_end: bool = False
    #: If set, the run's own story is played, instead of a retelling of the other fields.
    written: Written | None = None

    @property
    def summary(self) -> str:
        if (written := self.written) is not None:
            size = f"{counted(len(written.steps), 'step')} and {counted(len(written.faults), 'fault')}"
            return f"{size}{' under load' * written.has_load}, as written"
        faults = counted(len(self.faults), "fault") if self.faults else "no fault"
        if self.under_load:
            return f"{faults} under load"
        parts = [f"{counted(len(self.calls), 'call')} and {faults}" if self.calls else faults]
        if self.writes:
            parts.append("among other writes")
        if self.paced:
            parts.append("with the original pauses")
        return ", ".join(parts)

    @property
    def decisive(self) -> Call | None:
        """The call that went wrong; None if the load or the final phase shows the bug."""
        return self.calls[-1] if self.calls and self.calls[-1].is_cited else None

    @property
    def start_s(self) -> float:
        starts_s = [call.start_s for call in self.calls] + [fault.start_s for fault in self.faults]
        return min(starts_s + [writes.time_s for writes in self.writes], default=0)

    @property
    def seconds(self) -> float:
        """About how long it takes: the time that it spanned in its run, or 0 if nothing in it waits."""
        times_s = [time_s for fault in self.faults for time_s in (fault.start_s, fault.end_s) if math.isfinite(time_s)]
        if times_s or self.paced or self.outlasts_lease or any(call.repeats for call in self.calls):
            times_s += (call.end_s for call in self.calls)
        times_s += (election.time_s for election in self.elections[1:])
        return max(times_s, default=0) - min(times_s, default=0)

    @property
    def outlasts_lease(self) -> bool:
        """Whether a lease would have ended before the decisive call, so that it matters how long the faults last."""
        last = self.decisive
        grants = self.unreleased(last.end_s) if last else ()
        return any(last and grant.key == last.key and grant.start_s + grant.lease_s <= last.end_s for grant in grants)

    def unreleased(self, before_s: float = math.inf) -> list[Call]:
        """Return the grants that no call has released by a time."""
        calls = [call for call in self.calls if call.end_s < before_s]
        released = {call.grant for call in calls if call.do == "release"}
        return [call for call in calls if call.is_grant and call.grant not in released]

    def predecessors(self, grant: Call) -> list[Call]:
        """Return the unreleased grants of a key before this one."""
        return [other for other in self.unreleased(grant.end_s) if other.key == grant.key and grant.is_grant]

    def outlived_by(self, grant: Call) -> list[Call]:
        """Return the predecessors whose leases had ended before a grant, unless they were renewed."""
        return [other for other in self.predecessors(grant) if other.start_s + other.lease_s <= grant.end_s]

    def leader_at(self, time_s: float) -> str | None:
        return next((election.node for election in reversed(self.elections) if election.time_s <= time_s), None)

    def disturbed_at(self, time_s: float) -> set[str]:
        """Return the nodes that may rightly not serve at a time: all, if the faults spare no majority."""
        active = (fault for fault in self.faults if fault.may_depose and fault.lasts_at(time_s))
        nodes = {node for fault in active for node in fault.victims}.intersection(self.nodes)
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
            leader in fault.victims or len(self.disturbed_at(fault.start_s)) == len(self.nodes)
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
        writes = (
            replace(some, node=swap[some.node]) if some.time_s >= new.time_s and some.node in swap else some
            for some in self.writes
        )
        elections = *self.elections[:position], *later
        return replace(self, calls=tuple(calls), faults=tuple(faults), elections=elections, writes=tuple(writes))

    def with_spec(self, fault: Fault, spec: FaultSpec) -> Outline:
        changed = (replace(other, spec=spec) if other is fault else other for other in self.faults)
        return replace(self, faults=tuple(changed)).without(())

    def only_cited(self) -> Outline:
        return replace(self, calls=tuple(call for call in self.calls if call.is_cited))

    def only_own_steps(self) -> Outline:
        """Return the outline with the cited calls, and with the renewals and checks of their grants."""
        grants = {call.grant for call in self.calls if call.is_cited} - {None}
        own = (call for call in self.calls if call.is_cited or (call.do in UPKEEP and call.grant in grants))
        return replace(self, calls=tuple(own))

    def sparing_clients(self) -> Outline:
        """Return the outline with only the faults of nodes, and of the links between nodes."""
        faults = (fault.among(self.nodes, ()) for fault in self.faults)
        return replace(self, faults=tuple(fault for fault in faults if fault.targets)).without(())

    def with_leader_cut_off_first(self) -> Iterator[Outline]:
        """Yield an outline that wins a race with replication every time, if the leader failed near a call.

        A crash must hit the moment between the leader's reply and its message to the others. A partition that begins
        before the call holds that moment open.
        """
        if self.decisive is None or self.decisive.repeats:
            return
        single = [call for call in self.calls[:-1] if not call.repeats]
        for fault, call in product(self.faults, single):
            victims = [node for node in fault.victims if node in self.nodes]
            if not (victims and fault.may_depose):
                continue
            leader = self.leader_at(call.end_s) or victims[0]
            if leader in victims and fault.start_s - RACE_S < call.end_s < fault.end_s:
                yield self._cut_off(leader, math.nextafter(call.end_s, -math.inf), max(call.end_s, fault.start_s))
                return

    def _cut_off(self, leader: str, start_s: float, replaced_s: float) -> Outline:
        successor = next(node for node in self.nodes if node != leader)
        *calls, last = (call for call in self.calls if not call.repeats)
        if own := [call for call in calls if call.is_grant and call.grant == last.grant]:
            # The holder may not reach the new leader, so a rival shows that its grant is lost.
            rival = 1 + max(call.client for call in calls)
            last = replace(own[0], start_s=last.start_s, end_s=last.end_s, client=rival, grant=-1)
        sides = {call: leader if call.end_s <= replaced_s else successor for call in (*calls, last)}
        moved = tuple(replace(call, node=call.node and node) for call, node in sides.items())
        cut = Fault(FaultSpec(kinds.PARTITION, (leader,)), start_s, replaced_s)
        elections = Election(-math.inf, leader), Election(just_after(replaced_s), successor)
        return Outline(self.nodes, moved, (cut,), elections if self.elections else ())
