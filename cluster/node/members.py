"""Cluster membership and quorums.

Membership changes one server at a time (Ongaro 2014, section 4.1), so any majority before a change overlaps any
majority after it. A new server starts as a learner, which receives the log but does not count towards a majority.

That argument assumes that nodes keep their state. A node that was removed, wiped and added again has forgotten its
votes and acknowledgements, and others may not know of its removal yet. It must be treated as a different node with the
same name: a node that joins without state picks a random `instance_id`, and counts only in configurations that list
that id.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from cluster.node.message_base import Message


class Member(Message, frozen=True):
    """One server of the cluster.

    `address` is its "HOST:PORT". Peers use it unless their own configuration gives an address for this server; if all
    of them have one, it may be empty. `instance_id` is set for voters, and is 0 for an initial member.
    """

    id: str
    address: str
    voter: bool
    instance_id: int = 0


class Members(Message, frozen=True, dict=True, gc=True):
    """A configuration, sorted by node name. It takes effect as soon as it is in a node's log."""

    all: tuple[Member, ...]

    @classmethod
    def of_voters(cls, addresses: Mapping[str, str]) -> Members:
        return cls(tuple(Member(id, addresses[id], True) for id in sorted(addresses)))

    def __contains__(self, id: str) -> bool:
        return any(member.id == id for member in self.all)

    def get(self, id: str) -> Member | None:
        return next((member for member in self.all if member.id == id), None)

    def votes(self, id: str) -> bool:
        return any(member.id == id and member.voter for member in self.all)

    def counts(self, id: str, instance_id: int) -> bool:
        """Return whether this instance of the node counts towards a majority."""
        return any(member.id == id and member.voter and member.instance_id == instance_id for member in self.all)

    @cached_property
    def voters(self) -> tuple[str, ...]:
        return tuple(member.id for member in self.all if member.voter)

    @cached_property
    def quorum(self) -> int:
        return len(self.voters) // 2 + 1

    def majority(self, reached: Mapping[str, int]) -> int:
        """Return the largest number that a majority of voters has reached, such as a replicated log index.

        `reached` has each voter's number; a missing voter counts as 0. Return 0 if there are no voters, as on a node
        that has not joined yet.
        """
        numbers = sorted([reached.get(voter, 0) for voter in self.voters])
        return numbers[-self.quorum] if numbers else 0

    def with_member(self, member: Member) -> Members:
        """Return a copy with `member` added or replaced."""
        rest = (other for other in self.all if other.id != member.id)
        return Members(tuple(sorted((*rest, member), key=lambda one: one.id)))

    def with_learner(self, member: Member) -> Members:
        """Return a copy with `member` as a learner. An existing voter stays a voter and gets the new address."""
        known = self.get(member.id)
        voter, instance_id = (False, 0) if known is None else (known.voter, known.instance_id)
        return self.with_member(Member(member.id, member.address, voter, instance_id))

    def without(self, id: str) -> Members:
        return Members(tuple(member for member in self.all if member.id != id))
