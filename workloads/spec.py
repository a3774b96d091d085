"""What a scenario says about its clients, as data."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from cluster.trigger import Moment
from workloads.key_names import ALIKE, PLAIN, alike


@dataclass(frozen=True, slots=True)
class Step:
    """One call of one client, not before `at_ns`. `value` is the operation's, such as lease_ms and wait_ms. `grant` is
    how the list calls the grant that an acquire may bring, or the one whose token the call is about. `when`: nor before
    this moment, which is waited for from `at_ns` on. `lose`: the "request" or the "reply" is lost on its way."""

    at_ns: int
    client: int
    do: str
    key: str
    value: tuple[tuple[str, Any], ...] = ()
    grant: str | None = None
    when: Moment | None = None
    lose: str | None = None
    #: The name by which other steps and faults wait for this one.
    id: str | None = None
    #: Signals of other steps and faults to wait for; `at_ns` then counts from the last of them.
    after: tuple[str, ...] = ()
    #: For so long, repeat an acquire until it is granted, or another call until its outcome is known.
    retry_ns: int = 0
    #: The client's thread or task. None: the one that acquired `grant`, or else the main thread, 0.
    thread: int | None = None
    #: If not 0, the forked child that makes the call. It is forked at its first step.
    child: int = 0
    #: Which object of the adapter's class makes the acquire.
    instance: int = 0
    #: Whether the acquire uses the lock object of the previous acquire of this key.
    reuse: bool = False
    #: Cancel the asynchronous call after this time.
    cancel_ms: int | None = None


@dataclass(frozen=True, slots=True)
class WorkloadSpec:
    """The clients of one run.

    `kind` is a name of `workloads.kinds`; `rate` is in operations per second over all clients, an upper limit (a
    client sends nothing while it waits for an answer or holds a lock). Client i is pinned to node i mod the number
    of nodes.
    """

    kind: str
    clients: int
    keys: int
    rate: float
    lease_ms: int
    #: How long a holder keeps its lock, drawn evenly from this range.
    hold_ms: tuple[int, int]
    #: How long an acquire may queue at the service; 0 asks for an answer at once.
    wait_ms: int = 0
    #: Share (0 to 1) of the holders that outlive their lease: paused holders, who notice too late or never.
    overrun: float = 0.0
    #: Share (0 to 1) of the turns that only look (at the lock or at the resource) and take nothing.
    reads: float = 0.1
    #: How long a client waits for an answer, on top of `wait_ms`, before it calls the outcome unknown.
    timeout_ms: int = 2000
    #: The most operations that one client makes before the end; None: as many as fit into the time.
    operations: int | None = None
    #: Only for kinds that write to a resource: how long a write is on its way to it.
    write_delay_ms: tuple[int, int] = (0, 20)
    #: What holders may ask a library for, beside the release: "renew" and "lost", where it has them.
    asks: tuple[str, ...] = field(default=(), compare=False)
    #: How keys are called: PLAIN or ALIKE.
    names: str = PLAIN
    #: So many more keys are taken for longer than any run lasts, and never given back.
    left: int = 0
    #: So many clients of one node share a connection.
    shared: int = 1
    #: What clients do, instead of what the kind draws.
    steps: tuple[Step, ...] | None = None
    #: Starts the name of every key, so that runs can share a server.
    prefix: str = ""
    #: Whether each client's requests are recorded by a proxy; None: decided by the scenario's faults.
    wire: bool | None = None

    def key_name(self, number: int) -> str:
        """The name of a key, numbered from 1 to `keys`; those above are `left`."""
        return self.prefix + (alike(number) if self.names == ALIKE else f"k{number}")

    def key_names(self) -> tuple[str, ...]:
        """Of all keys; those that are left come last."""
        return tuple(self.key_name(number) for number in range(1, self.keys + self.left + 1))
