"""Drives real clients over a generator, in real time.

One loop decides and records; workers, one for each thread, only carry calls out. The loop's rules, in this order:

1. Completions first. What has come back is recorded before the next op is chosen, so a generator never decides on
   less than is known, and a window in the history is never wider than it was.
2. An invocation is recorded before its call starts, a completion after its call ended. Whatever the clocks do, the
   order of the file is an order that was possible.
3. Then the generator is asked, and the loop sleeps until the moment that the generator named or until a call comes
   back. It never polls.

What a call may end in:
- its outcome. An `info` retires the process: the connection is closed, and the thread goes on under a new number,
  over a new connection;
- no connection: the call was never sent, so this is a `fail` that says nothing; the thread rests before it tries
  again, longer each time;
- an exception, which a client never raises for what a service did: the harness is at fault. Nobody knows what became
  of the call, so it is recorded as `info`; the run ends with everything recorded, and HarnessError says why;
- nothing: a client's call that goes on long after its own time-out is given up as an `info`. It is cancelled, and not
  waited for, since a client that ignores its time-out may ignore that as well.

At the end, calls that are open have `drain_s` to come back. The rest are given up and recorded as `info`.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

import msgspec

from checker.history import Event
from checker.operations import SHARED
from cluster.concurrency import within
from cluster.libraries import usage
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
from cluster.systems.contract import SLACK_S, foreign
from workloads.dispatch import Dispatcher, Invocation, Recorder, WorkloadError
from workloads.generator import CallFault, Generator, Nothing, Op

#: For a node and the number of a thread.
Connect = Callable[[str, int], Awaitable[LockClient]]
Call = Callable[[Op], Awaitable[Outcome]]

#: The error of a call that was never sent; clients use the same word when they notice it themselves.
NOT_CONNECTED = "not-connected"
ABANDONED = "abandoned"
KILLED = "killed"
UNENDING = "no-end"
REST_MS_MIN = 50
REST_MS_MAX = 1000
#: Closing a connection to a node that is paused or cut off may hang; nobody waits longer for it.
CLOSE_S_MAX = 1.0

_NS_PER_MS = 1_000_000

logger = logging.getLogger(__name__)


class HarnessError(Exception):
    """The testbed itself failed, not the service under test; the history up to then is whole."""


@dataclass(slots=True)
class _Worker:
    """One thread's client. `refused` counts connections that could not be opened since the last that could."""

    node: str
    client: LockClient | None = None
    tagged: TagsRequests | None = None
    refused: int = 0
    call: asyncio.Task[None] | None = None
    limit: asyncio.TimerHandle | None = None


@runtime_checkable
class ProcessBackedClient(Protocol):
    """A client with a process of its own, whose locks may end with it."""

    @property
    def gone(self) -> bool: ...


@runtime_checkable
class SupportsDetach(Protocol):
    """A `ProcessBackedClient` client whose process goes on when it is closed, with the locks that it has; unless it is
    doomed."""

    def doom(self) -> None: ...


@runtime_checkable
class SupportsLossNotices(Protocol):
    def report_losses(self, listener: Callable[[int], object]) -> None:
        """Call `listener` with the number of each grant that the library reports as lost."""


class _Completion(msgspec.Struct, frozen=True):
    thread: int
    outcome: Outcome
    rest_ms: int = 0
    failure: BaseException | None = None
    #: The client's process has to be replaced before it can be asked.
    outdated: bool = False


@dataclass(slots=True)
class _Inbox:
    """What has come back, and the bell that wakes the loop."""

    completions: deque[_Completion] = field(default_factory=deque)
    bell: asyncio.Event = field(default_factory=asyncio.Event)


