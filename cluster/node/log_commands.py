"""The replicated commands and their results, named as in the lock's specification."""

from __future__ import annotations

from cluster.node.members import Members
from cluster.node.message_base import Message


class Grant(Message, frozen=True):
    """The log command that acquires a key. The state machine assigns the token when it applies the command."""

    key: str
    lease_ms: int


class Release(Message, frozen=True):
    """The log command that releases a key.

    The leader proposes it only if its log, including uncommitted entries, shows the right holder.
    """

    key: str


class Expire(Message, frozen=True):
    """The log command that ends the lease of `token`. It has no effect unless that grant still holds the key."""

    key: str
    token: int


class Noop(Message, frozen=True):
    """The first entry of every leader's term (Raft, section 8)."""


class Configure(Message, frozen=True):
    """A Raft configuration entry: the members from this index on."""

    members: Members


class Confirm(Message, frozen=True):
    """The log command that records which grants their clients acknowledged, for the next leader. It changes no lock."""

    tokens: tuple[int, ...]


Command = Grant | Release | Expire | Noop | Configure | Confirm


class Granted(Message, frozen=True):
    token: int


class GrantRejected(Message, frozen=True):
    """The result of a Grant whose key was already held. This should not occur, because the leader checks first."""


class Released(Message, frozen=True):
    pass


class NotFound(Message, frozen=True):
    pass


class Expired(Message, frozen=True):
    existed: bool


class NothingDone(Message, frozen=True, tag="Noop"):
    """The result of a command that changed nothing. The specification and the encoding call it `Noop`."""


Result = Granted | GrantRejected | Released | NotFound | Expired | NothingDone
