"""Decides which cases run, when, and how often.

The fault-free cases start first. The cases that target a call's requests start as soon as a fault-free run has recorded
those requests. A case without a clear result is repeated. The first violation of each cause is confirmed by a rerun
with client processes that are not forked, and that record the lines of the lock's code.

A confirmed failure without a fault ends the test early, because the cases with faults would mostly repeat it. Unless it
already shows too many holders, the cases that are most likely to show those still run, so that a lesser problem does
not hide an unsafe lock. A contradicted promise ends the test in any case: every case is judged by the promises.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter, defaultdict
from collections.abc import Callable, Coroutine, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from checker.claims.catalog import EXCLUSION
from checker.timeline import NANOSECONDS, Timeline
from cluster.libraries.fork_launcher import shared_launcher
from cluster.plurals import counted
from cluster.wire import log
from fencepost.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.locktest import root_causes
from fencepost.locktest.case_executor import Attempt, Executor
from fencepost.locktest.cases import (
    baseline_cases,
    baseline_requests,
    combined_cases,
    server_cases,
    standard_cases,
    traced_cases,
)
from fencepost.locktest.cases.baseline_cases import Situation
from fencepost.locktest.cases.baseline_requests import Request
from fencepost.locktest.cases.case_scenario import Case
from fencepost.locktest.cases.contention_cases import CONTENTION
from fencepost.locktest.guarantee_states import state_of
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.results.result import State
from fencepost.locktest.root_causes import Cause

#: Runs to confirm a violation: per case, and per cause. Those of one cause run one after another.
CONFIRMATIONS_MAX, CAUSE_CONFIRMATIONS_MAX = 2, 4
#: A case that passed with more CPU starvation than this may have missed its violation.
STARVED_NS, STARVED_SHARE = 2 * NANOSECONDS, 0.1
#: If more cases than this are starved, the machine stays busy and repeating them only adds to that.
STARVED_REPEATS_MAX = 12
#: The same for cases without a verdict.
UNCLEAR_REPEATS_MAX = 24
#: Of the faults at single requests, this one still runs after a lesser failure without a fault. It exposes races.
RACES = "request delayed"


@dataclass(slots=True)
class Findings:
    """The progress of a `fencepost test`: its finished runs, the recorded requests, and the violations by cause."""

    planned: int = 0
    #: How many cases matched the selection. Traces run whether they match or not.
    selected: int = 0
    attempts: list[Attempt] = field(default_factory=list)
    protocol: dict[Situation, list[Request]] = field(default_factory=dict)
    basics: list[CheckResult] = field(default_factory=list)
    by_cause: defaultdict[Cause, list[Attempt]] = field(default_factory=lambda: defaultdict(list))
    confirmed: dict[Cause, Attempt] = field(default_factory=dict)
    #: Why the cases with faults were not run.
    unusable: str | None = None
    #: Whether all cases run even after a failure without a fault.
    keep_going: bool = False
    #: How many cases were cancelled or never started because the test ended early.
    skipped: int = 0

    @property
    def contradiction(self) -> CheckResult | None:
        """The first basic check that contradicts one of the adapter's promises."""
        return next((one for one in self.basics if one.mark is CheckStatus.WRONG and one.promise), None)

    def root_of(self, cause: Cause) -> Cause | None:
        """Return the confirmed cause under which `cause` is reported, or None if there is none."""
        roots = (root for root in self.confirmed if root_causes.repeats(cause, root, cautious=self.keep_going))
        return min(roots, key=self._preference, default=cause if cause in self.confirmed else None)

    def _preference(self, root: Cause) -> tuple[bool, bool, bool]:
        """Return a sort key that puts the simplest case first: a trace, and one that planned no fault."""
        missed = root_causes.missed_fault(self.confirmed[root])
        return missed, root.origin != baseline_cases.NO_FAULT, root.origin == CONTENTION and not root.faultless

    def entries(self) -> dict[Cause, list[Attempt]]:
        """Return the violating runs of each confirmed cause, including those that only repeat it."""
        entries: defaultdict[Cause, list[Attempt]] = defaultdict(list)
        for cause, attempts in self.by_cause.items():
            if (root := self.root_of(cause)) is not None:
                entries[root] += attempts
        return entries

    def is_confirmed(self, attempt: Attempt) -> bool:
        return any(one is attempt for attempts in self.entries().values() for one in attempts)

    def progress(self) -> str:
        if not self.planned:
            return "starting the server"
        return f"{len(self.attempts)} of {self.planned} cases, {counted(len(self.entries()), 'failure')} confirmed"


