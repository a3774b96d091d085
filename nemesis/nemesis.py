"""The nemesis, which runs the fault schedule and ensures that every fault is healed.

Rules.

1. A fault is written to the ledger before it is applied. In the history it is active from `inject` until `healed`.
2. Steps (an injection or a healing, with its evidence) run one at a time, so that one fault's start or end does not
   spoil another's evidence. Faults overlap but their steps do not, except for those of a `SupportsLateEvidence`
   injector.
3. A step that changes the cluster is never interrupted. Cancellation waits for it (each step has a timeout), so the
   recorded set of active faults is accurate.
4. Whether `run` finishes, fails or is cancelled, it heals all active faults concurrently. Healing does not depend on
   clients, which may hang.
5. A fault without evidence of its effect is undone immediately and recorded as `skipped`, with the reason.
6. The restart of a killed client is not a step: it runs the user's code, which may be waiting for another fault to
   heal. Only a fault that names that client waits for it. In the final healing, clients restart last.
7. A timed fault ends as planned, but stays for at least half its duration once it has taken effect. On a busy machine
   its injection, or the wait for its turn, can use up all of it. Timed faults that were planned after its end wait for
   it. A simulation keeps to its plan, so that stored seeds give the same histories.
8. With `overtime`, late faults may outlast the time limit, and the load goes on for them; see `nemesis.overtime`.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Literal, Protocol

from checker.history import NEMESIS
from cluster.errors import HostLostError, PlaceError
from cluster.places.base import Place
from nemesis.fault_ledger import Entry, Ledger
from nemesis.faults.clocks import EXACT, ClockBound
from nemesis.faults.registry import built_in
from nemesis.injector import (
    Fault,
    FaultInjector,
    Inapplicable,
    NeedsLookahead,
    RefutedError,
    Skipped,
    SupportsClientTimeout,
    SupportsLateEvidence,
)
from nemesis.kinds import CLIENT_KILL, FAILURES, MESSAGE_FAULTS
from nemesis.leader_replacement import LeaderReplacement
from nemesis.overtime import OVERTIME_NS_MAX, Overtime
from nemesis.schedule import PlannedFault
from nemesis.spec import FOR_NS_MIN, FaultSpec, Trigger
from nemesis.step_signals import HEALED, REPLACED, STARTED, TIMEOUT, Signals, on_applied
from nemesis.triggers import await_trigger

#: Undoing faults takes milliseconds, including node restarts. A place that takes this long is stuck.
HEAL_BUDGET_S = 10.0
#: Healing that needs a working service, such as re-adding members, is retried for this long while the rest recovers.
HEAL_ALL_BUDGET_S = 25.0
HEAL_RETRY_S = 1.0
#: Evidence after healing waits for restarted nodes to answer; it must not hold up the end of a run for long.
CONFIRM_BUDGET_S = 5.0
#: Covers the slowest injection: signal timeouts for three processes, plus the probes.
STEP_BUDGET_S = 20.0
#: A timer may fire this much too early.
SOON_NS = 1_000_000

Action = Literal["inject", "injected", "skipped", "heal", "healed"]


class Recorder(Protocol):
    """Appends an event to the run's history, as `checker.history.HistoryWriter.append` does."""

    def __call__(
        self, process: int | str, type: Literal["info"], f: str, /, *, value: dict[str, Any] | None = None
    ) -> object: ...


@dataclass(slots=True)
class ActiveFault:
    """A fault that may be in effect, and the time at which it began (`since_ns`, on the history's clock)."""

    fault: Fault
    since_ns: int


@dataclass(frozen=True, slots=True)
class _Done:
    spec: FaultSpec
    start_ns: int
    end_ns: int


