"""The client protocol, and peer messages other than Raft's.

Request ids increase within a connection, and every reply carries its request's id. `GrantedTo` does not complete an
acquire: the client sends `Ack`, and holds the lock only after `Confirmed`. Until then the node revokes the grant if the
client disconnects or stays silent.
"""

from __future__ import annotations

import re
from typing import Any

import msgspec

from cluster.node.members import Member
from cluster.node.message_base import Message
from cluster.node.messages import RaftMessage
from cluster.node.request_origins import Session

KEY_BYTES_MAX = 512
TAG_LENGTH_MAX = 64
NODE_ID = re.compile(r"[A-Za-z0-9_.-]{1,32}")
TOKEN_LIMIT = 1 << 63
LEASE_MS_MIN = 1
LEASE_MS_MAX = 24 * 60 * 60 * 1000
WAIT_MS_MAX = 60 * 60 * 1000


# ---- client to node


class Acquire(Message, frozen=True):
    """Request a lock. With `wait_ms` 0, fail if the key is held. With `forward` False, fail unless this node is the
    leader. `tag` only labels the request in the applied logs (see `applied_log`)."""

    id: int
    key: str
    lease_ms: int
    wait_ms: int
    forward: bool = True
    tag: str = ""


class ReleaseToken(Message, frozen=True):
    id: int
    key: str
    token: int
    forward: bool = True
    tag: str = ""


class Inspect(Message, frozen=True):
    """Read the key's holder: linearizably, or with `local` from this node's applied state."""

    id: int
    key: str
    local: bool = False
    forward: bool = True


class Ack(Message, frozen=True):
    """A client's acknowledgement that its acquire `id` was granted `token`."""

    id: int
    token: int


class Cancel(Message, frozen=True):
    """A client's request to stop waiting in acquire `id`. That acquire then gets an immediate, definite answer."""

    id: int


class AddMember(Message, frozen=True):
    """Add a server or change its address; done once it is a voter. For `forward`, see `Acquire`."""

    id: int
    member: Member
    forward: bool = True


class RemoveMember(Message, frozen=True):
    """Remove a server, possibly the leader; done once committed. For `forward`, see `Acquire`."""

    id: int
    node: str
    forward: bool = True


class MoveLeadership(Message, frozen=True):
    """Transfer leadership to `node`; done once the transfer has started. For `forward`, see `Acquire`."""

    id: int
    node: str
    forward: bool = True


LockRequest = Acquire | ReleaseToken | Inspect | Ack | Cancel | AddMember | RemoveMember | MoveLeadership


class Ping(Message, frozen=True):
    pass


class StatusRequest(Message, frozen=True):
    id: int
    #: Whether to add a digest of the lock table, which takes time in proportion to its size.
    digest: bool = False


# ---- node to client


class GrantedTo(Message, frozen=True):
    id: int
    token: int


class Confirmed(Message, frozen=True):
    id: int


class Done(Message, frozen=True):
    """The reply that a release or membership change took effect."""

    id: int


class Holder(Message, frozen=True):
    """The reply to `Inspect`: the token that holds the key, or None if the key is free.

    `local` means that the node answered from its own lock table, which may be stale.
    """

    id: int
    token: int | None
    local: bool


class Refused(Message, frozen=True):
    """The reply that a request definitely had no effect.

    The errors "held" and "not-held" report the lock's state, like linearizable reads; other errors say nothing about
    the lock. `leader` is the node to try instead, if known.
    """

    id: int
    error: str
    leader: str | None = None


class Unknown(Message, frozen=True):
    """The reply that a request's outcome is unknown: it may have taken effect, or may still do so."""

    id: int
    error: str


Answer = GrantedTo | Confirmed | Done | Holder | Refused | Unknown


class Pong(Message, frozen=True):
    pass


class StatusReply(Message, frozen=True):
    id: int
    status: dict[str, Any]


# ---- node to node


#: Incremented on every incompatible change to the peer protocol.
PEER_PROTOCOL = 2


class Hello(Message, frozen=True):
    """The first frame on a one-way peer connection. `cluster` (see `versioned_cluster_name`) keeps nodes of different
    clusters apart."""

    node: str
    cluster: str


def versioned_cluster_name(cluster: str) -> str:
    """Return the cluster name with the protocol version appended. Nodes that predate protocol versions compare only the
    name."""
    return f"{cluster} (protocol {PEER_PROTOCOL})"


class Forward(Message, frozen=True):
    """A client request forwarded to the leader of `term`, and invalid in any other term: if the term ends without the
    request in the log, the sender reports it as failed."""

    session: Session
    request: LockRequest
    term: int


class Gone(Message, frozen=True):
    """Tells the leader that the client of `session` has disconnected."""

    session: Session


class Disown(Message, frozen=True):
    """Asks the leader to release a grant that the sending node has not confirmed to any client, and never will."""

    token: int


class Deliver(Message, frozen=True):
    """The leader's answer, to be passed on to the client."""

    session: Session
    answer: Answer


PeerMessage = RaftMessage | Forward | Gone | Disown | Deliver

ToNode = Hello | PeerMessage | LockRequest | Ping | StatusRequest
ToClient = Answer | Pong | StatusReply


def problem(request: LockRequest) -> str | None:
    """Return why the request is invalid regardless of the lock state, or None if it is valid."""
    match request:
        case Acquire(key=key, tag=tag, lease_ms=lease_ms, wait_ms=wait_ms):
            if not LEASE_MS_MIN <= lease_ms <= LEASE_MS_MAX:
                return f"the lease must be {LEASE_MS_MIN} to {LEASE_MS_MAX} ms, not {lease_ms}"
            if not 0 <= wait_ms <= WAIT_MS_MAX:
                return f"the wait must be 0 to {WAIT_MS_MAX} ms, not {wait_ms}"
            return _name_problem(key, tag)
        case ReleaseToken(key=key, tag=tag, token=token):
            if not 0 <= token < TOKEN_LIMIT:
                return f"the token must be a number from 0 to {TOKEN_LIMIT - 1}"
            return _name_problem(key, tag)
        case Inspect(key=key):
            return _name_problem(key)
        case AddMember(member=Member(id=node)) | RemoveMember(node=node) | MoveLeadership(node=node):
            if NODE_ID.fullmatch(node) is None:
                return f"{node!r} is not a valid node name: use 1 to 32 letters, digits, '.', '_' or '-'"
    return None


def _name_problem(key: str, tag: str = "") -> str | None:
    try:
        size = len(key.encode())
    except UnicodeEncodeError:
        return "the key must be valid Unicode text"
    if not 1 <= size <= KEY_BYTES_MAX:
        return f"the key must be 1 to {KEY_BYTES_MAX} bytes long, not {size}"
    if len(tag) > TAG_LENGTH_MAX:
        return f"the tag must be at most {TAG_LENGTH_MAX} characters long, not {len(tag)}"
    return None


encode = msgspec.msgpack.Encoder().encode