class Interpreter:
    """The clients of one run, for one generator after another.

    `connect` opens a thread's client of its node, or raises NodeUnreachable. `record` and `clock` are those of the
    run's history (nanoseconds since the start of the run). `calls` carries out functions that are not the lock
    service's. `timeout_s` is what the clients were given for a call, beside its own wait; `complain` hears of those
    that ignore it. Process numbers go on from one generator to the next.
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
    ) -> None:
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
        self._grants: dict[
            int, list[Op]
        ] = {}  # of clients that are `ProcessBackedClient`, as the releases that are to come
        self._inherited: dict[int, list[Op]] = {}  # of these, what a thread got under an earlier number
        self._kept: list[_Completion] = []  # of frozen threads
        self._stopped = False
        self._failure: tuple[str, BaseException] | None = None

    async def run(self, generator: Generator) -> None:
        """Do what the generator says until it is over, `stop` was called, or the harness failed (HarnessError). No
        operation is open when it returns, however it ends."""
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

    def tell(self, event: Event) -> None:
        """Let the generator know of something that no client did."""
        self._dispatcher.tell(self._clock(), event)
        self._inbox.bell.set()

    def stop(self) -> None:
        """End the current run soon, and every later one at once."""
        self._stopped = True
        self._inbox.bell.set()

    # ---- freezing clients: as nemesis.faults.clients.Freezer asks for it

    @property
    def threads(self) -> Sequence[int]:
        return range(self._clients)

    def _lanes(self, clients: Collection[int]) -> list[int]:
        """Return all threads of these clients; see `workloads.lanes`."""
        return [one for client in clients for one in range(client % self._clients, len(self._workers), self._clients)]

    def holding(self) -> Collection[int]:
        """The threads that hold a lock as far as they know: granted, and no release begun."""
        return {thread % self._clients for thread in self._holding}

    def frozen(self) -> Collection[int]:
        return self._dispatcher.frozen

    def freeze(self, threads: Collection[int]) -> None:
        """As if the processes of these threads were stopped: they begin nothing, and what comes back to them stays
        unknown, until `thaw`."""
        self._dispatcher.freeze(self._lanes(threads))

    def thaw(self, threads: Collection[int]) -> None:
        self._dispatcher.thaw(self._lanes(threads))
        kept, self._kept = self._kept, []
        for done in kept:
            self._hand_in(done)
        self._inbox.bell.set()

    def bury(self, threads: Collection[int]) -> None:
        """The processes of these threads are about to be killed: what they are doing comes to an unknown end, and what
        they hold is given up. Written down first, since somebody else may have it a moment later."""
        for thread in self._lanes(threads):
            worker = self._workers[thread]
            if thread in self._dispatcher.outstanding:
                if worker.call is not None:
                    worker.call.cancel()
                self._complete(_Completion(thread, Outcome("info", error=KILLED)))
            self._give_up_grants(thread)
        self._inbox.bell.set()

    def _give_up_grants(self, thread: int, why: str = KILLED) -> None:
        for release in self._grants.pop(thread, ()):
            self._dispatcher.give_up(release, why, self._clock())
        self._holding.discard(thread)

    def reconnect(self, client: int) -> None:
        """Make an idle client a new one: it gives up its grants, and gets a new connection and process number."""
        self.bury([client])
        self._disconnect(self._workers[client])
        self._dispatcher.retire(client)

    async def close(self) -> None:
        """Close every connection."""
        for worker in self._workers:
            self._disconnect(worker)
        if self._closing:
            await asyncio.wait(self._closing, timeout=2 * CLOSE_S_MAX)

    async def _step(self) -> bool:
        """One turn of the loop; False when the generator is over."""
        self._record_completions()
        step = self._dispatcher.poll(self._clock())
        if step is None:
            return False
        if isinstance(step, Invocation):
            if step.op.f == "release":
                self._holding.discard(step.op.thread)
                self._forget(step.op)
            worker = self._workers[step.op.thread]
            worker.call = asyncio.create_task(self._carry_out(worker, step))
            if self._timeout_s is not None and step.op.f not in self._calls:
                wait_s = (step.op.value or {}).get("wait_ms", 0) / 1000
                # Twice, since a client may have to be connected first.
                limit_s = 2 * (self._timeout_s + SLACK_S) + wait_s
                loop = asyncio.get_running_loop()
                worker.limit = loop.call_later(limit_s, self._give_up, worker, step.op, limit_s)
            # The call starts now, not after further invocations: its window stays as narrow as it can be.
            await asyncio.sleep(0)
        else:
            await self._sleep_until(step.until_ns)
        return True

    async def _sleep_until(self, until_ns: int | None) -> None:
        """Until then, or until the bell rings."""
        bell = self._inbox.bell
        timer = None
        if until_ns is not None:
            delay_s = max(0.0, (until_ns - self._clock()) / 1e9)
            timer = asyncio.get_running_loop().call_later(delay_s, bell.set)
        try:
            await bell.wait()
        finally:
            if timer is not None:
                timer.cancel()
        bell.clear()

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
        mortal = worker.client if isinstance(worker.client, ProcessBackedClient) else None
        if mortal is not None and op.f == "acquire" and done.outcome.type == "ok":
            release = Op(done.thread, "release", op.key, {**(done.outcome.value or {})})
            self._grants.setdefault(done.thread, []).append(release)
        if done.outdated and isinstance(worker.client, SupportsDetach):
            worker.client.doom()
        ended = done.outcome.type == "info" or done.outdated
        gone = mortal is not None and ended and mortal.gone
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
        """A notice that overtakes the completion of its acquire waits for it."""
        for thread, grants in self._grants.items():
            for grant in grants:
                if (number := (grant.value or {}).get("grant")) in self._lost:
                    self._lost.remove(number)
                    self._holding.discard(thread)
                    self._dispatcher.notice(grant)

    def _inherits(self, acquire: Op) -> bool:
        """Whether the thread was granted this key under an earlier number, and never began to give it back."""
        kept = self._grants.get(acquire.thread, ())
        return any(grant.key == acquire.key and grant in kept for grant in self._inherited.get(acquire.thread, ()))

    def _forget(self, release: Op) -> None:
        """Of the grants, the one that is being released."""
        if not self._grants:
            return
        named = {name: part for name, part in (release.value or {}).items() if name not in usage.FIELDS}
        for thread in self._lanes([release.thread]):
            grants = self._grants.get(thread, [])
            grants[:] = [one for one in grants if (one.key, one.value) != (release.key, named)]

    def _give_up(self, worker: _Worker, op: Op, limit_s: float) -> None:
        """Its call does not end. What it still comes to is nobody's any more."""
        if worker.call is not None and not worker.call.done():
            worker.call.cancel()
            worker.call = None
            self._complain(f"{op.f} did not end within {limit_s:g} s")
            self._hand_in(_Completion(op.thread, Outcome("info", error=UNENDING)))

    async def _drain(self) -> None:
        """Let open calls come back, for a bounded time."""
        deadline_ns = self._clock() + int(self._drain_s * 1e9)
        self._record_completions()
        while self._dispatcher.outstanding and self._clock() < deadline_ns:
            await self._sleep_until(deadline_ns)
            self._record_completions()

    async def _abandon(self) -> None:
        """Give up what is still open: an `info` each, of which a generator that may have failed hears nothing."""
        self._dispatcher.start(Nothing())
        calls = [worker.call for worker in self._workers if worker.call is not None]
        for call in calls:
            call.cancel()
        if calls:
            await asyncio.wait(calls, timeout=CLOSE_S_MAX)
        self._record_completions()  # some may have come back in the meantime
        self._kept.clear()
        for thread in tuple(self._dispatcher.outstanding):
            self._complete(_Completion(thread, Outcome("info", error=ABANDONED)))

    async def _carry_out(self, worker: _Worker, invoked: Invocation) -> None:
        try:
            done = await self._perform(worker, invoked)
        except Exception as problem:
            done = _Completion(invoked.op.thread, Outcome("info", error=f"harness: {problem!r}"), failure=problem)
        if worker.call is asyncio.current_task():  # and nobody has given it up
            self._hand_in(done)

    def _hand_in(self, done: _Completion) -> None:
        if done.thread in self._dispatcher.frozen:
            self._kept.append(done)
            return
        self._inbox.completions.append(done)
        self._inbox.bell.set()

    async def _perform(self, worker: _Worker, invoked: Invocation) -> _Completion:
        op = invoked.op
        call = self._calls.get(op.f)
        if call is not None:
            return _Completion(op.thread, await call(op))
        if worker.client is None:
            try:
                worker.client = await self._connect(worker.node, op.thread % self._clients)
            except NodeUnreachable:
                rest_ms = min(REST_MS_MAX, REST_MS_MIN << min(worker.refused, 10))
                worker.refused += 1
                return _Completion(op.thread, Outcome("fail", error=NOT_CONNECTED), rest_ms)
            worker.refused = 0
            if isinstance(worker.client, SupportsLossNotices):
                worker.client.report_losses(self._notice)
            worker.tagged = worker.client if isinstance(worker.client, TagsRequests) else None
        if op.f == "acquire" and isinstance(worker.client, SupportsDetach) and self._inherits(op):
            # A library that gives a lock to its own process once more would seem to give it to two.
            return _Completion(op.thread, Outcome("fail", error=NOT_CONNECTED), REST_MS_MIN, outdated=True)
        if worker.tagged is not None:
            # So the nodes' own records can be brought together with the history.
            worker.tagged.tag = str(invoked.index)
        outcome = await (_ask(worker.client, op) if op.fate is None else _befall(worker.client, op))
        if outcome.type == "fail" and (outcome.error == NOT_CONNECTED or _is_cut_off(worker.client)):
            # Nothing more would come of this client: each further call would fail at once.
            self._disconnect(worker)
        return _Completion(op.thread, outcome)

    def _disconnect(self, worker: _Worker) -> None:
        """Close the worker's client without waiting for it."""
        client, worker.client, worker.tagged = worker.client, None, None
        if client is not None:
            closing = asyncio.create_task(_close(client))
            self._closing.add(closing)
            closing.add_done_callback(self._closing.discard)


