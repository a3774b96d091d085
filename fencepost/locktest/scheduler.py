"""Decides which cases run, when, and how often.

The fault-free cases start first. The cases that target a call's requests start as soon as a fault-free run has recorded
those requests. A case without a clear result is repeated. The first violation of each cause is confirmed by a rerun
with client processes that are not forked.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Coroutine, Iterable
from dataclasses import dataclass, field, replace
from typing import Any

from checker.timeline import NANOSECONDS, Timeline
from cluster.libraries.fork_launcher import shared_launcher
from cluster.plurals import counted
from cluster.wire import log
from fencepost.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.locktest import root_causes
from fencepost.locktest.case_executor import Attempt, Executor
from fencepost.locktest.cases import baseline_cases, baseline_requests, request_cases, server_cases, standard_cases
from fencepost.locktest.cases.baseline_cases import Situation
from fencepost.locktest.cases.baseline_requests import Request
from fencepost.locktest.cases.case_scenario import Case
from fencepost.locktest.guarantee_states import EXCLUSION, state_of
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

    def is_confirmed(self, attempt: Attempt) -> bool:
        return any(one is attempt for cause in self.confirmed for one in self.by_cause[cause])

    def progress(self) -> str:
        if not self.planned:
            return "starting the server"
        return f"{len(self.attempts)} of {self.planned} cases, {counted(len(self.confirmed), 'failure')} confirmed"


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
            for situation in baseline_cases.situations_of(subject):
                self._spawn(self._enumerate(situation))

    async def _unusable(self) -> str | None:
        """Return the reason if the lock fails even without faults, which makes further cases pointless; else None."""
        state, reason = state_of(await self._traces[baseline_cases.ACQUIRE.name])
        if state in (State.NOT_EXERCISED, State.ERROR, State.BROKEN):
            return reason
        contended = await self._traces.get(baseline_cases.REFUSED.name, self._traces[baseline_cases.WAIT.name])
        return None if set(contended.violated).isdisjoint(EXCLUSION) else state_of(contended)[1]

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self._group.create_task(work)

    def _start(self, case: Case) -> asyncio.Task[Attempt]:
        self._findings.planned += 1
        self._findings.selected += self._selected(case.name)
        return self._group.create_task(self._run(case), name=case.name)

    def _start_all(self, cases: Iterable[Case]) -> None:
        for case in cases:
            if self._selected(case.name):
                self._start(case)

    async def _requests(self, situation: Situation) -> list[Request]:
        attempt = await self._traces[situation.name]
        if attempt.history is None:
            return []
        wire = log.read(attempt.outcome.folder.wire)
        return baseline_requests.requests(situation, attempt.history, wire, attempt.case.scenario.workload.clients)

    async def _enumerate(self, situation: Situation) -> None:
        requests = self._findings.protocol[situation] = await self._requests(situation)
        if (await self._traces[situation.name]).violated:
            return  # otherwise every fault would be blamed for a violation that needs none
        if situation.contended and not situation.blocks and not self._subject.thorough:
            # Until it gives up, such a call sends what a waiter sends.
            waiting = {one.name for one in await self._requests(baseline_cases.WAIT) if not one.woken}
            requests = [one for one in requests if one.name not in waiting]
        free = {one.label for one in await self._requests(baseline_cases.ACQUIRE)}
        for request in requests:
            marked = replace(request, contended=situation.contended and request.label not in free)
            self._start_all(request_cases.cases(self._subject, situation, marked))

    async def _run(self, case: Case) -> Attempt:
        async with self._slots:
            attempt = await self._executor.run(case)
            while case.fallback is not None and attempt.unmet is not None:
                case = case.fallback
                attempt = await self._executor.run(case)
            if self._needs_repeat(attempt):
                attempt = await self._executor.run(case)
        self._findings.attempts.append(attempt)
        if attempt.violated:
            cause = root_causes.cause_of(attempt)
            faultless = cause._replace(origin=baseline_cases.NO_FAULT, late=None)
            if cause.late is None and faultless in self._findings.by_cause:
                cause = faultless  # what breaks without a fault breaks with one too
            self._findings.by_cause[cause].append(attempt)
            if case.promised:
                self._spawn(self._confirm(cause, case))
        return attempt

    def _needs_repeat(self, attempt: Attempt) -> bool:
        state, _ = state_of(attempt)
        if state is State.HELD and starved(attempt):
            self._starved += 1
            return self._starved <= STARVED_REPEATS_MAX
        # A poll can come too early for a fault, and a lease can end before a slow step.
        missed = state is State.NOT_EXERCISED and (attempt.case.request is not None or attempt.unmet is not None)
        unclear = missed or state in (State.UNKNOWN, State.ERROR)
        self._unclear += unclear
        return unclear and self._unclear <= UNCLEAR_REPEATS_MAX

    async def _confirm(self, cause: Cause, case: Case) -> None:
        async with self._confirming[cause]:
            for _ in range(CONFIRMATIONS_MAX):
                self._confirmations[cause] += 1
                if cause in self._findings.confirmed or self._confirmations[cause] > CAUSE_CONFIRMATIONS_MAX:
                    return
                async with shared_launcher(fork=False):
                    attempt = await self._executor.run(case)
                if cause.claim in attempt.violated:
                    self._findings.confirmed[cause] = attempt

    async def _basics(self) -> None:
        answers = await self._executor.basics()
        if wrong := {one.tried for one in answers if one.mark is CheckStatus.WRONG}:
            async with shared_launcher(fork=False):
                again = {one.tried: one for one in await self._executor.basics()}
            answers = [again.get(one.tried, one) if one.tried in wrong else one for one in answers]
        self._findings.basics = answers


def starved(attempt: Attempt) -> bool:
    if attempt.history is None or not (events := attempt.history.events):
        return False
    end = events[-1].time
    return Timeline.of(events).busy_ns(0, end) > max(STARVED_NS, STARVED_SHARE * end)
