"""Models one client as a single-threaded generator: a series of turns, each made of steps that depend on the answers.

A client is sequential. It holds and releases a lock that was granted, but not one that was refused. A `Behaviour`
describes this in two pure functions, and `client` runs it. The *agenda* is the tuple of steps left in the current turn;
its first step is the one in progress.
"""

from __future__ import annotations

from typing import Any, Protocol, runtime_checkable

import msgspec
from msgspec.structs import replace

from checker.history import Event
from workloads.generators.generator import PENDING, Answer, Context, Generator, Op, Wait
from workloads.generators.seeds import Seed

NS_PER_MS = 1_000_000

#: Errors that report the state of the lock. Any other `fail` means only that the call had no effect.
OBSERVATIONS = frozenset({"held", "not-held"})


class Step(msgspec.Struct, frozen=True):
    """One call in a client's turn, made `after_ns` after the previous step ended. `attempt` counts retries from 0."""

    f: str
    key: str
    value: dict[str, Any] | None = None
    after_ns: int = 0
    attempt: int = 0


Agenda = tuple[Step, ...]


class Behaviour(Protocol):
    """The logic of one kind of client: which calls it makes in each turn, such as one acquire and its release.

    Each turn has its own `seed`.
    """

    def begin(self, seed: Seed, turn: int) -> Agenda | None:
        """Return the initial steps (at least one) of turn number `turn`, counted from 0; None if no turns remain."""

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        """Return the remaining steps after `event` completed the first step of `agenda` as `ok` or `fail`."""


@runtime_checkable
class SupportsResume(Behaviour, Protocol):
    """A behaviour whose client continues after an unknown outcome, with a new connection and process number."""

    def resume_after_unknown(self, agenda: Agenda) -> Agenda:
        """Return the remaining steps after an `info` ended the first step of `agenda`."""


def client(behaviour: Behaviour, seed: Seed) -> Generator:
    """Return a generator that runs the turns of `behaviour` on one thread.

    A rate limit may delay the first step of a turn; the other steps are not rate-limited. Unless the behaviour is
    `SupportsResume`, an `info` ends the turn, because the process is retired and its successor has no state.
    """
    return _Client(behaviour, seed)


def names(event: Event) -> dict[str, Any] | None:
    """Return the fields that identify the event's grant: its fencing token, the testbed's grant number, or both.

    Return None if the event is not a grant, or if the grant has no identifier, which is left for the checker to judge.
    """
    if event.f != "acquire" or event.type != "ok" or event.value == {"token": None}:
        return None
    return {name: value for name, value in (event.value or {}).items() if name in ("token", "grant")}


def retried(step: Step, after_ns: int) -> Step:
    return replace(step, after_ns=after_ns, attempt=step.attempt + 1)


class _Client(msgspec.Struct, frozen=True):
    behaviour: Behaviour
    seed: Seed
    #: The number of turns started.
    turns: int = 0
    agenda: Agenda = ()
    due_ns: int = 0
    waiting: bool = False

    def op(self, ctx: Context) -> Answer:
        if self.waiting or not ctx.free:
            return PENDING, self
        thread = ctx.free[0]
        if self.agenda:
            if ctx.time < self.due_ns:
                return Wait(self.due_ns), self
            step = self.agenda[0]
            op = Op(thread, step.f, step.key, step.value, prompt=True)
            return op, _Client(self.behaviour, self.seed, self.turns, self.agenda, waiting=True)
        agenda = self.behaviour.begin(self.seed.split(self.turns), self.turns)
        if agenda is None:
            return None, self
        op = Op(thread, agenda[0].f, agenda[0].key, agenda[0].value)
        return op, _Client(self.behaviour, self.seed, self.turns + 1, agenda, waiting=True)

    def update(self, ctx: Context, event: Event) -> Generator:
        if not self.waiting and event.type == "info" and self.agenda:
            if self.agenda[0].f == "acquire":
                return self  # the next step needs no earlier grant
            return _Client(self.behaviour, self.seed, self.turns)  # its process was killed, with all its grants
        if not self.waiting or event.type == "invoke":
            return self
        agenda: Agenda = ()
        if event.type == "info":
            if isinstance(self.behaviour, SupportsResume):
                agenda = self.behaviour.resume_after_unknown(self.agenda)
        else:
            agenda = self.behaviour.react(self.seed.split(self.turns - 1), self.agenda, event)
        due_ns = event.time + agenda[0].after_ns if agenda else 0
        return _Client(self.behaviour, self.seed, self.turns, agenda, due_ns)
