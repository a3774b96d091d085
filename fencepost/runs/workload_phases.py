"""Runs the phases that are recorded in the history: rules, main, recovery and final."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import Any

from checker.claims import asserted
from checker.claims.node_exits import EXIT
from checker.history import NEMESIS, Event
from checker.run_ending import CUT_SHORT
from checker.timeline import BUSY
from cluster import places
from cluster.concurrency import DeadlineError, within
from cluster.errors import PlaceError
from cluster.places.base import Capability, EmitsNotices
from cluster.quantities import NS_PER_MS
from cluster.systems.base import client_nodes
from fencepost.runs import early_end, final_phase, place_health, quorum_recovery, relay_phase, step_triggers
from fencepost.runs.interrupts import STORY_WAS_PLAYED, TIME_WAS_UP, Interrupts
from fencepost.runs.overtime import Overtime
from fencepost.runs.service_under_test import Service
from fencepost.runs.stories.director import Director
from fencepost.runs.stories.narrator import Narrator
from fencepost.runs.stories.round_check import RoundCheck
from fencepost.runs.time_budgets import (
    COUNTERS_BUDGET_S,
    DRAIN_S,
    HEAL_BUDGET_S,
    SLACK_S,
    PhaseError,
    final_budget_s,
    has_overtime,
    main_budget_s,
    readiness,
    recovery_budget_s,
)
from fencepost.runs.walk_driver import WalkDriver
from fencepost.runs.witness import assembly
from fencepost.runs.witness.witness import Witness
from fencepost.scenario import Scenario, adapters, fault_plan, keepers, relay, story
from fencepost.scenario.model import RECOVER_QUORUM
from nemesis.cluster_monitor import Monitor
from nemesis.exit_watcher import ExitWatcher
from nemesis.fault_ledger import Ledger
from nemesis.faults.client_processes import ClientClocks, ClientKills
from nemesis.faults.clients import ClientPauses
from nemesis.faults.clocks import ClockBound
from nemesis.faults.lost_replies import LostReplies
from nemesis.nemesis import Nemesis
from nemesis.replica_monitor import ReplicaMonitor
from nemesis.spec import FaultSpec
from nemesis.step_signals import Signals
from workloads import kinds, script_thread_mapping
from workloads.generators.combinators import EXTENSION_NS
from workloads.interpreter import HarnessError, Interpreter
from workloads.keepers import Keepers
from workloads.scripted_steps import SIGNAL

#: How long a failed story waits for its nodes, whose states may explain the failure.
FAILED_STORY_PROBE_S = 2.0

logger = logging.getLogger(__name__)

Record = Callable[..., Event]


class RecordedPhases:
    """Coordinates the clients, the nemesis and the monitor through the recorded phases."""

    def __init__(
        self,
        scenario: Scenario,
        service: Service,
        interrupts: Interrupts,
        record: Record,
        clock: Callable[[], int],
        ledger: Ledger,
        earlier: Sequence[Event] = (),
        *,
        narrates: bool = False,
        overtime: Overtime | None = None,
    ) -> None:
        self._scenario = scenario
        place = self._place = service.place
        self._interrupts = interrupts
        self._walk: WalkDriver | None = None
        if walk := next((spec for spec in scenario.nemesis if spec.is_walk), None):
            self._walk = WalkDriver(scenario, walk, client_nodes(place.system, place.nodes), record)
            record = self._walk.record
        directed = story.is_story(scenario)
        round_check = RoundCheck(scenario, place.system, record)
        record = self._record = round_check.record
        plan = () if directed else fault_plan.plan(scenario)
        is_narrated = narrates and scenario.workload.steps is not None and not directed
        self._narrator = Narrator(scenario, plan, record) if is_narrated else None
        self._provider = service.clients
        self._starvation = service.starvation
        self._owns_nodes, self._undisturbed = service.owns_nodes, service.undisturbed
        self._wiretap = service.wiretap
        #: The clients that had not connected when the nemesis last acted, or else when they had started.
        self._unconnected = service.wiretap.unconnected()
        signals = Signals(self._signal)
        # In simulated time, waiting for a lease to expire costs nothing.
        real = places.loop_factory(scenario.place) is None
        kept = keepers.plan(scenario)
        relayed = relay.plan(scenario)
        self._workload = kinds.build(
            scenario.workload,
            scenario.seed,
            scenario.time_limit_ns,
            gives_back=real,
            notify=signals.from_step,
            has_objects=service.clients.processes is not None,
            observer=self._narrator,
            more_keys=(kept.abandoned if kept else ()) + ((relayed.key,) if relayed else ()),
            is_extended=self._is_extended,
        )
        if self._walk is not None:
            self._walk.direct(self._workload.main, earlier)
        # Simulated clients are lockd's own and keep no state, so one acquire of each key shows recovery.
        rounds = real and final_phase.is_judged(scenario)
        self._awaits_expiry = not real or story.tests_expiry(scenario)
        self._stops_at_failure = real and story.sought_checks(scenario) <= {asserted.CLAIM}
        self._rounds: final_phase.FinalPhase | None = None
        if rounds:
            self._rounds = final_phase.FinalPhase(
                scenario,
                record,
                service.clients.processes,
                earlier,
                awaits_expiry=self._awaits_expiry,
                overtime=overtime,
            )
        self._clients = Interpreter(
            connect=service.connect,
            nodes=client_nodes(place.system, place.nodes),
            threads=keepers.all_clients(scenario),
            keepers=keepers.count(scenario),
            lanes=script_thread_mapping.count(scenario.workload),
            record=record if self._rounds is None else self._rounds.record,
            clock=clock,
            calls=self._workload.calls,
            drain_s=DRAIN_S,
            timeout_s=service.clients.call_timeout_s,
            complain=service.contract.note,
        )
        self._clock = clock
        self._keepers: Keepers | None = None
        if kept is not None:
            self._keepers = Keepers(self._workload.main, scenario.workload, kept, scenario.seed, self._clients.node)
        self._nemesis = Nemesis(
            place,
            plan,
            record=self._record_fault,
            ledger=ledger,
            clock=clock,
            time_limit_ns=scenario.time_limit_ns,
            injectors=[
                *(kind(self._clients, service.clients.processes) for kind in (ClientPauses, ClientKills, ClientClocks)),
                LostReplies(place, place.nodes, service.doors),
                *service.wiretap.injectors(self._clients, signals, service.clients.processes),
            ],
            signals=signals,
            clock_bound=_clock_bound(scenario),
            simulated=not real,
            overtime=has_overtime(scenario),
        )
        self._relay: relay_phase.RelayPhase | None = None
        if relayed is not None:
            pauses = [ClientPauses(self._clients, service.clients.processes)]
            nemesis = Nemesis(place, (), record=record, ledger=ledger, clock=clock, time_limit_ns=0, injectors=pauses)
            self._relay = relay_phase.RelayPhase(relayed, self._clients, nemesis)
        self._witness: Witness | None = None
        if (processes := service.clients.processes) and (witnesses := service.clients.witnesses):
            seen = record if self._rounds is None else self._rounds.record
            self._witness = assembly.attach(scenario, processes, witnesses, self._clients, self._nemesis, seen, clock)
        self._director: Director | None = None
        if directed:
            parts = self._clients, self._nemesis, signals
            self._director = Director(scenario, service, *parts, record, round_check, self._witness)
        interval_s, on_leader = service.clients.monitor_interval_s, self._nemesis.replacement.see
        self._monitor = Monitor(place, record=record, interval_s=interval_s, on_leader=on_leader)
        # A simulated node cannot exit unnoticed, and polls would change the order of its events.
        active, shared = lambda: self._nemesis.active, not service.owns_nodes
        watched, healed = place.nodes if real else (), self._nemesis.healed_within
        self._exits = ExitWatcher(place, watched, record, active, shared=shared, healed=healed)
        # Servers that the run did not start hold other people's data, and a simulation has the nodes' whole logs.
        probed = real and not scenario.servers and not service.undisturbed
        self._replicas = ReplicaMonitor(place, record) if probed else None
        self._problems: list[str] = []
        self._lost = asyncio.Event()
        #: Whether the final phase ran out of time.
        self._is_overdue = False
        #: The nodes that were serving after the faults were healed.
        self._serving: Sequence[str] = ()

    def faults(self) -> tuple[FaultSpec, ...]:
        """Return the faults as they actually ran."""
        return self._nemesis.resolved()

    async def run(self) -> None:
        place = self._place
        if isinstance(place, EmitsNotices):
            place.tell_to(lambda message: self._record(NEMESIS, "info", "place", value={"says": message}))
        if processes := self._provider.processes:
            processes.on_exit = self._client_exited
        watches = [] if self._undisturbed else [asyncio.create_task(self._watch(), name="monitor")]
        watches.append(asyncio.create_task(self._provider.watch_cpu(self._busy), name="busy"))
        if self._exits.nodes and not self._undisturbed:  # otherwise the recovery phase looks for dead nodes
            watches.append(asyncio.create_task(self._exits.run(), name="exits"))
        if self._replicas is not None:
            watches.append(asyncio.create_task(self._replicas.run(), name="replicas"))
        # A `starve` fault must not count as a busy machine.
        if self._scenario.system != "lockd" and Capability.STARVE_CPU not in fault_plan.needs(self._scenario):
            watches.append(asyncio.create_task(self._starvation.watch(self._starved), name="starved"))
        # Many runs may share the nodes, so those runs check the place only at their end.
        watched = self._owns_nodes or (self._scenario.on_hosts and not self._undisturbed)
        loss = asyncio.create_task(place_health.wait_for_loss(place if watched else None), name="loss")
        loss.add_done_callback(self._on_place_lost)
        try:
            if self._witness is not None:
                await self._unless_stopped(self._witness.begin())
            if self._relay is not None:
                self._phase(relay_phase.PHASE)
                await self._unless_stopped(self._relay.run())
                self._nemesis.origin_ns = None  # the times of faults count from the load, also with a witness
            await self._main()
            has_failed = self._continuing and self._story_failed
            if has_failed:
                await self._served_by(place.nodes, briefly=True)
            elif self._continuing:
                await self._recovery()
            if self._continuing and self._keepers is not None:
                await self._unless_stopped(self._clients.run(self._keepers.conclusion(self._serving, self._clock())))
            if self._continuing and self._witness is not None:
                await self._unless_stopped(self._witness.conclude(self._served(self._clients.all_threads)))
                has_failed = self._story_failed
            if self._continuing and not has_failed:
                await self._final()
            if self._continuing and self._replicas is not None:
                await self._replicas.read_settled(self._serving, 0 if has_failed else self._scenario.recovery_ns / 1e9)
            if self._continuing:
                await self._exits.look()
            if self._continuing and (lost := await place_health.check(self._place)) is not None:
                self._problems.append(lost)
            if self._continuing and has_failed:
                self._interrupts.stop_early(early_end.REASON)
        finally:
            loss.remove_done_callback(self._on_place_lost)
            loss.cancel()
            for watch in watches:
                watch.cancel()
            await asyncio.wait({*watches, loss}, timeout=SLACK_S)
            if self._witness is not None and (problem := await self._witness.close()) is not None:
                self._problems += _messages(problem)
            if processes:
                processes.on_exit = lambda *_: None
            await self._finish()
            if isinstance(place, EmitsNotices):
                place.tell_to(logger.info)
        if self._problems:
            raise PhaseError("; ".join(self._problems))

    def _record_fault(self, *fields: Any, **named: Any) -> Event:
        self._unconnected = self._wiretap.unconnected()
        event = self._record(*fields, **named)
        if follower := self._director or self._narrator:
            follower.see(event)
        if self._witness is not None:
            self._witness.see(event)
        if self._keepers is not None:
            self._keepers.see_fault(event)
        return event

    def _client_exited(self, client: str, account: str) -> None:
        self._record(NEMESIS, "info", EXIT, value={"client": client, "says": account})

    def _signal(self, name: str) -> None:
        self._clients.notify(Event(0, 0, NEMESIS, "info", SIGNAL, value={"name": name}))

    def _busy(self, seconds: float) -> None:
        self._record(NEMESIS, "info", BUSY, value={"ms": round(seconds * 1000)})

    def _starved(self, node: str, seconds: float) -> None:
        self._record(NEMESIS, "info", BUSY, value={"ms": round(seconds * 1000), "node": node})

    def _on_place_lost(self, loss: asyncio.Task[str]) -> None:
        """End the run when its infrastructure fails, because later events cannot be blamed on the service."""
        if not loss.cancelled():
            problem = loss.exception()
            self._problems += [loss.result()] if problem is None else _messages(problem)
            self._lost.set()

    @property
    def _continuing(self) -> bool:
        """Whether the run should continue: nothing has failed and no stop was requested."""
        return not self._problems and not self._interrupts.stop.is_set()

    @property
    def _story_failed(self) -> bool:
        """Whether a story has shown its bug, so that further phases would only wait for the broken service."""
        return self._stops_at_failure and self._director is not None and self._director.failed

    async def _until_stopped(self) -> None:
        """Wait until a stop is requested or the infrastructure, such as the Docker engine, fails."""
        waits = {asyncio.create_task(event.wait()) for event in (self._interrupts.stop, self._lost)}
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()

    def _phase(self, name: str) -> None:
        """Record the start of a phase, and the interrupting signal if any, so that the history shows the interrupt."""
        if not self._undisturbed:  # dozens of such runs share a log, in which the line would not say whose it is
            logger.info("phase %s", name)
        cut = {} if self._interrupts.first is None else {"interrupted": self._interrupts.first}
        if self._is_overdue:
            cut[CUT_SHORT] = f"the final calls did not finish within {final_budget_s(self._scenario):.0f} s"
        elif self._interrupts.enough not in (None, TIME_WAS_UP, STORY_WAS_PLAYED):
            cut[CUT_SHORT] = "the run stopped early at a suspected violation; if none is reported, run it again"
        setting = self._setting() if name == "main" else {}
        self._record(NEMESIS, "info", "phase", value={"name": name, **cut, **setting})

    def _setting(self) -> dict[str, object]:
        """Return who takes part in the run, as the checker needs to know."""
        setting: dict[str, object] = {"clients": len(self._clients.all_threads), "nodes": len(self._place.nodes)}
        if stores := self._scenario.stores():
            setting["stores"] = [list(store.services) for store in stores]
        return setting

    async def _main(self) -> None:
        """Run the workload until it ends, is stopped or fails. Then heal all faults while the clients drain."""
        self._phase("main")
        if self._narrator is not None:
            self._narrator.begin()
            self._nemesis.on_outlasted = self._narrator.outlasted
        director, steps = self._director, self._scenario.workload.steps
        main = self._workload.main if director is None or steps is None else director.stage
        load = asyncio.create_task(self._clients.run(self._keepers or main), name="clients")
        driver = None if self._walk is None else partial(self._walk.run, self._nemesis, self._signal, self._provider)
        chaos = asyncio.create_task(self._nemesis.run(driver if director is None else director.run), name="nemesis")
        steps = steps or () if director is None else ()
        cued = asyncio.create_task(
            step_triggers.await_triggers(self._place, steps, self._record, self._clients.notify), name="cues"
        )
        stop = asyncio.create_task(self._until_stopped())
        ran_out = False
        try:
            ran_out = await self._until_over(load, chaos, stop)
            self._phase("recovery")
        finally:
            stop.cancel()
            cued.cancel()
            # Do not stop a workload that reached its time limit: that would also block the final operations.
            if not ran_out and not load.done():
                self._clients.stop()
            # On cancellation the nemesis heals all active faults, without waiting for clients.
            chaos.cancel()
            try:
                await self._end_of(chaos, HEAL_BUDGET_S, "the nemesis did not heal its faults")
            finally:
                await self._end_of(load, DRAIN_S + SLACK_S, "the clients did not finish")
        if follower := director or self._narrator:
            follower.end(stopped=not self._continuing)
        elif self._continuing:
            self._nemesis.skip_remaining()

    async def _until_over(self, load: asyncio.Task[None], chaos: asyncio.Task[None], stop: asyncio.Task[Any]) -> bool:
        """Wait for the main phase to end. Return whether it reached the time limit; clients may still be draining.

        A scripted workload also waits for the faults that follow its last step.
        """
        scripted = self._scenario.workload.steps is not None
        time = asyncio.get_running_loop().time
        deadline = time() + main_budget_s(self._scenario)
        limit = asyncio.create_task(self._until_time_limit())
        waiting: set[asyncio.Task[Any]] = {load, chaos, stop, limit}
        try:
            while waiting:
                left = deadline - time()
                done, waiting = await asyncio.wait(waiting, timeout=left, return_when=asyncio.FIRST_COMPLETED)
                if not done or stop in done or any(one.done() and one.exception() is not None for one in (load, chaos)):
                    return False
                if load.done() and (chaos.done() or not scripted):
                    return False
                if limit.done() and chaos.done():
                    return True
            return False
        finally:
            limit.cancel()

    async def _until_time_limit(self) -> None:
        await asyncio.sleep(self._scenario.time_limit_ns / 1e9)
        while self._is_extended():
            await asyncio.sleep(EXTENSION_NS / 1e9)

    def _is_extended(self) -> bool:
        return self._nemesis.needs_load()

    async def _end_of(self, task: asyncio.Task[None], budget_s: float, complaint: str) -> None:
        """Wait up to `budget_s` for the task, and record a problem if it fails or times out.

        If the user has interrupted the run twice, cancel the task first.
        """
        if self._interrupts.hurried:
            task.cancel()
        try:
            done, _ = await asyncio.wait({task}, timeout=budget_s)
        except asyncio.CancelledError:
            # A task left running would write to a history that is about to be closed.
            task.cancel()
            await asyncio.wait({task}, timeout=budget_s)
            raise
        if not done:
            task.cancel()
            await asyncio.wait({task}, timeout=SLACK_S)
            self._problems.append(f"{complaint} within {budget_s:g} s")
        elif not task.cancelled() and (problem := task.exception()) is not None:
            logger.error("%s failed", task.get_name(), exc_info=problem)
            self._problems += _messages(problem)

    async def _recovery(self) -> None:
        if self._scenario.recovery == RECOVER_QUORUM:
            nodes = quorum_recovery.pick(self._place.nodes, self._scenario.seed)
            with self._exits.suspended():
                async with quorum_recovery.others_killed(self._place, nodes):
                    await self._served_by(nodes)
        await self._served_by(self._place.nodes)

    async def _served_by(self, nodes: Sequence[str], *, briefly: bool = False) -> None:
        await self._exits.look()
        ready = await readiness(
            self._place, nodes, FAILED_STORY_PROBE_S if briefly else recovery_budget_s(self._scenario)
        )
        if not ready.complete:
            await self._exits.look()
        if not (self._undisturbed and ready.complete):
            logger.info("%s", ready.describe())
        value: dict[str, Any] = {"seconds": round(ready.seconds, 3)}
        if len(nodes) < len(self._place.nodes):
            value["nodes"] = list(nodes)
        if not ready.complete:
            value |= {"error": ready.describe(), "missing": list(ready.missing)}
        if ready.complete or not briefly:  # a brief wait proves no outage
            self._record(NEMESIS, "info", "ready", value=value)
        self._serving = [node for node in nodes if node not in ready.missing]

    def _served(self, threads: Sequence[int]) -> list[int]:
        return [thread for thread in threads if self._clients.node(thread) in self._serving]

    async def _unless_stopped(self, work: Coroutine[Any, Any, None]) -> None:
        """Await the bounded work of the witness, the relay or the keepers, or cancel it when the run is stopped."""
        task = asyncio.create_task(work, name="clients")
        stop = asyncio.create_task(self._until_stopped())
        try:
            await asyncio.wait({task, stop}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            stop.cancel()
            task.cancel()
            await self._end_of(task, DRAIN_S + SLACK_S, "the clients did not finish")

    async def _final(self) -> None:
        self._phase("final")
        for proxy in self._wiretap.proxies.values():  # clients now take turns, so there is no race to widen
            proxy.end_latency()
        threads = self._served(self._clients.threads)
        if not threads or not self._continuing:
            return  # no node is serving, or the caller has stopped the run at this phase
        if self._director is None:
            first = self._workload.final(threads)
        else:  # a `FinalPhase` itself leaves out the keys that are held
            first = self._director.final(threads, awaits_expiry=self._awaits_expiry or self._rounds is not None)
        late = self._unconnected - self._wiretap.unconnected() if self._undisturbed else ()
        rounds = self._rounds
        work = self._clients.run(first) if rounds is None else rounds.run(self._clients, threads, first, late)
        final = asyncio.create_task(work, name="clients")
        stop = asyncio.create_task(self._until_stopped())
        try:
            await asyncio.wait(
                {final, stop}, timeout=final_budget_s(self._scenario), return_when=asyncio.FIRST_COMPLETED
            )
            if not final.done():
                # This is the service's outcome: pending calls become `info`, and the claims judge them.
                logger.warning("the final operations were stopped before they finished")
                self._is_overdue = not stop.done()
        finally:
            stop.cancel()
            if not final.done():
                self._clients.stop()
            await self._end_of(final, DRAIN_S + SLACK_S, "the clients did not finish")

    async def _watch(self) -> None:
        """Poll the nodes' status. If that fails, the run loses only its counters and still gets a verdict."""
        try:
            await self._monitor.run()
        except Exception:
            logger.exception("polling the nodes' status failed")

    async def _finish(self) -> None:
        try:
            if not self._undisturbed:  # the counters would be those of all runs
                await within(self._monitor.ask_once(), COUNTERS_BUDGET_S)
        except Exception:
            logger.exception("the nodes' counters could not be read")
        self._monitor.record_counters()
        self._phase("end")
        try:
            await within(self._clients.close(), DRAIN_S)
        except DeadlineError:
            logger.warning("some connections did not close within %g s", DRAIN_S)


def _messages(problem: BaseException) -> list[str]:
    """Return a message for each exception, flattening exception groups."""
    if isinstance(problem, BaseExceptionGroup):
        return [message for part in problem.exceptions for message in _messages(part)]
    known = isinstance(problem, PlaceError | HarnessError)
    return [str(problem) if known else f"{type(problem).__name__}: {problem}"]


def _clock_bound(scenario: Scenario) -> ClockBound:
    limit = adapters.wall_clock_limit(scenario)
    return ClockBound(scenario.clock_error, scenario.workload.lease_ms * NS_PER_MS, limit is None, limit)
