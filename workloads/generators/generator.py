"""Generators: immutable values that decide what the clients do next.

A generator has two methods, and neither mutates it.

`op(ctx)` returns what should happen now:

- an `Op`, which is sent immediately on the thread that it names. That thread must be free in `ctx`;
- a `Wait`: poll again at `until_ns` (on the clock of `ctx.time`) or after the next event. If `until_ns` is None, only
  an event can change the answer;
- None: the generator is exhausted.

It also returns the generator to poll next. The caller adopts it whatever the answer, unless the caller is a combinator
that polled several generators and chose another one's op.

`update(ctx, event)` returns the generator after a client's invocation or completion was recorded. `ctx` is the state
after the event, so a thread whose operation has just completed is free.

Combinators rely on these rules:

1. Both methods are pure. Randomness comes from a `Seed` that the generator carries.
2. An op is returned only when it is due. A combinator that delays it (a rate, a barrier) may therefore discard the op
   and its successor, and poll the old generator again to get the same op.
3. With no free thread, a generator returns `Wait` or None.
4. A `prompt` op continues work that has begun, such as the release that ends a hold. A rate does not delay it but
   counts it, so that the rate holds on average.

This is the model of jepsen.generator, with two changes. Jepsen's ops may carry a future time, and are discarded with
their generator's new state if an event comes first; here waiting is a separate answer. And Jepsen's outermost context
assigns threads to ops; here the leaf generator does, so every op is complete.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Protocol

import msgspec

from checker.history import Event


class CallFault(StrEnum):
    """A fault injected into one client call, which leaves the call's outcome unknown."""

    #: The client disconnects `abandon_ms` after the call began, answered or not. A release is not even sent.
    DIES = "dies"
    #: The request or the reply is lost in transit.
    LOSES_REQUEST = "request"
    LOSES_REPLY = "reply"


class Op(msgspec.Struct, frozen=True):
    """One call for a client to make."""

    thread: int
    f: str
    key: str | None = None
    value: dict[str, Any] | None = None
    prompt: bool = False
    fate: CallFault | None = None


class Wait(msgspec.Struct, frozen=True):
    """No op is due: poll again at `until_ns`, or after an event."""

    until_ns: int | None = None


#: Wait for the next event.
PENDING = Wait()


class Context(msgspec.Struct, frozen=True):
    """The state of the run that a generator can see.

    `threads` are the threads that it may use, and `free` the idle ones among them, longest idle first. `processes` has
    the process number of every thread of the run.
    """

    time: int
    threads: tuple[int, ...]
    free: tuple[int, ...]
    processes: tuple[int, ...]

    def thread_of(self, event: Event) -> int | None:
        """Return the thread that produced a client's event; None for any other event."""
        return event.process % len(self.processes) if isinstance(event.process, int) else None

    def only(self, thread: int) -> Context:
        return Context(self.time, (thread,), (thread,) if thread in self.free else (), self.processes)

    def among(self, threads: frozenset[int]) -> Context:
        return Context(
            self.time,
            tuple(thread for thread in self.threads if thread in threads),
            tuple(thread for thread in self.free if thread in threads),
            self.processes,
        )


class Generator(Protocol):
    def op(self, ctx: Context) -> Answer:
        """Return what to do now, and the generator to poll next."""

    def update(self, ctx: Context, event: Event) -> Generator:
        """Return the generator's state after `event`."""


Answer = tuple[Op | Wait | None, Generator]


@dataclass(frozen=True, slots=True)
class Nothing:
    """A generator that is already exhausted and emits no ops."""

    def op(self, ctx: Context) -> Answer:
        return None, self

    def update(self, ctx: Context, event: Event) -> Generator:
        return self


def earliest(left: Wait, right: Wait) -> Wait:
    """Return the wait that ends first."""
    if left.until_ns is None:
        return right
    if right.until_ns is None:
        return left
    return left if left.until_ns <= right.until_ns else right