class Scheduler:
    def __init__(self, subject: LockUnderTest, executor: Executor, findings: Findings, jobs: int) -> None:
        self._subject = subject
        self._executor = executor
        self._findings = findings
        self._selected = subject.spec.selects
        self._slots = asyncio.Semaphore(jobs)
        self._confirming: defaultdict[Cause, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._confirmations: Counter[Cause] = Counter()
        self._starved = self._unclear = 0
        self._group = asyncio.TaskGroup()
        self._traces: dict[str, asyncio.Task[Attempt]] = {}
        #: The confirmation of each case's violation, by the case's name.
        self._reruns: dict[str, asyncio.Task[None]] = {}
        self._open: dict[asyncio.Task[Attempt], Case] = {}
        self._wanted: Callable[[Case], bool] = lambda _: True

    async def run(self) -> None:
        subject = self._subject
        untraced = [*standard_cases.cases(subject), *server_cases.cases(subject)]
        async with self._group:
            self._traces = {one.name: self._start(one.traced(subject)) for one in baseline_cases.situations_of(subject)}
            if (reason := await self._unusable()) is not None:
                self._findings.unusable = f"the lock does not work without faults: {reason}"
                return
            if self._selected("try") and not subject.adapter.makes_locks:
                self._findings.selected += 1
                self._spawn(self._basics())
            self._start_all(untraced)
            for situation in (situations := list(baseline_cases.situations_of(subject))):
                self._spawn(self._enumerate(situation))
            self._spawn(self._combine(situations))

    async def _unusable(self) -> str | None:
        """Return the reason if the lock fails even without faults, which makes further cases pointless; else None."""
        state, reason = state_of(await self._traces[baseline_cases.ACQUIRE.name])
        if state in (State.NOT_EXERCISED, State.ERROR):
            return reason
        if state is State.BROKEN and await self._fails(baseline_cases.ACQUIRE):
            return reason
        contended = await self._traces.get(baseline_cases.REFUSED.name, self._traces[baseline_cases.WAIT.name])
        return None if set(contended.violated).isdisjoint(EXCLUSION) else state_of(contended)[1]

    async def _fails(self, situation: Situation) -> bool:
        """Return whether a situation fails without any fault.

        A lesser violation that no rerun repeats is a race. Other cases may expose that better, so they must still run.
        """
        attempt = await self._traces[situation.name]
        rerun = self._reruns.get(attempt.case.name)
        if rerun is None or not set(attempt.violated).isdisjoint(EXCLUSION):
            return bool(attempt.violated)
        await asyncio.wait({rerun})
        return self._findings.is_confirmed(attempt) or self._findings.contradiction is not None

    def wants(self, case: Case) -> bool:
        """Return whether a case is still worth running after what has been found."""
        return self._wanted(case)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self._group.create_task(work)

    def _start(self, case: Case) -> asyncio.Task[Attempt]:
        self._findings.planned += 1
        self._findings.selected += self._selected(case.name)
        return self._group.create_task(self._run(case), name=case.name)

    def _start_all(self, cases: Iterable[Case]) -> None:
        for case in cases:
            if not any(self._selected(one.name) for one in (case, *case.then)):
                continue
            if self._wanted(case):
                self._open[self._start(case)] = case
            else:
                self._findings.skipped += 1

    def _narrow(self, wanted: Callable[[Case], bool]) -> None:
        """Cancel the cases that are no longer `wanted`, and start no more of them. Traces always finish."""
        before = self._wanted
        self._wanted = lambda case: before(case) and wanted(case)
        for task, case in list(self._open.items()):
            if not wanted(case):
                del self._open[task]
                cancelled = task.cancel()
                self._findings.skipped += cancelled
                self._findings.planned -= cancelled

    async def _requests(self, situation: Situation) -> list[Request]:
        attempt = await self._traces[situation.name]
        if attempt.history is None:
            return []
        wire = log.read(attempt.outcome.folder.wire)
        return baseline_requests.requests(situation, attempt.history, wire, attempt.case.scenario.workload.clients)

    async def _enumerate(self, situation: Situation) -> None:
        self._findings.protocol[situation] = await self._requests(situation)
        if not await self._fails(situation):  # or every fault would be blamed for what needs none
            needed = (situation, baseline_cases.ACQUIRE, baseline_cases.WAIT)
            self._start_all(traced_cases.cases(self._subject, situation, await self._all_requests(needed)))

    async def _combine(self, situations: Sequence[Situation]) -> None:
        traces = await self._all_requests(situations)
        sound = [one for one in situations if not await self._fails(one)]
        self._start_all(combined_cases.cases(self._subject, {one: traced_cases.marked(one, traces) for one in sound}))

    async def _all_requests(self, situations: Iterable[Situation]) -> traced_cases.Traces:
        return {one: await self._requests(one) for one in situations}

    async def _run(self, case: Case) -> Attempt:
        async with self._slots, contextlib.nullcontext() if case.forks else shared_launcher(fork=False):
            attempt = await self._executor.run(case)
            while case.fallback is not None and attempt.unmet is not None:
                case = case.fallback
                attempt = await self._executor.run(case)
            if self._needs_repeat(attempt):
                if attempt.unmet is not None and self._subject.promises.lease == "ends" and not case.own_server:
                    case = case.slowed()
                crowded = state_of(attempt)[0] is State.UNKNOWN and starved(attempt)
                async with self._executor.admission.quiet() if crowded else contextlib.nullcontext():
                    attempt = await self._executor.run(case)
        self._findings.attempts.append(attempt)
        if attempt.violated:
            cause = root_causes.cause_of(attempt)
            self._findings.by_cause[cause].append(attempt)
            if case.promised:
                self._reruns[case.name] = self._group.create_task(self._confirm(cause, case))
        elif state_of(attempt)[0] is State.HELD:
            self._start_all(case.then)
        return attempt

    def _needs_repeat(self, attempt: Attempt) -> bool:
        state, _ = state_of(attempt)
        if state is State.HELD and starved(attempt):
            self._starved += 1
            return self._starved <= STARVED_REPEATS_MAX
        # A poll can come too early for a fault, and a lease can end before a slow step.
        missed = state is State.NOT_EXERCISED and (attempt.case.request is not None or attempt.unmet is not None)
        unclear = (missed and not attempt.case.optional) or state in (State.UNKNOWN, State.ERROR)
        self._unclear += unclear
        return unclear and self._unclear <= UNCLEAR_REPEATS_MAX

    async def _confirm(self, cause: Cause, case: Case) -> None:
        async with self._confirming[cause]:
            for _ in range(CONFIRMATIONS_MAX):
                self._confirmations[cause] += 1
                known = self._findings.root_of(cause) or self._findings.contradiction
                if known or self._confirmations[cause] > CAUSE_CONFIRMATIONS_MAX:
                    return
                async with shared_launcher(fork=False, trace=True):
                    attempt = await self._executor.run(case)
                if cause.claim in attempt.violated:
                    self._findings.confirmed[cause] = attempt
                    if cause.faultless:
                        self._end_early(cause.claim)

    def _end_early(self, claim: str, spare: str | None = None) -> None:
        """Drop the cases that a violation of `claim` without a fault makes pointless, except in the row `spare`."""

        def wanted(case: Case) -> bool:
            return case.row == spare or (claim not in EXCLUSION and (case.request is None or case.row == RACES))

        if not self._findings.keep_going:
            self._narrow(wanted)

    async def _basics(self) -> None:
        answers = await self._executor.basics()
        if wrong := {one.tried for one in answers if one.mark in (CheckStatus.WRONG, CheckStatus.UNKNOWN)}:
            async with shared_launcher(fork=False):
                again = {one.tried: one for one in await self._executor.basics()}
            answers = [again.get(one.tried, one) if one.tried in wrong else one for one in answers]
        self._findings.basics = answers
        if self._findings.contradiction is not None:
            self._narrow(lambda _: False)
        for answer in answers:
            if answer.mark is CheckStatus.WRONG:
                self._end_early(answer.claim, spare=baseline_cases.NO_FAULT)  # their runs say more than a check


def starved(attempt: Attempt) -> bool:
    if attempt.history is None or not (events := attempt.history.events):
        return False
    end = events[-1].time
    return Timeline.of(events).busy_ns(0, end) > max(STARVED_NS, STARVED_SHARE * end)
