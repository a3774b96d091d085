"""Tracks the client request behind each log entry and each held lock."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from cluster.node.log_commands import Command, Confirm, Grant, Granted, Result
from cluster.node.message_base import Message


class Session(Message, frozen=True):
    """The unique ID of a client connection.

    `incarnation` is a random number that `node` chooses at every start, and `number` distinguishes its connections.
    """

    node: str
    incarnation: int
    number: int


class Origin(Message, frozen=True):
    """The client request that caused a log entry.

    `direct` is true if the client is connected to the leader itself. Only the leader then knows that the client
    acknowledged a grant, so it logs a `Confirm` entry for the next leader.
    """

    session: Session
    id: int
    direct: bool = False


class Owned(NamedTuple):
    """A held lock and the request that acquired it.

    `open` is true until a `Confirm` log entry records that the client has acknowledged the grant.
    """

    key: str
    origin: Origin
    open: bool


@dataclass(slots=True)
class Owners:
    """The origins of held locks, derived from the log. Grants by older lockd versions have no origin and are absent."""

    by_token: dict[int, Owned] = field(default_factory=dict)

    def applied(self, command: Command, origin: Origin | None, result: Result, ended: int | None) -> None:
        """Track an applied entry. `ended` is the token of the lock that it removed, if any."""
        if ended is not None:
            self.by_token.pop(ended, None)
        elif isinstance(command, Grant):
            if origin is not None and isinstance(result, Granted):
                self.by_token[result.token] = Owned(command.key, origin, origin.direct)
        elif isinstance(command, Confirm):
            for token in command.tokens:
                if token in self.by_token:
                    self.by_token[token] = self.by_token[token]._replace(open=False)

    def is_open(self, token: int) -> bool:
        owned = self.by_token.get(token)
        return owned is not None and owned.open

    def open(self) -> Iterator[tuple[int, Owned]]:
        return ((token, owned) for token, owned in self.by_token.items() if owned.open)

    def of(self, session: Session, id: int) -> int | None:
        """Return the token granted to this request, if it still holds its lock."""
        named = (
            token for token, owned in self.by_token.items() if (owned.origin.session, owned.origin.id) == (session, id)
        )
        return next(named, None)