def _is_cut_off(client: LockClient | None) -> bool:
    return isinstance(client, KnowsConnection) and not client.connected


async def _ask(client: LockClient, op: Op) -> Outcome:
    value = op.value or {}
    key = op.key or ""
    if (used := usage.of(value)) and isinstance(client, usage.SupportsUsage):
        client.using(**used)
    match op.f:
        case usage.FORK if isinstance(client, usage.SupportsUsage):
            return await client.fork(key, _grant(value))
        case "acquire":
            acquire = client.acquire
            if value.get(SHARED):
                if not isinstance(client, SupportsSharedLocks):
                    return Outcome("fail", error=UNABLE)
                acquire = client.acquire_shared
            call = foreign("acquire", acquire, key, value["lease_ms"], value["wait_ms"])
            return await (call if "abandon_ms" not in value else _abandon(client, call, value["abandon_ms"]))
        case "release":
            return await foreign("release", client.release, key, _grant(value))
        case "renew" if isinstance(client, SupportsRenewal):
            return await foreign("renew", client.renew, key, _grant(value), value.get("lease_ms"))
        case "lost" if isinstance(client, SupportsLossCheck):
            return await foreign("lost", client.lost, key, _grant(value))
        case "renew" | "lost":
            return Outcome("fail", error=UNABLE)
        case "inspect":
            return await foreign("inspect", client.inspect, key)
    raise ValueError(f"no client can do {op.f!r}")


