"""Chooses the request or reply that a fault intercepts."""

from __future__ import annotations

import asyncio
from typing import Protocol

from cluster.wire.log import Record


class Held(Protocol):
    """An intercepted message or file operation. `error` is None if it cannot be made to fail."""

    request: Record

    @property
    def error(self) -> object: ...

    @property
    def abandoned(self) -> bool: ...

    def deliver(self) -> None: ...

    def reject(self) -> None: ...


class Trap:
    """A rule for intercepting the `nth` matching request, or the reply to it.

    A request matches if its label, such as a command name, starts with the words of `label`, ignoring case. If `label`
    is None, every request matches.
    """

    def __init__(self, label: str | None, nth: int, *, reply: bool) -> None:
        self._words = (label or "").casefold().split()
        self._remaining = nth
        self._reply = reply
        self.request: Record | None = None
        self.caught: asyncio.Future[Held] = asyncio.get_running_loop().create_future()

    def catches(self, message: Record) -> bool:
        if self.caught.done():
            return False
        if self.request is not None:
            return message.of == self.request.index
        if message.kind == "request" and message.label.casefold().split()[: len(self._words)] == self._words:
            self._remaining -= 1
            if not self._remaining:
                self.request = message
                return not self._reply
        return False
