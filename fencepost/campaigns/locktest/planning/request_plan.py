"""Plans and runs the cases that need no cluster of their own.

The fault-free traces come first. The cases that target a call's requests follow as soon as a trace has recorded them.
`explorer` adds the generated cases.

A failure without a fault must not hide another bug, and must not be blamed on every fault either. So the cases that
start like a failed trace run with all their checks, and inherit the trace's cause for what they merely repeat.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import shutil
from collections.abc import Collection, Iterable
from dataclasses import replace

from checker.claims.catalog import EXCLUSION
from checker.promise_list import Promise, survivals_of
from checker.severity import is_safety
from cluster.libraries.fork_launcher import shared_launcher
from fencepost.campaigns.locktest.cases import (
    baseline_requests,
    combined_cases,
    contention_cases,
    late_cases,
    neighbour_cases,
    node_cases,
    request_cases,
    server_cases,
    standard_cases,
    traced_cases,
)
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE, REFUSED, WAIT, Situation, situations_of
from fencepost.campaigns.locktest.cases.case_scenario import Case, Cause, Symptom
from fencepost.campaigns.locktest.cases.requirements import Late, objects_reusable
from fencepost.campaigns.locktest.clusters import disk_faults
from fencepost.campaigns.locktest.judging import confirmation, root_causes
from fencepost.campaigns.locktest.judging.run_log import Run
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.planning.explorer import Explorer
from fencepost.campaigns.locktest.planning.next_cases import RUNS_MAX, Done, Job, Value
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.running.case_executor import Executor
from fencepost.campaigns.locktest.sequences import named_cases
from fencepost.results.lock_test import State


class RequestPlan:
    def __init__(self, subject: LockUnderTest, executor: Executor, state: LockTestState) -> None:
        self._subject = subject
        self._executor = executor
        self._state = state
        self.jobs: dict[str, Job] = {}
        #: Whether the first traces have shown that the lock works without faults.
        self.works = False
        self._situations = {
            one.name: one for one in situations_of(subject) if subject.allows(one.traced(subject).scenario)
        }
        self._unplanned = list(self._situations.values())
        self._combined: list[list[Situation]] = []
        #: The latest run of each case that `advance` has yet to see, and of each trace that it has seen.
        self.new: dict[str, Run] = {}
        self._traces: dict[str, Run] = {}
        #: The claims that each trace violates.
        self._broken: dict[str | None, set[str]] = {}
        self._symptoms: dict[str | None, list[tuple[Symptom, Cause]]] = {}
        self._explorer = Explorer(subject, state, self._add_generated)
        #: The settled runs that the explorer has yet to see, and the cases whose first run has not begun, or not ended.
        self._unseen: list[Run] = []
        self._unstarted: set[str] = set()
        self._unfinished: set[str] = set()
        # All other cases wait for the traces that `_plan_if_usable` reads.
        for situation in sorted(self._unplanned, key=lambda one: one not in (ACQUIRE, REFUSED)):
            self._add(situation.traced(subject), Value.URGENT)
        for case in node_cases.each_node(subject):
            self._add(case, Value.URGENT)

    async def run(self, job: Job) -> Done | None:
        case = job.case
        traced = job.confirms is not None
        self._unstarted.discard(job.name)
        async with contextlib.AsyncExitStack() as stack:
            if traced:
                await stack.enter_async_context(shared_launcher(fork=False, trace=True))
            ended = asyncio.Event()
            if job.name == neighbour_cases.BESIDE_OTHERS and not traced:
                (await stack.enter_async_context(asyncio.TaskGroup())).create_task(self._disturb(ended))
            attempt = await self._executor.run(case)
            if job.name == server_cases.POWER_CASE and attempt.error and not attempt.evidence.history.operations:
                self._skip_power_cut(case, attempt.error)
                return None
            run = self._state.log.add(attempt, confirms=job.confirms)
            ended.set()
        alone = [[(cause, replace(case, alone=True))] * (RUNS_MAX - 1) for cause in run.causes]
        if len(alone) == 1 and not case.waiver.claims and (case.has_timetable or not alone[0][0][0].proves_itself):
            cause = alone[0][0][0]
            # If this shorter rerun does not repeat the violation, the next one runs whole.
            shown_s = max((one.completed_s or math.inf for one in run.causes[cause].operations), default=math.inf)
            alone[0][0] = cause, replace(case, alone=True, shown_s=shown_s)
        for tries, (cause, finding) in zip(alone, run.causes.items(), strict=True):
            if root_causes.is_stray_hang(finding):
                tries.append((cause, contention_cases.many_calls(self._subject)))
                tries.insert(1, tries[-1])
        # A repeat of a violation differs from its confirming runs only in the forks.
        return Done(job, run, replace(case, alone=True) if run.causes else self._repeat(job, run), alone)

    def _skip_power_cut(self, case: Case, error: str) -> None:
        del self.jobs[case.name]
        self._unfinished.discard(case.name)
        self._state.skip(case, f"the server did not start on the faulty disk: {error.splitlines()[0]}", blocks=False)

    def _repeat(self, job: Job, run: Run) -> Case:
        """Return the case with which to repeat a run without a violation. A lease can end before a slow step."""
        case = job.case
        unmet = run.attempt.unmet
        if job.question or unmet is None or self._subject.promises.lease != "ends":
            return case
        if isinstance(unmet, Late):
            return case.slowed(unmet.factor)
        return case if case.own_server else case.slowed()

    async def _disturb(self, ended: asyncio.Event) -> None:
        for _ in range(RUNS_MAX):
            if not ended.is_set():
                self._state.log.add(await self._executor.run(neighbour_cases.neighbour(self._subject)))

    def advance(self, unsettled: Collection[str]) -> None:
        """Plan the cases that follow from the runs so far. The `unsettled` cases are running, or will run again."""
        disputed = self._has_disputed_check()
        self._unfinished -= self.new.keys()
        for name in [one for one in self.new if one not in unsettled]:
            disputed |= self._failed_only_beside_others(name)
            self._settle(name, self.new.pop(name))
        if disputed and neighbour_cases.BESIDE_OTHERS not in self.jobs:
            # Other cases on the shared server may have caused a violation that did not recur without them.
            self._add(neighbour_cases.holder(self._subject), Value.URGENT)
        if not self.works:
            self._plan_if_usable()
        if self.works and self._unplanned:
            self._plan_faults()
        if self.works and not self._unplanned:
            self._explore(unsettled)

    def _has_disputed_check(self) -> bool:
        """Return whether a basic check of safety failed on the shared server, but not on a server of its own."""
        disputed = (check for check in self._state.log.basics if check.wrong and check.again and not check.confirmed)
        return any(is_safety(check.answer.claim) for check in disputed)

    def _failed_only_beside_others(self, name: str) -> bool:
        """Return whether a case was unsafe on the shared server, and no confirming run has repeated that."""
        if self.jobs[name].shrinks:  # it has had no confirming run yet
            return False
        log = self._state.log
        shared = (run for run in log.of(name) if not run.attempt.case.own_server)
        return any(cause.safety and not confirmation.is_repeated(log, cause) for run in shared for cause in run.causes)

    def _settle(self, name: str, run: Run) -> None:
        """Learn from the last run of a case, and plan or skip the cases that depend on its result."""
        self._unseen.append(run)
        if name in self._situations and name not in self._traces:
            self._read_trace(self._situations[name], run)
        dependent = self.jobs[name].case.then
        for case in dependent:
            if case.name not in self.jobs:
                self._state.agenda.close(case.name)  # `_add` lists the case again if it applies
        unsupported = run.attempt.waived and run.attempt.missed
        if run.attempt.gap is None and not unsupported:
            self._add_all(dependent)
        elif run.causes:
            for case in (one for one in dependent if self._subject.spec.selects(one.name)):
                self._state.skip(case, f"{name} did not show that the lock supports them", blocks=False)

    def _plan_if_usable(self) -> None:
        """Plan the listed cases once the first two traces have shown that the lock works."""
        subject = self._subject
        contended = REFUSED if REFUSED.name in self._situations else WAIT
        if not self._traces.keys() >= {ACQUIRE.name, contended.name}:
            return
        if (reason := self._unusable(contended)) is not None:
            self._state.omissions.give_up(reason)
            return
        self.works = True
        # A long wait has to overlap with those of the traces and the required node faults. A short one would only take
        # their CPU.
        self._add_all(late_cases.cases(subject), Value.URGENT if subject.expires_slowly else Value.NEW_FAULT)
        listed = [*standard_cases.cases(subject), *named_cases.cases(subject)]
        traces = [self.jobs[name].case for name in self._situations]
        self._add_all([*listed, *server_cases.cases(subject), *node_cases.moved(subject, [*traces, *listed])])
        self._plan_power_cut()

    def _plan_power_cut(self) -> None:
        """Plan that of a single server. A shipped one has been tested before, so only an audit needs it."""
        subject = self._subject
        base = subject.base
        if server_cases.is_clustered(base) or not (base.is_deployed or subject.spec.promises):
            return
        promised = survivals_of(subject.promises, nodes=int(subject.networked), has_leader=False)
        if Promise.POWER not in promised or not subject.spec.selects(server_cases.POWER_CASE):
            return
        if reason := disk_faults.unsupported(base):
            self._state.omissions.not_tested(disk_faults.POWER_FAILURE, reason)
        else:
            self._add_all([server_cases.power_cut(subject)])

    def _explore(self, unsettled: Collection[str]) -> None:
        explorer = self._explorer
        state = self._state
        for run in self._unseen:
            explorer.observe(run)
        self._unseen = []
        for run in explorer.advance(self._awaited(), len(self._unstarted)):
            self.jobs[run.name] = replace(self.jobs[run.name], shrinks=False)
            self.new.setdefault(run.name, run)
        for name in explorer.spent(unsettled):
            for run in state.log.of(name):
                if run.attempt.history is not None:  # otherwise it may name the test's own directory
                    shutil.rmtree(run.attempt.outcome.folder.path, ignore_errors=True)
            state.log.forget(name)
            del self.jobs[name]

    def _awaited(self) -> set[str]:
        """Return the unfinished cases that the explorer waits for before it adds faults.

        A suite that is too short for all cases would never get there, so it waits only for those whose turn it is.
        """
        oldest = min(job.recency for job in self.jobs.values())
        return {name for name in self._unfinished if self.jobs[name].recency == oldest}

    def _plan_faults(self) -> None:
        """Plan the cases for which the traces so far suffice."""
        state = self._state
        traces = self._traces
        for situation in tuple(self._unplanned):
            if situation.name in traces and (WAIT.name in traces or not situation.contended):
                self._unplanned.remove(situation)
                self._add_all(traced_cases.cases(self._subject, situation, state.log.protocol))
        # A trace with too many holders is combined apart, so the others need not wait for its confirmation.
        pending = (self.new.get(one.name) for one in self._unplanned)
        if all(run and not set(run.attempt.violated).isdisjoint(EXCLUSION) for run in pending):
            self._combine()
        if not self._unplanned:
            self._explorer.start()
            state.agenda.complete = True
            self._note_lack_of_error_replies()

    def _note_lack_of_error_replies(self) -> None:
        requests = [request for trace in self._state.log.protocol.values() for request in trace]
        if self._subject.networked and requests and not any(request.can_fail for request in requests):
            reason = "the requests are encrypted, or Fencepost knows no error reply in their protocol"
            self._state.omissions.not_tested(request_cases.REJECTED, reason)

    def _read_trace(self, situation: Situation, run: Run) -> None:
        attempt = run.attempt
        state = self._state
        self._traces[situation.name] = run
        state.log.protocol[situation] = []
        if attempt.history is not None:
            wire = attempt.evidence.wire
            clients = attempt.case.scenario.workload.clients
            state.log.protocol[situation] = baseline_requests.requests(situation, attempt.history, wire, clients)
            self._explorer.read_trace(situation, run)
            if reason := objects_reusable(attempt.evidence):
                state.omissions.not_tested("reuse of a lock object", str(reason))
        # A violation that no rerun repeats is a race, which other cases may expose better.
        sure = any(confirmation.is_repeated(state.log, cause) for cause in run.causes)
        self._broken[situation.name] = set(attempt.violated if sure else ())
        self._symptoms[situation.name] = list(root_causes.symptoms_of(attempt, run.causes)) if sure else []

    def _unusable(self, contended: Situation) -> str | None:
        """Return the reason if no case could show anything: a free lock is not granted, or a held one is. Else None."""
        first = self._traces[ACQUIRE.name].attempt
        if first.state in (State.NOT_EXERCISED, State.ERROR) or (self._broken[ACQUIRE.name] and first.missed):
            return first.reason
        if first.doubts and not any(one.outcome == "ok" for one in first.evidence.history.operations):
            return first.reason
        unsafe = filter(self._overlaps, (ACQUIRE.name, contended.name))
        return next((self._traces[name].attempt.reason for name in unsafe), None)

    def _overlaps(self, trace: str | None) -> bool:
        return not self._broken.get(trace, set()).isdisjoint(EXCLUSION)

    def _combine(self) -> None:
        traced = [one for one in self._situations.values() if one not in self._unplanned]
        for overlaps in (False, True):  # the covering set must not rely on cases that show nothing new
            group = [one for one in traced if self._overlaps(one.name) is overlaps]
            if group and group not in self._combined:
                self._combined.append(group)
                protocol = {one: traced_cases.marked(one, self._state.log.protocol) for one in group}
                self._add_all(combined_cases.cases(self._subject, protocol))

    def _add_all(self, cases: Iterable[Case], value: Value = Value.USUAL) -> None:
        spec = self._subject.spec
        for case in cases:
            if not self._subject.allows(case.scenario):
                continue
            names = {one.name for one in (case, *case.then)} - spec.done
            if case.name in self.jobs or not any(
                spec.selects(one) or self._explorer.leads_to_added(one) for one in names
            ):
                continue
            inherited = (*self._symptoms.get(case.situation, ()), *self._symptoms[ACQUIRE.name])
            self._add(replace(case, inherited=inherited), value)

    def _add_generated(self, case: Case, value: Value) -> None:
        # A sequence has the calls of every trace, so it repeats whatever they were late in or refused.
        lesser = (one for symptoms in self._symptoms.values() for one in symptoms if not is_safety(one[0].claim))
        self._add(replace(case, inherited=(*case.inherited, *self._symptoms[ACQUIRE.name], *lesser)), value)

    def _add(self, case: Case, value: Value = Value.USUAL) -> None:
        value = Value.URGENT if case.then or case.name in self._subject.spec.first else value
        recency = self._subject.spec.recency(case.name)
        self.jobs[case.name] = Job(
            case.name, case, case.row, _seconds(case), value, shrinks=case.generated, recency=recency
        )
        self._unstarted.add(case.name)
        self._unfinished.add(case.name)
        if self._subject.spec.selects(case.name):
            self._state.omissions.select()
        # A test is whole without random cases, and without shrinking.
        if value in (Value.URGENT, Value.NEW_FAULT, Value.USUAL):
            self._state.agenda.add(case)


def _seconds(case: Case) -> float:
    """Return a rough duration: the longest chain of delays and round trips, or a lease for a fault or a waiter."""
    workload = case.scenario.workload
    ends_ns = dict[str | None, int]()
    latest_ns = 0
    waits = bool(case.scenario.nemesis)
    for step in workload.steps or ():
        waits |= bool(dict(step.value).get("wait_ms"))
        start_ns = max((ends_ns.get(one, latest_ns) for one in step.after), default=0) + 4 * workload.latency_ms * 10**6
        ends_ns[step.id] = latest_ns = start_ns + step.at_ns + 2 * step.turns * step.hold_ns
    return max(max(ends_ns.values(), default=0) / 1e9, waits * workload.lease_ms / 1000)