class Nemesis:
    """Injects the planned faults into a running place when `run()` is awaited.

    `clock` is monotonic, in ns; the plan's times count from the call of `run`. `injectors` adds to the built-in ones.
    `clock_bound` is the clock error that the scenario tolerates.
    """

    def __init__(
        self,
        place: Place,
        plan: Iterable[PlannedFault],
        *,
        record: Recorder,
        ledger: Ledger,
        clock: Callable[[], int],
        time_limit_ns: int,
        injectors: Iterable[FaultInjector] = (),
        clock_bound: ClockBound = EXACT,
        signals: Signals | None = None,
        simulated: bool = False,
        overtime: bool = False,
    ) -> None:
        self._simulated = simulated
        self._signals = signals or Signals()
        self._injectors = {injector.kind: injector for injector in [*built_in(place, clock_bound), *injectors]}
        self._place = place
        self._plan = tuple(plan)
        #: The planned faults of which the history has no event yet, by ID.
        self._unrecorded = {planned.id: planned for planned in self._plan}
        self._record = record
        self._ledger = ledger
        self._clock = clock
        self._time_limit_ns = time_limit_ns
        self._overtime = Overtime(self._plan, time_limit_ns) if overtime else None
        self._latest_end_ns = time_limit_ns + (OVERTIME_NS_MAX if overtime else 0)
        self._started_ns = 0
        self._active: dict[str, ActiveFault] = {}
        self._has_lost_host = False
        self._done: dict[str, _Done] = {}
        self._healed: list[tuple[Fault, int]] = []
        self._step = asyncio.Lock()
        self._unfinished: set[asyncio.Task[Any]] = set()
        #: The unfinished restarts, each with its clients.
        self._restarts: dict[asyncio.Task[None], tuple[str, ...]] = {}
        self._healing: asyncio.Task[None] | None = None
        #: The timed faults that are due and not yet over: an event for that, and the planned end (ns).
        self._due: dict[asyncio.Event, int] = {}
        self._moments: dict[str, str] = {}
        self.replacement = LeaderReplacement(place.nodes)
        #: Called with each fault that `for` ends before any of its `until` events.
        self.on_outlasted: Callable[[PlannedFault], object] = lambda _: None
        #: When the plan's times begin, if that is before the call of `run`.
        self.origin_ns: int | None = None
        #: Awaited before each injection, so that the evidence of an earlier fault can be collected first.
        self.before_fault: Callable[[], Awaitable[None]] | None = None

    @property
    def active(self) -> Sequence[ActiveFault]:
        """The faults that are in effect now, oldest first."""
        return tuple(self._active.values())

    def healed_within(self, seconds: float) -> list[Fault]:
        """Return the faults that were healed in the last so many seconds."""
        return [fault for fault, healed_ns in self._healed if self._clock() - healed_ns <= seconds * 1e9]

    def spares(self, node: str) -> bool:
        """Return whether no active fault hits the node, or takes its links to a majority."""
        return all(self.replacement.spares(active.fault, node) for active in self.active)

    def needs_load(self) -> bool:
        """Return whether the load must go on beyond its time limit, by rule 8."""
        return self._overtime is not None and self._overtime.needs_load(self._clock() - self._started_ns)

    def resolved(self) -> tuple[FaultSpec, ...]:
        """Return the injected faults as specs for replay, with explicit targets or cuts and their actual times.

        Faults that are triggered by an event or a network message keep their trigger, because it will occur at a
        different time in the replay.
        """
        kept = {
            one.id: replace(one.spec, at_ns=one.start_ns, every_ns=None) if one.spec.every_ns else one.spec
            for one in self._plan
            if one.spec.uses_signals or (one.spec.fault in MESSAGE_FAULTS and one.id in self._done)
        }
        timed = sorted((done for id, done in self._done.items() if id not in kept), key=lambda done: done.start_ns)
        return (*map(self._resolve, timed), *kept.values())

    async def run(self, driver: Callable[[], Coroutine[Any, Any, None]] | None = None) -> None:
        """Run the whole plan, until the last fault is healed. Raises PlaceError if a fault cannot be healed.

        A `driver` runs beside the plan, and makes its own faults with `inject` and `heal`.
        """
        self._started_ns = self._clock() if self.origin_ns is None else self.origin_ns
        try:
            async with asyncio.TaskGroup() as group:
                for planned in self._plan:
                    group.create_task(self._perform(planned))
                if driver is not None:
                    group.create_task(driver())
        finally:
            await self.heal_all()

    async def perform(self, planned: PlannedFault, delay_ns: int, on_over: Callable[[], object]) -> None:
        """Run a driver's fault like one of the plan, but after `delay_ns`. `on_over` is called before its healing."""
        start_ns = delay_ns if planned.spec.waits_for else self._clock() - self._started_ns + delay_ns
        try:
            await self._perform(replace(planned, start_ns=start_ns, end_ns=start_ns + planned.spec.for_ns), on_over)
        finally:
            on_over()

    def lookahead_ns(self, planned: PlannedFault) -> int:
        """Return how long before its start a fault must inspect the cluster."""
        injector = self._injectors[planned.spec.fault]
        return injector.lookahead_ns(planned) if isinstance(injector, NeedsLookahead) else 0

    async def inject(self, planned: PlannedFault) -> Fault | None:
        """Inject a fault now, whatever its times. Return None if it was skipped."""
        if self.before_fault is not None:
            await self.before_fault()
        async with self._turn(self._injectors[planned.spec.fault]):
            return await self._inject(planned)

    async def heal(self, fault: Fault) -> None:
        """Heal a fault. If that fails until the time limit, it stays active for `heal_all` to retry and report."""
        while not await self._heal_one(fault) and self._left_ns() > HEAL_RETRY_S * 1e9:
            await asyncio.sleep(HEAL_RETRY_S)

    async def heal_all(self) -> None:
        """Undo all active faults, finishing within the timeouts even if cancelled. If a fault cannot be undone, raise
        PlaceError after undoing the rest."""
        if self._healing is None or self._healing.done():
            self._healing = asyncio.create_task(self._heal_all())
        await _uncancellable(self._healing)

    def skip_remaining(self) -> None:
        """Record the faults that never began as skipped. `every` asks for no repeat after the workload's end."""
        elapsed_ns = self._clock() - self._started_ns
        reason = "the workload ended first"
        if self._overtime is not None and elapsed_ns >= self._latest_end_ns:
            reason += f", {OVERTIME_NS_MAX / 1e9:g} s after its time limit; plan fewer faults, or use an idle machine"
        for planned in list(self._unrecorded.values()):
            if planned.spec.every_ns is None or planned.start_ns <= elapsed_ns:
                self._record_action(planned.id, planned.spec.fault, "skipped", reason=reason)

    # ---- running one fault

    async def _perform(self, planned: PlannedFault, on_over: Callable[[], object] = lambda: None) -> None:
        on_applied.set(lambda: self._signal(planned, STARTED))
        if not planned.spec.waits_for or await self._signalled(planned):
            await self._inject_and_heal(planned, on_over)
        if self._overtime is not None:
            self._overtime.note_finished(planned, self._clock() - self._started_ns)
        self._signal(planned)
        self._signal(planned, REPLACED)
        self._signal(planned, HEALED)

    def _signal(self, planned: PlannedFault, suffix: str = "") -> None:
        if planned.spec.id is not None:
            self._signals.from_fault(planned.spec.id + STARTED)  # the other signals imply it
            self._signals.from_fault(planned.spec.id + suffix)

    async def _signalled(self, planned: PlannedFault) -> bool:
        """Wait for the signals that start a fault; return whether they came within the time limit."""
        try:
            async with asyncio.timeout(self._left_ns() / 1e9):
                await self._signals.wait(planned.spec.waits_for)
                # Without a delay nothing may yield from here to `prepare`, or a step's first request could slip by.
                if planned.start_ns:
                    await asyncio.sleep(planned.start_ns / 1e9)
        except TimeoutError:
            reason = f"the run reached its time limit while the fault waited for {', '.join(planned.spec.waits_for)}"
            self._record_action(planned.id, planned.spec.fault, "skipped", reason=reason)
            return False
        return True

    async def _last(self, planned: PlannedFault, fault: Fault) -> None:
        """Wait until a fault that has just taken effect should end: after its duration, or at an `until` event."""
        spec = planned.spec
        if spec.fault in FAILURES:
            return
        injector = self._injectors[spec.fault]
        ends = [asyncio.sleep(min(spec.for_ns, self._left_ns()) / 1e9)]
        ends += [self._signals.wait([name]) for name in spec.until]
        if TIMEOUT in spec.until and isinstance(injector, SupportsClientTimeout):
            ends.append(injector.client_timeout(fault))
        tasks = [asyncio.create_task(end) for end in ends]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
        if spec.until and done == {tasks[0]} and self._left_ns() > SOON_NS:
            self.on_outlasted(planned)

    async def _inject_and_heal(self, planned: PlannedFault, on_over: Callable[[], object]) -> None:
        injector = self._injectors[planned.spec.fault]
        if isinstance(injector, NeedsLookahead):
            await self._sleep_until(planned.start_ns - injector.lookahead_ns(planned))
            async with self._step:
                await self._change(injector.look_ahead(planned))
        if not planned.spec.waits_for:
            await self._sleep_until(planned.start_ns)
        if planned.spec.when is not None and not await self._moment(planned, planned.spec.when):
            return
        late_ns = self._clock() - self._started_ns - planned.start_ns if planned.spec.when is not None else 0
        await self._await_named_clients(planned.spec)
        async with self._in_order(planned):
            if self.before_fault is not None and planned.spec.when is None and not planned.spec.waits_for:
                await self.before_fault()
            async with self._turn(injector):
                leader = self.replacement.leader
                fault = await self._inject(planned)
            self._signal(planned)
            if fault is not None and (planned.spec.uses_signals or fault.kind in MESSAGE_FAULTS):
                with self.replacement.awaited(fault, leader, partial(self._signal, planned, REPLACED)):
                    await self._last(planned, fault)
            elif fault is not None:
                # A fault that waited for its trigger keeps its full duration.
                await self._sleep_until(max(planned.end_ns + late_ns, self._earliest_end_ns(planned)))
            elif planned.id in self._active:
                fault = self._active[planned.id].fault  # skipped, and not undone
            else:
                return
        on_over()
        await self.heal(fault)

    @contextlib.asynccontextmanager
    async def _in_order(self, planned: PlannedFault) -> AsyncIterator[None]:
        """Keep timed faults apart that the plan keeps apart. Two kills at once could cost a cluster its majority."""
        spec = planned.spec
        if self._simulated or spec.when is not None or spec.uses_signals or spec.fault in MESSAGE_FAULTS:
            yield
            return
        earlier = [over for over, end_ns in self._due.items() if end_ns <= planned.start_ns]
        own = asyncio.Event()
        self._due[own] = planned.end_ns
        try:
            for over in earlier:
                await over.wait()
            if self._overtime is not None:
                async with self._turn(self._injectors[spec.fault]):  # their healings are ahead in this queue
                    start_ns = self._overtime.earliest_ns(planned.start_ns)
                await self._sleep_until(start_ns)
            yield
        finally:
            del self._due[own]
            own.set()

    def _earliest_end_ns(self, planned: PlannedFault) -> int:
        """Return the time of the plan until which a fault that has just taken effect must stay, by rule 7."""
        if self._simulated:
            return 0
        return min(self._clock() - self._started_ns + planned.spec.for_ns // 2, self._latest_end_ns)

    def _turn(self, injector: FaultInjector) -> contextlib.AbstractAsyncContextManager[object]:
        """Return the lock that serialises injections and healings; a no-op if the injector needs no serialisation."""
        return (
            contextlib.nullcontext() if isinstance(injector, SupportsLateEvidence) and injector.patient else self._step
        )

    async def _heal_one(self, fault: Fault) -> bool:
        try:
            if fault.kind == CLIENT_KILL:
                await self._restart_clients(fault)
            else:
                async with self._turn(self._injectors[fault.kind]):
                    await self._change(self._heal([fault]))
        except PlaceError:
            return False
        return True

    async def _restart_clients(self, kill: Fault) -> None:
        """Heal a kill of clients while other steps go on, and let it finish even if the caller is cancelled."""
        task = asyncio.create_task(self._heal([kill]))
        self._restarts[task] = kill.targets
        task.add_done_callback(self._restarts.pop)
        await asyncio.shield(task)

    async def _await_named_clients(self, spec: FaultSpec) -> None:
        """Wait for the restarts of the clients whose processes the fault needs."""
        if spec.fault in MESSAGE_FAULTS or not isinstance(spec.target, tuple):
            return
        if restarts := [task for task, clients in self._restarts.items() if set(clients) & set(spec.target)]:
            await asyncio.wait(restarts)

    def _left_ns(self) -> int:
        return self._started_ns + self._time_limit_ns - self._clock()

    async def _moment(self, planned: PlannedFault, wanted: Trigger) -> bool:
        try:
            seen = await await_trigger(self._place, self._place.nodes, wanted)
        except (Skipped, PlaceError) as reason:
            self._record_action(planned.id, planned.spec.fault, "skipped", reason=str(reason))
            return False
        except asyncio.CancelledError:
            self._record_action(
                planned.id,
                planned.spec.fault,
                "skipped",
                reason="the run ended before the fault's `when` trigger fired",
            )
            raise
        self._moments[planned.id] = seen
        await asyncio.sleep(wanted.after_ns / 1e9)
        return True

    async def _sleep_until(self, moment_ns: int) -> None:
        await asyncio.sleep(max(0, self._started_ns + moment_ns - self._clock()) / 1e9)
        # `clock` may run at a different rate from the event loop's clock.
        while (left_ns := self._started_ns + moment_ns - self._clock()) > SOON_NS:
            await asyncio.sleep(left_ns / 1e9)

    async def _inject(self, planned: PlannedFault) -> Fault | None:
        injector = self._injectors[planned.spec.fault]
        try:
            fault = await injector.prepare(planned)
        except (Skipped, PlaceError) as reason:
            self._record_action(planned.id, planned.spec.fault, "skipped", reason=str(reason), **_marks(reason))
            return None
        return fault if await self._change(self._apply(injector, fault)) else None

    async def _apply(self, injector: FaultInjector, fault: Fault) -> bool:
        options = dict(fault.explicit.options)
        self._ledger.write(Entry(fault.id, fault.kind, "inject", fault.targets, fault.detail, options))
        self._active[fault.id] = ActiveFault(fault, self._clock())
        self._record_fault(fault, "inject")
        try:
            async with asyncio.timeout(STEP_BUDGET_S):
                evidence = await injector.apply(fault)
        except (Skipped, PlaceError, TimeoutError) as problem:
            reason = str(problem) or f"the fault was not applied within {STEP_BUDGET_S:g} s"
            self._record_fault(fault, "skipped", reason=reason, **_marks(problem))
            with contextlib.suppress(PlaceError):  # `_inject_and_heal` retries
                await self._heal([fault])
            return False
        self._record_fault(fault, "injected", evidence=evidence)
        since_ns = self._active[fault.id].since_ns
        self._done[fault.id] = _Done(fault.explicit, since_ns, self._clock())
        return True

    async def _change(self, step: Coroutine[Any, Any, Any]) -> Any:
        """Run a step that changes the cluster, and let it finish even if the caller is cancelled."""
        task = asyncio.create_task(step)
        self._unfinished.add(task)
        task.add_done_callback(self._unfinished.discard)
        return await asyncio.shield(task)

    # ---- healing

    async def _heal_all(self) -> None:
        if self._unfinished:
            await asyncio.wait(self._unfinished)
        deadline = asyncio.get_running_loop().time() + HEAL_ALL_BUDGET_S
        try:
            await self._heal_until(deadline, lambda fault: fault.kind != CLIENT_KILL)
        finally:
            if self._restarts:
                await asyncio.wait(self._restarts)
            await self._heal_until(deadline, lambda fault: fault.kind == CLIENT_KILL)

    async def _heal_until(self, deadline: float, chosen: Callable[[Fault], bool]) -> None:
        """Heal the chosen active faults, retrying until `deadline` on the event loop's clock. Raises PlaceError."""
        clock = asyncio.get_running_loop().time
        while True:
            try:
                await self._heal([active.fault for active in self._active.values() if chosen(active.fault)])
            except PlaceError:
                if self._has_lost_host or clock() + HEAL_RETRY_S > deadline:
                    raise
                await asyncio.sleep(HEAL_RETRY_S)
            else:
                return

    async def _heal(self, faults: Sequence[Fault]) -> None:
        for fault in faults:
            self._record_fault(fault, "heal")
        problems = await asyncio.gather(*map(self._undo, faults))
        undone = [fault for fault, problem in zip(faults, problems, strict=True) if problem is None]
        evidence = await asyncio.gather(*map(self._confirm, undone))
        for fault, sentence in zip(undone, evidence, strict=True):
            self._record_fault(fault, "healed", evidence=sentence)
        if stuck := [problem for problem in problems if problem is not None]:
            raise PlaceError("; ".join(stuck))

    async def _undo(self, fault: Fault) -> str | None:
        """Undo a fault. On failure, return the error and leave the fault active and in the ledger."""
        try:
            async with asyncio.timeout(HEAL_BUDGET_S):
                await self._injectors[fault.kind].undo(fault)
        except (PlaceError, TimeoutError) as problem:
            self._has_lost_host |= isinstance(problem, HostLostError)
            return f"{fault.summary} could not be healed: {str(problem) or f'timed out after {HEAL_BUDGET_S:g} s'}"
        self._ledger.write(Entry(fault.id, fault.kind, "healed"))
        self._active.pop(fault.id, None)
        self._healed.append((fault, self._clock()))
        if fault.id in self._done:
            self._done[fault.id] = replace(self._done[fault.id], end_ns=self._clock())
        return None

    async def _confirm(self, fault: Fault) -> str:
        try:
            async with asyncio.timeout(CONFIRM_BUDGET_S):
                return await self._injectors[fault.kind].confirm(fault)
        except RefutedError as problem:
            self._record_fault(fault, "skipped", reason=str(problem), refuted=True)
            return "the fault was undone"
        except (PlaceError, TimeoutError) as problem:
            reason = str(problem) or f"no evidence within {CONFIRM_BUDGET_S:g} s"
            return f"the fault was undone, but its healing check failed: {reason}"

    # ---- recording

    def _record_fault(self, fault: Fault, action: Action, **more: Any) -> None:
        extra: dict[str, Any] = {"breaks": list(fault.breaks)} if fault.breaks else {}
        detail = dict(fault.detail)
        if fault.id in self._moments:
            detail["when"] = self._moments[fault.id]
        self._record_action(fault.id, fault.kind, action, targets=list(fault.targets), detail=detail, **extra, **more)

    def _record_action(self, id: str, kind: str, action: Action, **more: Any) -> None:
        self._unrecorded.pop(id, None)
        self._record(NEMESIS, "info", kind, value={"fault": id, "action": action, **more})

    def _resolve(self, done: _Done) -> FaultSpec:
        """Return the fault's spec with its actual times in whole ms, clamped to the latest end: it may run late."""
        lasted_ns = max(_whole_ms(done.end_ns - done.start_ns), FOR_NS_MIN)
        at_ns = min(_whole_ms(done.start_ns - self._started_ns), self._latest_end_ns - FOR_NS_MIN)
        lasted_ns = min(lasted_ns, self._latest_end_ns - at_ns)
        return replace(done.spec, at_ns=at_ns, every_ns=None, for_ns=lasted_ns, when=None)


def _marks(problem: Exception) -> dict[str, bool]:
    return {"inapplicable": True} if isinstance(problem, Inapplicable) else {}


def _whole_ms(ns: int) -> int:
    return ns // 1_000_000 * 1_000_000


async def _uncancellable(task: asyncio.Task[None]) -> None:
    """Wait for `task`; a cancellation takes effect only when it is done."""
    cancelled: asyncio.CancelledError | None = None
    while not task.done():
        try:
            await asyncio.wait({task})
        except asyncio.CancelledError as request:
            cancelled = request
    failure = task.exception()
    if cancelled is not None:
        raise cancelled
    if failure is not None:
        raise failure
