"""Decides which cases run, when, and how often. It adds every run to `Findings`, and judges none.

The fault-free cases start first. The cases that target a call's requests start as soon as a fault-free run has recorded
those requests. A case without a clear result is repeated. The first violation of each cause is confirmed by a rerun on
a server that no other case uses, with client processes that are not forked, and that record the lock's lines of code.

A failure without a fault must not hide another bug, and must not be blamed on every fault either. So the cases that
start like a failed trace leave out the claims that it broke. They are skipped only if it had too many holders. A
contradicted promise ends the test: every case is judged by the promises.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import statistics
from collections import Counter, defaultdict
from collections.abc import Coroutine, Iterable, Sequence
from dataclasses import replace
from typing import Any

from checker.claims.catalog import EXCLUSION
from checker.severity import is_safety
from cluster.libraries.fork_launcher import shared_launcher
from cluster.wire import log
from fencepost.libraries.adapter_checks import CheckStatus
from fencepost.locktest.admission import Slots
from fencepost.locktest.attempt import Attempt
from fencepost.locktest.case_executor import Executor
from fencepost.locktest.cases import (
    baseline_cases,
    baseline_requests,
    combined_cases,
    neighbour_cases,
    server_cases,
    standard_cases,
    traced_cases,
)
from fencepost.locktest.cases.baseline_cases import Situation
from fencepost.locktest.cases.baseline_requests import Request
from fencepost.locktest.cases.case_scenario import Case, Cause
from fencepost.locktest.lock_under_test import LockUnderTest
from fencepost.locktest.results.result import State
from fencepost.locktest.run_log import BasicRound, Findings, Run

#: Runs to confirm a violation: per case, and per cause. Those of one cause run one after another.
CONFIRMATIONS_MAX, CAUSE_CONFIRMATIONS_MAX = 2, 4
#: If more cases than this are starved, the machine stays busy and repeating them only adds to that.
STARVED_REPEATS_MAX = 12
#: The same for cases without a verdict.
UNCLEAR_REPEATS_MAX = 24
#: How often the neighbour runs while a long lease is held.
NEIGHBOUR_RUNS_MAX = 3


class Scheduler:
    def __init__(self, subject: LockUnderTest, executor: Executor, findings: Findings, jobs: int) -> None:
        self._subject = subject
        self._executor = executor
        self._findings = findings
        self._selected = subject.spec.selects
        self._agenda = findings.agenda
        self._agenda.estimates.append(self._left_s)
        # With a time limit, any case may be the last.
        self._slots = Slots(jobs, 1 if subject.spec.budget_ns is None else math.inf)
        #: Set once the first traces have shown whether the lock works at all.
        self.tried = asyncio.Event()
        self._unfinished = 0
        #: How long each finished case had its slot.
        self._seconds: list[float] = []
        self._confirming: defaultdict[Cause, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._confirmations: Counter[Cause] = Counter()
        self._starved = self._unclear = 0
        self._group = asyncio.TaskGroup()
        self._traces: dict[str, asyncio.Task[Run]] = {}
        #: The confirmation of each case's violations, by the case's name.
        self._reruns: dict[str, asyncio.Task[None]] = {}
        self._open: list[asyncio.Task[Run]] = []
        #: The claims that each trace violates, by its name.
        self._broken: dict[str | None, set[str]] = {}
        self._experiment: asyncio.Task[None] | None = None

    async def run(self) -> None:
        subject = self._subject
        untraced = [*standard_cases.cases(subject), *server_cases.cases(subject)]
        async with self._group:
            self._traces = {one.name: self._start(one.traced(subject)) for one in baseline_cases.situations_of(subject)}
            if (reason := await self._unusable()) is not None:
                self._findings.unusable = f"the lock does not work without faults: {reason}"
            self.tried.set()
            if reason is not None:
                return
            if self._selected("try"):
                self._findings.selected += 1
                self._spawn(self._basics())
            self._start_all(untraced)
            situations = list(baseline_cases.situations_of(subject))
            planning = (*map(self._enumerate, situations), self._combine(situations))
            await asyncio.wait([self._group.create_task(work) for work in planning])
            self._agenda.complete = True

    def _left_s(self) -> float | None:
        if not self._seconds:
            return None if self._unfinished else 0
        # The cases that are running are half done.
        running = min(self._unfinished, self._slots.jobs)
        return statistics.fmean(self._seconds[-running:]) * (self._unfinished - running / 2) / max(1, running)

    async def _unusable(self) -> str | None:
        """Return the reason if no case could show anything: a free lock is not granted, or a held one is. Else None."""
        attempt = (await self._traces[baseline_cases.ACQUIRE.name]).attempt
        state, reason = attempt.state, attempt.reason
        if state in (State.NOT_EXERCISED, State.ERROR) or await self._has_overlap(baseline_cases.ACQUIRE):
            return reason
        if self._broken[baseline_cases.ACQUIRE.name] and attempt.missed is not None:
            return reason
        contended = await self._traces.get(baseline_cases.REFUSED.name, self._traces[baseline_cases.WAIT.name])
        return None if set(contended.attempt.violated).isdisjoint(EXCLUSION) else contended.attempt.reason

    async def _has_overlap(self, situation: Situation) -> bool:
        """Note the claims that a situation violates without any fault. Return whether it has too many holders.

        A lesser violation that no rerun repeats is a race. Other cases may expose that better, so it does not count.
        """
        run = await self._traces[situation.name]
        if (rerun := self._reruns.get(run.name)) is not None:
            await asyncio.wait({rerun})
        sure = any(map(self._findings.is_repeated, run.causes))
        doubted = set() if run in self._findings.disturbed_runs() else set(run.attempt.violated) & set(EXCLUSION)
        self._broken[situation.name] = set(run.attempt.violated) if sure else doubted
        return not self._broken[situation.name].isdisjoint(EXCLUSION)

    def wants(self, _: Case) -> bool:
        """Return whether a case is still worth running after what has been found."""
        return self._findings.contradiction is None and self._findings.unusable is None

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self._group.create_task(work)

    def _start(self, case: Case) -> asyncio.Task[Run]:
        self._agenda.add(case)
        self._unfinished += 1
        self._findings.selected += self._selected(case.name)
        task = self._group.create_task(self._run(case), name=case.name)
        task.add_done_callback(self._count_finished)
        return task

    def _count_finished(self, _: asyncio.Task[Run]) -> None:
        self._unfinished -= 1

    def _start_all(self, cases: Iterable[Case]) -> None:
        for case in cases:
            if not any(self._selected(one.name) for one in (case, *case.then)) or not self.wants(case):
                continue
            broken = self._broken[baseline_cases.ACQUIRE.name] | self._broken.get(case.situation, set())
            if broken.isdisjoint(EXCLUSION):
                self._open.append(self._start(case.without(broken)))
            elif self._findings.keep_going:
                self._open.append(self._start(case))
            else:
                self._findings.selected += 1
                self._findings.skipped += 1
                self._findings.skip(case, "they would only repeat a failure without a fault; --keep-going runs them")

    async def _requests(self, situation: Situation) -> list[Request]:
        attempt = (await self._traces[situation.name]).attempt
        if attempt.history is None:
            return []
        wire = log.read(attempt.outcome.folder.wire)
        return baseline_requests.requests(situation, attempt.history, wire, attempt.case.scenario.workload.clients)

    async def _enumerate(self, situation: Situation) -> None:
        self._findings.protocol[situation] = await self._requests(situation)
        await self._has_overlap(situation)
        needed = (situation, baseline_cases.ACQUIRE, baseline_cases.WAIT)
        self._start_all(traced_cases.cases(self._subject, situation, await self._all_requests(needed)))

    async def _combine(self, situations: Sequence[Situation]) -> None:
        traces = await self._all_requests(situations)
        sound = [one for one in situations if not await self._has_overlap(one)]
        protocol = {one: traced_cases.marked(one, traces) for one in situations}
        if len(sound) < len(situations):  # the covering set must not rely on cases that show nothing new
            self._start_all(combined_cases.cases(self._subject, {one: protocol.pop(one) for one in sound}))
        self._start_all(combined_cases.cases(self._subject, protocol))

    async def _all_requests(self, situations: Iterable[Situation]) -> traced_cases.Traces:
        return {one: await self._requests(one) for one in situations}

    async def _once(self, case: Case, confirms: Cause | None = None) -> Run:
        return self._findings.add(await self._executor.run(case), confirms=confirms)

    async def _run(self, case: Case) -> Run:
        name, later = case.name, case.then
        turn = self._slots.turn(case.row, urgent=case.name in self._subject.spec.first)
        async with turn, contextlib.nullcontext() if case.forks else shared_launcher(fork=False):
            run = await self._once(case)
            self._agenda.close(name)
            self._seconds += [run.attempt.seconds] * (name not in self._traces)
            while case.fallback is not None and run.attempt.unmet is not None and not run.causes:
                run = await self._once(case := case.fallback)
            if self._needs_repeat(attempt := run.attempt):
                if attempt.unmet is not None and self._subject.promises.lease == "ends" and not case.own_server:
                    case = case.slowed()
                if not _was_crowded_out(attempt):
                    run = await self._once(case)
                if _was_crowded_out(run.attempt):
                    async with self._executor.admission.quiet():
                        run = await self._once(case)
        for one in later:  # `_start` lists those again that do run
            self._agenda.drop(one)
        if run.causes:
            self._reruns[case.name] = self._group.create_task(self._settle(run, case))
        elif run.attempt.state is State.HELD:
            self._start_all(case.then)
        return run

    def _needs_repeat(self, attempt: Attempt) -> bool:
        state = attempt.state
        if state is State.HELD and attempt.starved:
            self._starved += 1
            return self._starved <= STARVED_REPEATS_MAX
        # A poll can come too early for a fault, and a lease can end before a slow step.
        missed = state is State.NOT_EXERCISED and (attempt.case.request is not None or attempt.unmet is not None)
        unclear = (missed and not attempt.case.optional) or state in (State.UNKNOWN, State.ERROR)
        self._unclear += unclear
        return unclear and self._unclear <= UNCLEAR_REPEATS_MAX

    async def _settle(self, run: Run, case: Case) -> None:
        """Confirm a run's violations. If that fails, find out whether other cases caused them."""
        findings = self._findings
        for cause in run.causes:
            await self._confirm(cause, case)
        doubted = [cause for cause in run.causes if not findings.is_repeated(cause)]
        if not doubted or case.own_server or findings.contradiction is not None:
            return
        if any(cause.safety for cause in doubted) or self._experiment is not None:
            await self._try_neighbours()
        if findings.disturbed and not findings.passed_alone(case.name):
            await self._alone(case, doubted[0])

    async def _confirm(self, cause: Cause, case: Case) -> None:
        async with self._confirming[cause]:
            crowded = False
            for _ in range(CONFIRMATIONS_MAX):
                self._confirmations[cause] += 1
                known = self._findings.is_repeated(cause) or self._findings.contradiction
                if known or self._confirmations[cause] > CAUSE_CONFIRMATIONS_MAX:
                    return
                async with self._executor.admission.quiet() if crowded else contextlib.nullcontext():
                    attempt = (await self._alone(case, cause)).attempt
                crowded = attempt.starved or attempt.state is State.UNKNOWN

    async def _alone(self, case: Case, cause: Cause) -> Run:
        async with shared_launcher(fork=False, trace=True):
            return await self._once(replace(case, alone=True), cause)

    async def _try_neighbours(self) -> None:
        """Run the experiment of `neighbour_cases`, once for the whole test."""

        async def disturb(holder: asyncio.Task[Run]) -> None:
            for _ in range(NEIGHBOUR_RUNS_MAX):
                await self._once(neighbour_cases.neighbour(self._subject))
                if holder.done():
                    return

        async def experiment() -> None:
            holder = self._group.create_task(self._once(case := neighbour_cases.holder(self._subject)))
            self._spawn(disturb(holder))
            for cause in (await holder).causes:
                await self._confirm(cause, case)

        self._experiment = self._experiment or self._group.create_task(experiment())
        await asyncio.wait({self._experiment})

    async def _basics(self) -> None:
        findings = self._findings
        findings.log.append(first := BasicRound(await self._executor.basics()))
        if any(one.mark in (CheckStatus.WRONG, CheckStatus.UNKNOWN) for one in first.answers):
            async with shared_launcher(fork=False):
                findings.log.append(BasicRound(await self._executor.basics()))
        if findings.contradiction is not None:
            for task in self._open:  # traces always finish
                task.cancel()
            await asyncio.wait(self._traces.values())
            findings.misjudged.update(findings.runs)
        elif any(one.wrong and not one.confirmed and is_safety(one.answer.claim) for one in findings.basics):
            await self._try_neighbours()


def _was_crowded_out(attempt: Attempt) -> bool:
    return attempt.state is State.UNKNOWN and attempt.starved
