"""Asks clients, without load, to show that every call of the lock works again. Part of the final phase.

Each client takes a fresh key, makes the other calls on its grant, and releases it. It starts over until each call has
been answered once, or the time is up. A fresh key is certainly free, and its grant certainly in force, so even a
library that refuses by raising must answer. The checker judges whether the answers are right.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field

from checker.claims import waits
from checker.history import Event
from cluster.quantities import NS_PER_MS
from workloads.generators.client_state_machine import names
from workloads.generators.generator import Answer, Context, Generator, Op, Wait
from workloads.script_thread_mapping import STEP

#: The pause before a client starts over, and how long an acquire may wait.
PAUSE_NS, WAIT_MS = 1000 * NS_PER_MS, 1000


@dataclass(slots=True)
class _Client:
    #: The calls that have yet to work, and the rest of its turn.
    unproven: list[str]
    turn: list[Op] = field(default_factory=list)
    tried: set[str] = field(default_factory=set)
    rested_ns: int = 0
    node: str = ""


class ServiceCheck:
    """A generator that changes in place. `asks` are the calls on a grant, and `prefix` starts the name of each key."""

    def __init__(
        self, threads: Collection[int], asks: Sequence[str], prefix: str, lease_ms: int, within_s: float
    ) -> None:
        self._clients = {thread: _Client(["acquire", *asks, "release"]) for thread in threads}
        self._keys = (f"{prefix}{number}" for number in itertools.count(1))
        self._lease = {"lease_ms": lease_ms}
        self._within_ms = round(1000 * within_s)
        self._end_ns: int | None = None
        self._ran_out = False

    def op(self, ctx: Context) -> Answer:
        self._end_ns = self._end_ns or ctx.time + self._within_ms * NS_PER_MS
        self._ran_out = ctx.time >= self._end_ns
        wake_ns = self._end_ns
        for thread in filter(self._clients.__contains__, ctx.free):
            client = self._clients[thread]
            if client.turn:
                return client.turn.pop(0), self
            if not client.unproven or self._ran_out:
                continue
            if ctx.time >= client.rested_ns:
                terms = {**self._lease, "wait_ms": WAIT_MS, STEP: waits.SERVICE_CHECK}
                return Op(thread, "acquire", next(self._keys), terms), self
            wake_ns = min(wake_ns, client.rested_ns)
        is_done = not any(client.unproven or client.turn for client in self._clients.values())
        return None if is_done or self._ran_out else Wait(wake_ns), self

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        if thread is None or (client := self._clients.get(thread)) is None:
            return self
        if event.type == "invoke":
            client.node = event.node or client.node
            client.tried.add(event.f)
            return self
        client.rested_ns = event.time + PAUSE_NS
        if event.f in client.unproven and waits.has_worked(event):
            client.unproven.remove(event.f)
        if (grant := names(event)) is not None:
            calls = dict.fromkeys([*client.unproven, "release"])
            terms = {"renew": {**grant, **self._lease}}
            client.turn = [Op(thread, call, event.key, terms.get(call, grant)) for call in calls]
        return self

    def given_up(self) -> Iterator[waits.Wait]:
        """Yield a wait for each call at which some clients were stuck when the time was up."""
        stuck: dict[str, list[int]] = {}
        for thread, client in self._clients.items():
            if client.unproven and self._ran_out and client.unproven[0] in client.tried:
                stuck.setdefault(client.unproven[0], []).append(thread)
        for call, threads in stuck.items():
            nodes = sorted({self._clients[thread].node for thread in threads})
            yield waits.Wait(self._within_ms, tuple(nodes), tuple(threads), call)
