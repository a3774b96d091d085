"""Executes a generator's ops on real clients, in real time.

One loop decides and records; workers, one per thread, only execute calls. The loop's rules, in order:

1. Completions are recorded before the next op is chosen, so a generator always has the latest information, and no
   operation looks longer in the history than it was.
2. An invocation is recorded before its call starts, and a completion after its call ends. The order of the file is
   therefore a possible real-time order, whatever the clocks do.
3. The generator is then polled, and the loop sleeps until the time that it names or until a call completes.

A call ends in one of four ways:

- With an outcome. An `info` retires the process: the thread continues with a new number and a new connection.
- Without a connection. The call was never sent, so it is a `fail` that says nothing about the lock. The thread backs
  off before it retries.
- With an exception. Clients never raise for a service's behaviour, so the harness is at fault. The call is recorded as
  `info`, the run ends with a complete history, and HarnessError gives the reason.
- Not at all. A call that runs far beyond its own timeout is recorded as `info`. It is cancelled but not awaited,
  because a client that ignores its timeout may ignore cancellation too.

At the end, open calls have `drain_s` to complete. The rest are abandoned and recorded as `info`.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

import msgspec

from checker.error_reasons import ABANDONED, DIED, NOT_CONNECTED, UNENDING
from checker.history import Event
from checker.lock.grant_intervals import HANDOVER
from checker.operations import SETUP_MS, SHARED, SINGLE_USE, UNLIMITED
from cluster.concurrency import within
from cluster.libraries import call_options
from cluster.systems.base import (
    ENDED,
    UNABLE,
    KnowsConnection,
    LockClient,
    NodeUnreachable,
    Outcome,
    SupportsLossCheck,
    SupportsRenewal,
    SupportsSharedLocks,
    TagsRequests,
)
from cluster.systems.contract_enforcement import SLACK_S, call_third_party
from workloads.generators.generator import CallFault, Generator, Nothing, Op
from workloads.op_dispatch import Dispatcher, Invocation, Recorder, WorkloadError
from workloads.script_thread_mapping import STEP

#: Opens a client, given a node and a thread number.
Connect = Callable[[str, int], Awaitable[LockClient]]
Call = Callable[[Op], Awaitable[Outcome]]

KILLED = "killed"
BACKOFF_MS_MIN = 50
BACKOFF_MS_MAX = 1000
#: The time limit for closing a connection, which can hang if the node is paused or cut off.
CLOSE_S_MAX = 1.0

_NS_PER_MS = 1_000_000

logger = logging.getLogger(__name__)


class HarnessError(Exception):
    """The testbed failed, not the service under test. The history is complete up to the failure."""


@dataclass(slots=True)
class _Worker:
    """The client connection of one thread. `refused` counts consecutive failures to connect."""

    node: str
    client: LockClient | None = None
    backed: ProcessBackedClient | None = None
    tagged: TagsRequests | None = None
    watched: KnowsConnection | None = None
    refused: int = 0
    call: asyncio.Task[None] | None = None
    limit: asyncio.TimerHandle | None = None


@runtime_checkable
class ProcessBackedClient(Protocol):
    """A client that runs in its own OS process, so that its locks may be lost when that process exits."""

    @property
    def gone(self) -> bool: ...


@runtime_checkable
class SupportsDetach(Protocol):
    """A client whose process keeps running with its locks after `close`, unless `kill_on_close` was called."""

    def kill_on_close(self) -> None: ...


@runtime_checkable
class SupportsLossNotices(Protocol):
    def report_losses(self, listener: Callable[[int], object]) -> None:
        """Call `listener` with the number of each grant that the library reports as lost."""


class _Completion(msgspec.Struct, frozen=True):
    thread: int
    outcome: Outcome
    rest_ms: int = 0
    failure: BaseException | None = None
    #: The client's process must be replaced before the next call.
    outdated: bool = False


@dataclass(slots=True)
class _Inbox:
    """The completions that are not recorded yet, and the event that wakes the loop."""

    completions: deque[_Completion] = field(default_factory=deque)
    wakeup: asyncio.Event = field(default_factory=asyncio.Event)


class Interpreter:
    """The clients of one run. It executes successive generators, and process numbers continue across them.

    `connect` opens a thread's client, or raises NodeUnreachable. `record` and `clock` (nanoseconds since the start of
    the run) belong to the run's history. `calls` implements the operations that do not go to the lock service.
    `timeout_s` is the clients' timeout per call, on top of the call's own wait; `complain` receives a message about
    each call that ignores it.
    """

    def __init__(
        self,
        *,
        connect: Connect,
        nodes: Sequence[str],
        threads: int,
        record: Recorder,
        clock: Callable[[], int],
        calls: Mapping[str, Call] | None = None,
        drain_s: float = 5.0,
        timeout_s: float | None = None,
        complain: Callable[[str], object] = logger.warning,
        lanes: int = 1,
        keepers: int = 0,
    ) -> None:
        self.all_threads = range(threads)
        self._keepers = keepers
        self._clients = threads
        self._lost: set[int] = set()  # notices that are not recorded yet
        self._connect = connect
        self._timeout_s = timeout_s
        self._complain = complain
        self._clock = clock
        self._calls = calls or {}
        self._drain_s = drain_s
        self._dispatcher = Dispatcher(threads, nodes, record, lanes)
        self._workers = [_Worker(self._dispatcher.node(thread)) for thread in range(threads * lanes)]
        self._inbox = _Inbox()
        self._closing: set[asyncio.Task[None]] = set()
        self._holding: set[int] = set()
        self._grants: dict[int, list[Op]] = {}  # the pending releases of each thread that has a `ProcessBackedClient`
        self._inherited: dict[int, list[Op]] = {}  # those of `_grants` from an earlier process number
        self._kept: list[_Completion] = []  # the withheld completions of frozen threads
        self._stopped = False
        self._failure: tuple[str, BaseException] | None = None

    async def run(self, generator: Generator) -> None:
        """Execute the generator until it is exhausted, `stop` is called, or the harness fails (HarnessError).

        No operation is left open, however this ends.
        """
        self._dispatcher.start(generator)
        try:
            going = True
            while going and not self._stopped and self._failure is None:
                going = await self._step()
            await self._drain()
        except WorkloadError as problem:
            raise HarnessError(str(problem)) from problem
        finally:
            await self._abandon()
        if self._failure is not None:
            call, reason = self._failure
            raise HarnessError(f"a client failed: {call}: {reason!r}") from reason

    def notify(self, event: Event) -> None:
        """Pass the generator an event that did not come from a client."""
        self._dispatcher.notify(self._clock(), event)
        self._inbox.wakeup.set()

    def supervise(self, admits: Callable[[Op], bool], on_event: Callable[[Event], object]) -> None:
        """Postpone each op until `admits` returns true for it, and pass the clients' events to `on_event`."""
        self._dispatcher.admits = admits
        self._dispatcher.on_event = on_event

    def wake(self) -> None:
        """Poll the generator and the postponed ops again."""
        self._inbox.wakeup.set()

    def stop(self) -> None:
        """End the current `run` soon, and make every later one return immediately."""
        self._stopped = True
        self._inbox.wakeup.set()

    # ---- nemesis.faults.clients.ClientControl

    @property
    def threads(self) -> Sequence[int]:
        """The clients that faults may choose. The keepers, which come last, must keep their locks."""
        return range(self._clients - self._keepers)

    def _lanes(self, clients: Collection[int]) -> list[int]:
        """Return the interpreter threads of these clients, including those for extra threads and forked children."""
        return [one for client in clients for one in range(client % self._clients, len(self._workers), self._clients)]

    def holding(self) -> Collection[int]:
        """Return the clients that believe that they hold a lock: it was granted, and no release has begun."""
        return {thread % self._clients for thread in self._holding}.intersection(self.threads)

    def frozen(self) -> Collection[int]:
        return self._dispatcher.frozen

    def freeze(self, threads: Collection[int]) -> None:
        """Simulate a pause of these clients: until `thaw`, they start no call and their completions are withheld."""
        self._dispatcher.freeze(self._lanes(threads))

    def thaw(self, threads: Collection[int]) -> None:
        self._dispatcher.thaw(self._lanes(threads))
        kept, self._kept = self._kept, []
        for done in kept:
            self._deliver(done)
        self._inbox.wakeup.set()

    def mark_killed(self, threads: Collection[int]) -> None:
        """Record that these clients are about to be killed: their open calls become `info` and their grants end.

        Call this before the kill, because another client may acquire the lock right after it.
        """
        # A call may have ended without being recorded yet, and must not be completed twice.
        self._record_completions()
        lanes = self._lanes(threads)
        self._kept = [done for done in self._kept if done.thread not in lanes]
        for thread in lanes:
            worker = self._workers[thread]
            if thread in self._dispatcher.outstanding:
                if worker.call is not None:
                    worker.call.cancel()
                self._complete(_Completion(thread, Outcome("info", error=KILLED)))
            self._give_up_grants(thread)
            if isinstance(worker.client, ProcessBackedClient):  # or its next call would go to the dead process
                self._disconnect(worker)
        self._inbox.wakeup.set()

    def _give_up_grants(self, thread: int, why: str = KILLED) -> None:
        if thread in self._dispatcher.postponed:  # its generator takes the thread's next event for that op's
            self._dispatcher.invoke_postponed(thread, self._clock())
            self._dispatcher.complete(thread, Outcome("fail", error=NOT_CONNECTED), self._clock())
        for release in self._grants.pop(thread, ()):
            self._dispatcher.give_up(release, why, self._clock())
        self._holding.discard(thread)

    def reconnect(self, client: int) -> None:
        """Reset an idle client: it gives up its grants, and gets a new connection and process number."""
        self.mark_killed([client])
        self._disconnect(self._workers[client])
        self._dispatcher.retire(client)

    def node(self, client: int) -> str:
        return self._dispatcher.node(client)

    def move(self, client: int, node: str) -> None:
        """Make an idle client connect to this node for its next call."""
        if node == self.node(client):
            return
        self._dispatcher.move(client, node)
        for thread in self._lanes([client]):
            self._disconnect(self._workers[thread])
            self._workers[thread].node = node

    def calling(self) -> Collection[int]:
        """Return the threads that have an open or a postponed call."""
        return self._dispatcher.outstanding.keys() | self._dispatcher.postponed.keys()

    def calling_now(self) -> Collection[int]:
        """Return the threads that have an open call."""
        return self._dispatcher.outstanding.keys()

    async def close(self) -> None:
        """Close every connection."""
        for worker in self._workers:
            self._disconnect(worker)
        if self._closing:
            await asyncio.wait(self._closing, timeout=2 * CLOSE_S_MAX)

    async def _step(self) -> bool:
        """Run one iteration of the loop. Return False when the generator is exhausted."""
        self._record_completions()
        step = self._dispatcher.poll(self._clock())
        if step is None:
            return False
        if isinstance(step, Invocation):
            if step.op.f == "release":
                self._holding.discard(step.op.thread)
                self._forget(step.op)
            worker = self._workers[step.op.thread]
            worker.call = asyncio.create_task(self._execute(worker, step))
            wait_ms = (step.op.value or {}).get("wait_ms", 0)
            if self._timeout_s is not None and step.op.f not in self._calls and wait_ms != UNLIMITED:
                # Doubled, because the client may have to connect first.
                limit_s = 2 * (self._timeout_s + SLACK_S) + wait_ms / 1000
                loop = asyncio.get_running_loop()
                worker.limit = loop.call_later(limit_s, self._give_up, worker, step.op, limit_s)
            # Start the call before further invocations, to keep its interval in the history narrow.
            await asyncio.sleep(0)
        else:
            await self._sleep_until(step.until_ns)
        return True

    async def _sleep_until(self, until_ns: int | None) -> None:
        """Sleep until `until_ns`, or until the loop is woken."""
        wakeup = self._inbox.wakeup
        timer = None
        if until_ns is not None:
            delay_s = max(0.0, (until_ns - self._clock()) / 1e9)
            timer = asyncio.get_running_loop().call_later(delay_s, wakeup.set)
        try:
            await wakeup.wait()
        finally:
            if timer is not None:
                timer.cancel()
        wakeup.clear()

    def _record_completions(self) -> None:
        completions = self._inbox.completions
        while completions:
            self._complete(completions.popleft())

    def _complete(self, done: _Completion) -> None:
        if done.failure is not None and self._failure is None:
            self._failure = self._dispatcher.outstanding[done.thread].f, done.failure
        worker = self._workers[done.thread]
        worker.call = None
        if worker.limit is not None:
            worker.limit.cancel()
            worker.limit = None
        op = self._dispatcher.outstanding[done.thread]
        backed = worker.backed
        if backed is not None and op.f == "acquire" and done.outcome.type == "ok":
            remarks = SETUP_MS, SINGLE_USE
            named = {name: part for name, part in (done.outcome.value or {}).items() if name not in remarks}
            release = Op(done.thread, "release", op.key, named)
            self._grants.setdefault(done.thread, []).append(release)
        # A library's process outlives its connection to the harness, and would keep the lock of a client that has died.
        if (done.outdated or done.outcome.error == DIED) and isinstance(worker.client, SupportsDetach):
            worker.client.kill_on_close()
        ended = done.outcome.type == "info" or done.outdated
        gone = backed is not None and ended and backed.gone
        if ended:
            self._inherited[done.thread] = [*self._grants.get(done.thread, ())]
            self._disconnect(worker)
            self._holding.discard(done.thread)
        elif done.outcome.type == "ok" and op.f == "acquire":
            self._holding.add(done.thread)
        elif done.outcome.type == "ok" and op.f == "lost":
            self._holding.discard(done.thread)
            self._forget(op)
        self._dispatcher.complete(done.thread, done.outcome, self._clock(), rest_ns=done.rest_ms * _NS_PER_MS)
        if self._lost:
            self._record_notices()
        if gone:
            for thread in self._lanes([done.thread]):
                if thread not in self._dispatcher.outstanding:  # otherwise its own completion follows
                    self._give_up_grants(thread, ENDED if done.outcome.error == ENDED else KILLED)

    def _notice(self, grant: int) -> None:
        self._lost.add(grant)
        self._record_notices()

    def _record_notices(self) -> None:
        """Record libraries' unsolicited notifications of lost locks.

        A notification that overtakes the completion of its acquire waits for that completion. One that arrives during
        an open `lost` call on the same key waits too, because it would look like that call's completion.
        """
        for thread, grants in self._grants.items():
            call = self._dispatcher.outstanding.get(thread)
            for grant in grants:
                if call is not None and (call.f, call.key) == ("lost", grant.key):
                    continue
                if (number := (grant.value or {}).get("grant")) in self._lost:
                    self._lost.remove(number)
                    self._holding.discard(thread)
                    self._dispatcher.notice(grant)

    def _inherits(self, acquire: Op) -> bool:
        """Return whether the thread acquired this key under an earlier process number and never began to release it."""
        kept = self._grants.get(acquire.thread, ())
        return any(grant.key == acquire.key and grant in kept for grant in self._inherited.get(acquire.thread, ()))

    def _forget(self, release: Op) -> None:
        """Stop tracking the grant that is being released."""
        if not self._grants:
            return
        incidental = (*call_options.FIELDS, STEP, HANDOVER)
        named = {name: part for name, part in (release.value or {}).items() if name not in incidental}
        for thread in self._lanes([release.thread]):
            grants = self._grants.get(thread, [])
            grants[:] = [one for one in grants if (one.key, one.value) != (release.key, named)]

    def _give_up(self, worker: _Worker, op: Op, limit_s: float) -> None:
        """Cancel a call that ignores its timeout and record it as `info`. A late result is discarded."""
        if worker.call is not None and not worker.call.done():
            worker.call.cancel()
            worker.call = None
            self._complain(f"a client's {op.f} call did not return within {limit_s:g} s")
            self._deliver(_Completion(op.thread, Outcome("info", error=UNENDING)))

    async def _drain(self) -> None:
        """Wait up to `drain_s` for the open calls to complete."""
        deadline_ns = self._clock() + int(self._drain_s * 1e9)
        self._record_completions()
        while self._dispatcher.outstanding and self._clock() < deadline_ns:
            await self._sleep_until(deadline_ns)
            self._record_completions()

    async def _abandon(self) -> None:
        """Record each open call as `info`, without notifying the generator, which may have failed."""
        self._dispatcher.start(Nothing())
        calls = [worker.call for worker in self._workers if worker.call is not None]
        for call in calls:
            call.cancel()
        if calls:
            await asyncio.wait(calls, timeout=CLOSE_S_MAX)
        self._record_completions()  # some may have completed in the meantime
        self._kept.clear()
        for thread in tuple(self._dispatcher.outstanding):
            self._complete(_Completion(thread, Outcome("info", error=ABANDONED)))

    async def _execute(self, worker: _Worker, invoked: Invocation) -> None:
        try:
            done = await self._perform(worker, invoked)
        except Exception as problem:
            done = _Completion(invoked.op.thread, Outcome("info", error=f"harness: {problem!r}"), failure=problem)
        if worker.call is asyncio.current_task():  # otherwise the call was abandoned
            self._deliver(done)

    def _deliver(self, done: _Completion) -> None:
        if done.thread in self._dispatcher.frozen:
            self._kept.append(done)
            return
        self._inbox.completions.append(done)
        self._inbox.wakeup.set()

    async def _perform(self, worker: _Worker, invoked: Invocation) -> _Completion:
        op = invoked.op
        call = self._calls.get(op.f)
        if call is not None:
            return _Completion(op.thread, await call(op))
        if worker.client is None:
            try:
                worker.client = await self._connect(worker.node, op.thread % self._clients)
            except NodeUnreachable:
                rest_ms = min(BACKOFF_MS_MAX, BACKOFF_MS_MIN << min(worker.refused, 10))
                worker.refused += 1
                return _Completion(op.thread, Outcome("fail", error=NOT_CONNECTED), rest_ms)
            worker.refused = 0
            if isinstance(worker.client, SupportsLossNotices):
                worker.client.report_losses(self._notice)
            worker.backed = worker.client if isinstance(worker.client, ProcessBackedClient) else None
            worker.tagged = worker.client if isinstance(worker.client, TagsRequests) else None
            worker.watched = worker.client if isinstance(worker.client, KnowsConnection) else None
        if op.f == "acquire" and self._inherits(op) and isinstance(worker.client, SupportsDetach):
            # A reentrant library would grant the lock to this process again, which would look like two holders.
            return _Completion(op.thread, Outcome("fail", error=NOT_CONNECTED), BACKOFF_MS_MIN, outdated=True)
        if worker.tagged is not None:
            # The tag links the nodes' own records to the history.
            worker.tagged.tag = str(invoked.index)
        outcome = await (_ask(worker.client, op) if op.fate is None else _call_with_fault(worker.client, op))
        cut_off = worker.watched is not None and not worker.watched.connected
        if outcome.type == "fail" and (outcome.error == NOT_CONNECTED or cut_off):
            # Every further call on this client would fail immediately.
            self._disconnect(worker)
        return _Completion(op.thread, outcome)

    def _disconnect(self, worker: _Worker) -> None:
        """Close the worker's client without waiting for it."""
        client, worker.client, worker.tagged, worker.backed = worker.client, None, None, None
        worker.watched = None
        if client is not None:
            closing = asyncio.create_task(_close(client))
            self._closing.add(closing)
            closing.add_done_callback(self._closing.discard)


