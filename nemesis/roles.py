"""Binds a story's roles to nodes, so that it does not depend on who wins an election.

1. A role is bound when it is first used, and keeps its node for the round.
2. Different roles get different nodes. A second `leader` therefore waits until another node leads.
3. Where several nodes qualify, the `assignment` number chooses. Consecutive numbers go through every permutation, which
   is how a cluster without a leader probe still meets the story's situation.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence

from cluster.places.base import Place
from nemesis.spec import ROLES
from nemesis.targets import SLOW_STATUS_TIMEOUT_S, ask_all, find_leader, nodes_in_role

LEADER, FOLLOWER, PRIMARY, ANY = "leader", "follower", "primary", "one"
#: What a role may ask for, apart from a node's name.
KINDS = (LEADER, FOLLOWER, ANY, *ROLES)
#: Short, because a story may want to hit a new leader in its first moments.
POLL_S = 0.03


class Cast:
    """The roles of one round. `on_bound` is called with each role and its node. The caller limits every wait."""

    def __init__(
        self, place: Place, roles: Mapping[str, str], assignment: int, on_bound: Callable[[str, str], object]
    ) -> None:
        self._place = place
        self._roles = roles
        self._assignment = assignment
        self._on_bound = on_bound
        self.bound: dict[str, str] = {}

    def free(self) -> list[str]:
        """Return the nodes that no role has, or is pinned to."""
        taken = {*self.bound.values(), *self._roles.values()}
        return [node for node in self._place.nodes if node not in taken]

    def bind(self, role: str, node: str) -> None:
        self.bound[role] = node
        self._on_bound(role, node)

    async def node(self, role: str) -> str:
        """Return the role's node, waiting for one that qualifies if it has none yet."""
        kind = self._roles[role]
        if kind not in KINDS and role not in self.bound:
            self.bind(role, kind)
        while role not in self.bound:
            qualified = await self._qualified(kind, self.free())
            # Other tasks may have bound roles in the meantime.
            candidates = [node for node in self.free() if node in qualified]
            if candidates and role not in self.bound:
                self.bind(role, self._choose(candidates))
            elif role not in self.bound:
                await asyncio.sleep(POLL_S)
        return self.bound[role]

    async def nominate(self, role: str) -> None:
        """Give a node to a `leader` role that is about to be made the leader, and so need not wait for an election."""
        if self._roles.get(role) != LEADER or role in self.bound:
            return
        statuses = [status for status in await ask_all(self._place, self.free()) if status.id in self.free()]
        candidates = [status.id for status in statuses if status.leads] or [status.id for status in statuses]
        if candidates and role not in self.bound:
            self.bind(role, self._choose(candidates))

    async def current(self, kind: str) -> str:
        """Return a node that is of this kind now, whether or not it has a role."""
        while not (candidates := await self._qualified(kind, self._place.nodes)):
            await asyncio.sleep(POLL_S)
        return self._choose(candidates)

    async def leader(self, among: Sequence[str] | None = None) -> str | None:
        """Return the node that leads now, if any."""
        found = await find_leader(self._place, self._place.nodes if among is None else among, budget_s=0)
        return None if found is None else found.node

    async def leads(self, node: str) -> bool:
        """Return whether the node is the leader, or a primary."""
        # A paused node would delay each answer about all nodes, so the node itself is asked first.
        own = await ask_all(self._place, [node], SLOW_STATUS_TIMEOUT_S)
        if any(status.leads for status in own):
            return await self.leader() == node
        return any(status.role == PRIMARY for status in own)

    def usurper(self, role: str, leader: str | None) -> str | None:
        """Return the role of another kind that has the `leader`, for which this role is waiting; None if none does."""
        if self._roles[role] != LEADER or role in self.bound:
            return None
        return next(
            (other for other, node in self.bound.items() if node == leader and self._roles[other] != LEADER), None
        )

    def predecessor(self, role: str, leader: str | None) -> str | None:
        """Return the earlier `leader` role that has the `leader` for which this role is waiting; None if none does."""
        if self._roles[role] != LEADER or role in self.bound:
            return None
        return next(
            (other for other, node in self.bound.items() if (node, self._roles[other]) == (leader, LEADER)), None
        )

    def why_unbound(self, role: str, leader: str | None) -> str:
        """Return what did not happen, for a role that got no node. `leader` is the latest that was seen."""
        kind = self._roles[role]
        earlier = [other for other in self.bound if self._roles[other] == kind]
        if (winner := self.usurper(role, leader)) is not None:
            return f"{winner} was elected (`do: lead` chooses the winner), so no node was found for the role {role}"
        if earlier and kind in (LEADER, PRIMARY):
            return f"no other node took over from {earlier[-1]}"
        return f"no {kind} was found for the role {role}"

    def _choose(self, candidates: Sequence[str]) -> str:
        self._assignment, position = divmod(self._assignment, len(candidates))
        return candidates[position]

    async def _qualified(self, kind: str, nodes: Sequence[str]) -> Sequence[str]:
        if kind in ROLES:
            return list(await nodes_in_role(self._place, kind, nodes, budget_s=0))
        if kind == LEADER:
            leader = await self.leader(nodes)
            return [] if leader is None else [leader]
        leaders = [role for role, wanted in self._roles.items() if wanted == LEADER]
        awaits_leader = any(role not in self.bound for role in leaders)
        if kind == ANY:  # it leaves the leader to the role that needs it
            leader = await self.leader(nodes) if awaits_leader else None
            return [node for node in nodes if node != leader]
        # During an election, any node may be the next leader. That matters until the story's leaders are known.
        if (awaits_leader or not leaders) and await self.leader() is None:
            return []
        statuses = await ask_all(self._place, nodes) or await ask_all(self._place, nodes, SLOW_STATUS_TIMEOUT_S)
        return [status.id for status in statuses if not status.leads]