def _grant(value: dict[str, Any]) -> int:
    """What a client knows the grant by."""
    grant: int = value["grant"] if "grant" in value else value["token"]
    return grant


async def _befall(client: LockClient, op: Op) -> Outcome:
    """Make the call and let happen what is fated."""
    if op.fate is CallFault.LOSES_REQUEST:
        return Outcome("info", error="request-lost")
    if op.fate is CallFault.DIES and op.f != "acquire":
        return Outcome("info", error="died")  # its connection is closed as after each call of unknown outcome
    began_s = asyncio.get_running_loop().time()
    outcome = await _ask(client, op)
    if op.fate is CallFault.LOSES_REPLY:
        return Outcome("info", error="reply-lost")
    if outcome.type == "ok":
        after_s = (op.value or {})["abandon_ms"] / 1000
        await asyncio.sleep(began_s + after_s - asyncio.get_running_loop().time())
        return Outcome("info", error="died")
    return outcome


async def _abandon(client: LockClient, call: Coroutine[Any, Any, Outcome], after_ms: int) -> Outcome:
    """Close the connection in the middle of a call, unless it comes back before that."""
    task = asyncio.create_task(call)
    await asyncio.wait({task}, timeout=after_ms / 1000)
    if not task.done():
        await _close(client)
    return await task


async def _close(client: LockClient) -> None:
    try:
        await within(foreign("close", client.close), CLOSE_S_MAX)
    except Exception:
        # The connection is given up; how it went down is of no interest.
        return