async def _ask(client: LockClient, op: Op) -> Outcome:
    value = op.value or {}
    key = op.key or ""
    if (used := call_options.from_value(value)) and isinstance(client, call_options.SupportsUsage):
        client.using(**used)
    match op.f:
        case call_options.FORK if isinstance(client, call_options.SupportsUsage):
            return await client.fork(key, _grant(value))
        case call_options.DROP if isinstance(client, call_options.SupportsUsage):
            return await client.drop(key)
        case "acquire":
            acquire = client.acquire
            if value.get(SHARED):
                if not isinstance(client, SupportsSharedLocks):
                    return Outcome("fail", error=UNABLE)
                acquire = client.acquire_shared
            call = call_third_party("acquire", acquire, key, value["lease_ms"], value["wait_ms"])
            return await (call if "abandon_ms" not in value else _abandon(client, call, value["abandon_ms"]))
        case "release":
            return await call_third_party("release", client.release, key, _grant(value))
        case "renew" if isinstance(client, SupportsRenewal):
            return await call_third_party("renew", client.renew, key, _grant(value), value.get("lease_ms"))
        case "lost" if isinstance(client, SupportsLossCheck):
            return await call_third_party("lost", client.lost, key, _grant(value))
        case "renew" | "lost":
            return Outcome("fail", error=UNABLE)
        case "inspect":
            return await call_third_party("inspect", client.inspect, key)
    raise ValueError(f"unknown client operation {op.f!r}")


