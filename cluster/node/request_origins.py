"""Tracks the client request behind each log entry and each held lock."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from cluster.node.log_commands import Command, Confirm, Grant, Granted, Result
from cluster.node.message_base import Message


class Session(Message, frozen=True):
    """Uniquely identifies a client connection by its node, the node's incarnation (random at every start) and a
    number."""

    node: str
    incarnation: int
    number: int


class Origin(Message, frozen=True):
    """The request that caused an entry. `direct` means that the client is connected to the leader itself, so a grant's
    confirmation must be logged (`Confirm`) to survive the leader."""

    session: Session
    id: int
    direct: bool = False


class Owned(NamedTuple):
    """A held lock and the request that acquired it. `open` means that the grant awaits a `Confirm` entry."""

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
