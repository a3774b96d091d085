"""The state that a sequence of actions expects of a lock and its clients.

It only decides which actions make sense next. The checker judges what happened, so a wrong guess raises no alarm.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

from fencepost.campaigns.locktest.cases.server_cases import is_clustered
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest

CLIENTS = 3
#: What a lock offers and promises, such as "renew" or "safe_for threads".
Traits = frozenset[str]


class Role(StrEnum):
    NEWCOMER = "newcomer"
    HOLDER = "holder"
    WAITER = "waiter"
    REFUSED = "refused"
    #: Former holders: one that has released, one whose lease has passed, and one that has dropped its grant.
    RELEASED = "released"
    EXPIRED = "expired"
    DROPPED = "dropped"


class Client(NamedTuple):
    role: Role = Role.NEWCOMER
    reads: bool = False
    has_second_lock: bool = False
    #: Whether it has a lock object that does not wait. An object keeps the limit that it was created with.
    can_reuse: bool = False
    #: Its latest action, and the role that this has ended, if any.
    did: str = ""
    was: Role | None = None


class State(NamedTuple):
    traits: Traits
    clients: tuple[Client, ...] = (Client(),) * CLIENTS
    #: Whether a grant is in force that no client will release.
    abandoned: bool = False
    #: How often the sequence has had to wait for a lease.
    leases: int = 0

    def having(self, role: Role) -> list[int]:
        return [number for number, client in enumerate(self.clients) if client.role is role]

    @property
    def holders(self) -> list[int]:
        return self.having(Role.HOLDER)

    def with_client(self, number: int, client: Client) -> State:
        clients = (*self.clients[:number], client, *self.clients[number + 1 :])
        return State(self.traits, clients, self.abandoned, self.leases)

    def with_role(self, number: int, role: Role) -> State:
        return self.with_client(number, self.clients[number]._replace(role=role))

    def after_lease(self) -> State:
        """Return the state after one lease in which no client has made a call."""
        state = self._replace(abandoned=False, leases=self.leases + 1)
        for holder in self.holders if "fixed lease" in self.traits else ():
            state = state.with_role(holder, Role.EXPIRED)
        return state

    def granted_to(self, number: int) -> State:
        state = self.after_lease() if self.abandoned else self
        return state.with_role(number, Role.HOLDER)

    def settled(self) -> State:
        """Return the state once the waiter has the lock, if no client holds it."""
        waiters = self.having(Role.WAITER)
        return self.granted_to(waiters[0]) if waiters and not self.holders else self


def traits_of(subject: LockUnderTest) -> Traits:
    adapter = subject.adapter
    base = subject.base
    lease = subject.promises.lease
    election = adapter.form == "election"
    facts = {
        "renew": subject.can("renew"),
        "held": subject.can("held"),
        "shared": subject.promises.shared,
        "refuses": not subject.blocks,
        "nests": not subject.blocks or "nesting" in adapter.safe_for,  # or the holder would wait for itself
        "several locks": not (election or subject.blocks),
        "election": election,
        "tasks": adapter.asynchronous is True,
        "expires": lease != "never",
        "fixed lease": lease == "ends",
        "renewed lease": lease == "renewed" and not election,
        "network": subject.networked,
        "one server": subject.networked and not base.servers and (base.nodes == 1 or not is_clustered(base)),
    }
    promised = (f"safe_for {word}" for word in adapter.safe_for)
    return frozenset((*adapter.usages(), *promised, *(name for name, holds in facts.items() if holds)))