def _grant(value: dict[str, Any]) -> int:
    """Return the number by which the client identifies the grant."""
    grant: int = value["grant"] if "grant" in value else value["token"]
    return grant


async def _call_with_fault(client: LockClient, op: Op) -> Outcome:
    """Make the call with its `CallFault` injected."""
    if op.fate is CallFault.LOSES_REQUEST:
        return Outcome("info", error="request-lost")
    if op.fate is CallFault.DIES and op.f != "acquire":
        return Outcome("info", error=DIED)  # as after any `info`, the connection is then closed
    began_s = asyncio.get_running_loop().time()
    outcome = await _ask(client, op)
    if op.fate is CallFault.LOSES_REPLY:
        return Outcome("info", error="reply-lost")
    if outcome.type == "ok":
        after_s = (op.value or {})["abandon_ms"] / 1000
        await asyncio.sleep(began_s + after_s - asyncio.get_running_loop().time())
        return Outcome("info", error=DIED)
    return outcome


async def _abandon(client: LockClient, call: Coroutine[Any, Any, Outcome], after_ms: int) -> Outcome:
    """Close the connection `after_ms` into the call, unless the call completes first."""
    task = asyncio.create_task(call)
    await asyncio.wait({task}, timeout=after_ms / 1000)
    if not task.done():
        await _close(client)
    return await task


async def _close(client: LockClient) -> None:
    try:
        await within(call_third_party("close", client.close), CLOSE_S_MAX)
    except Exception:
        # The connection is discarded anyway.
        return
