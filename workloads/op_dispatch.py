"""The bookkeeping between a generator and its executor: free threads, process numbers, and which events are recorded.

It has no clock, I/O or waiting. The interpreter drives it in real time and the simulation in virtual time, and both
record the same history for the same answers.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Protocol

import msgspec

from checker.history import Event, EventType
from checker.operations import LOST
from cluster.libraries.call_options import DROP, FORK
from cluster.systems.base import Outcome
from workloads.generators.generator import Context, Generator, Op, Wait, earliest


class WorkloadError(Exception):
    """A generator broke the contract in `workloads.generators.generator`."""


class Recorder(Protocol):
    """A function that records an event, such as `checker.history.HistoryWriter.append`."""

    def __call__(
        self,
        process: int | str,
        type: EventType,
        f: str,
        *,
        key: str | None = None,
        value: dict[str, Any] | None = None,
        error: str | None = None,
        node: str | None = None,
    ) -> Event: ...


class Invocation(msgspec.Struct, frozen=True):
    """An op that is ready to execute. Its invocation is already recorded at history position `index`."""

    op: Op
    process: int
    node: str
    index: int


class Dispatcher:
    """Assigns the ops of successive generators to threads.

    Thread i starts at node i mod the number of nodes. `now` is always in nanoseconds since the start of the run.
    """

    def __init__(self, threads: int, nodes: Sequence[str], record: Recorder, lanes: int = 1) -> None:
        self._clients = threads
        self._threads = tuple(range(threads * lanes))
        self._seats = [nodes[client % len(nodes)] for client in range(threads)]
        self._record = record
        self._free = self._threads
        self._processes = self._threads
        self._open: dict[int, Op] = {}
        self._resting: list[tuple[int, int]] = []  # (until, thread), a heap
        self._generator: Generator | None = None
        self._frozen: frozenset[int] = frozenset()
        #: The ops that the generator has handed over, but that were not admitted yet, by thread.
        self.postponed: dict[int, Op] = {}
        self.admits: Callable[[Op], bool] = lambda _: True
        self.on_event: Callable[[Event], object] = lambda _: None

    @property
    def outstanding(self) -> Mapping[int, Op]:
        """The ops that were invoked and have not completed, by thread."""
        return self._open

    def node(self, thread: int) -> str:
        return self._seats[thread % self._clients]

    def move(self, client: int, node: str) -> None:
        self._seats[client] = node

    @property
    def frozen(self) -> frozenset[int]:
        return self._frozen

    def freeze(self, threads: Collection[int]) -> None:
        """Pause these threads: assign them no new ops until `thaw` is called. Their open ops may still complete."""
        self._frozen |= frozenset(threads)

    def thaw(self, threads: Collection[int]) -> None:
        self._frozen -= frozenset(threads)

    def start(self, generator: Generator) -> None:
        """Take ops from `generator` from now on."""
        self._generator = generator
        self.postponed.clear()

    def poll(self, now: int) -> Invocation | Wait | None:
        """Return the next invocation or wait; None if the generator is exhausted, although ops may still be open.

        Raises WorkloadError if the generator breaks its contract.
        """
        while self._resting and self._resting[0][0] <= now:
            self._free = (*self._free, heapq.heappop(self._resting)[1])
        for thread, op in self.postponed.items():
            if thread not in self._frozen and self.admits(op):
                return self.invoke_postponed(thread, now)
        answer = self._next_admitted(now)
        if answer is None:
            return Wait() if self.postponed else None
        if isinstance(answer, Op):
            return self._invoke(answer, now)
        if self._resting:
            answer = earliest(answer, Wait(self._resting[0][0]))
        if answer.until_ns is None and not (self._open or self._frozen or self.postponed):
            raise WorkloadError("the workload is deadlocked: it waits for an event, but no operation is open")
        return answer

    def _next_admitted(self, now: int) -> Op | Wait | None:
        while self._generator is not None:
            answer, self._generator = self._generator.op(self._context(now))
            if answer is None:
                self._generator = None
            if not isinstance(answer, Op):
                return answer
            if answer.thread not in self._awake():
                raise WorkloadError(
                    f"the workload assigned an operation to thread {answer.thread}, which is not free: {answer}"
                )
            if self.admits(answer):
                return answer
            self.postponed[answer.thread] = answer
        return None

    def invoke_postponed(self, thread: int, now: int) -> Invocation:
        return self._invoke(self.postponed.pop(thread), now)

    def complete(self, thread: int, outcome: Outcome, now: int, *, rest_ns: int = 0) -> Event:
        """Record the outcome of the thread's open op, and free the thread after `rest_ns`.

        After an `info` outcome the thread gets a new process number, as in Jepsen.
        """
        op = self._open.pop(thread)
        event = self._write(op, outcome.type, outcome.value, outcome.error)
        if outcome.type == "info":
            self.retire(thread)
        if rest_ns > 0:
            heapq.heappush(self._resting, (now + rest_ns, thread))
        else:
            self._free = (*self._free, thread)
        self.notify(now, event)
        return event

    def give_up(self, release: Op, error: str, now: int) -> None:
        """Record that a thread's process died while holding a grant.

        The grant may end at once, so this is recorded as a release of unknown outcome.
        """
        self.notify(now, self._write(release, "invoke", release.value))
        event = self._write(release, "info", None, error)
        self.retire(release.thread)
        self.notify(now, event)

    def notice(self, grant: Op) -> None:
        """Record a library's unsolicited notification that it has lost a lock."""
        self._write(msgspec.structs.replace(grant, f=LOST), "info", grant.value)

    def _write(self, op: Op, type: EventType, value: dict[str, Any] | None, error: str | None = None) -> Event:
        process, node = self._processes[op.thread], self.node(op.thread)
        if op.f in (FORK, DROP):  # recorded under a name, which the checker ignores; generators still need the number
            event = self._record(
                f"client-{op.thread % self._clients}", type, op.f, key=op.key, value=value, error=error
            )
            return msgspec.structs.replace(event, process=process)
        event = self._record(process, type, op.f, key=op.key, value=value, error=error, node=node)
        self.on_event(event)
        return event

    def retire(self, thread: int) -> None:
        """Give the thread its next process number."""
        before, after = self._processes[:thread], self._processes[thread + 1 :]
        self._processes = (*before, self._processes[thread] + len(self._threads), *after)

    def _invoke(self, op: Op, now: int) -> Invocation:
        process = self._processes[op.thread]
        event = self._write(op, "invoke", op.value)
        place = self._free.index(op.thread)
        self._free = self._free[:place] + self._free[place + 1 :]
        self._open[op.thread] = op
        self.notify(now, event)
        return Invocation(op, process, self.node(op.thread), event.index)

    def notify(self, now: int, event: Event) -> None:
        """Pass an event to the generator."""
        if self._generator is not None:
            self._generator = self._generator.update(self._context(now), event)

    def _context(self, now: int) -> Context:
        return Context(now, self._threads, self._awake(), self._processes)

    def _awake(self) -> tuple[int, ...]:
        """Return the threads that are free, not paused, and without a postponed op."""
        if not (self._frozen or self.postponed):
            return self._free
        return tuple(thread for thread in self._free if thread not in self._frozen and thread not in self.postponed)
