"""Runs searches within hard time and memory budgets, in a subprocess that is killed when it exceeds them.

Keys that a rule decides need no search, and easy searches need no subprocess. The others need the operating system's
limits: a search may not notice that it is out of memory, and a step of a user's model cannot be interrupted. The
subprocess reports its progress, so the last report is known even if it dies. The first violation ends all searches,
because the other keys cannot change the verdict.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from checker.search import rules
from checker.search.calls import Call, by_key
from checker.search.findings import of_contradiction, of_search, undecided
from checker.search.models import MODELS, Model, ModelError, create
from checker.search.round_robin import ProgressReport, search_all
from checker.search.wgl import SearchResult
from checker.verdict import ClaimResult, Finding, Verdict

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

#: The CPU time for which all keys are searched in this process first. Starting a subprocess takes longer.
IN_PROCESS_S = 0.2

#: The most findings that are reported. `numbers` counts them all.
FINDINGS_MAX = 10

NO_RESULT = SearchResult(None, (), None, None, 0)

#: Keys with at most this many calls are searched in this process even with a user's model.
SMALL_KEY_CALLS_MAX = 12


@dataclass(frozen=True, slots=True)
class Budget:
    """The limits for all keys together: wall-clock seconds, and megabytes of address space."""

    seconds: float = 60.0
    megabytes: int = 2000

    def __post_init__(self) -> None:
        if not self.seconds > 0 or self.megabytes < 64:
            raise ModelError("a search needs more than 0 seconds and at least 64 MB")


def check(
    calls: Sequence[Call], model: str, budget: Budget | None = None, settings: Mapping[str, Any] | None = None
) -> ClaimResult:
    """Check that each key's history is linearizable under the model. Raises ModelError.

    `model` is a built-in name or `module:Class`, and `settings` are the arguments of its constructor.
    """
    budget = budget or Budget()
    deadline = time.monotonic() + budget.seconds
    known = create(model, settings)
    state = _State(by_key(known.considered(calls)))
    state.decide_by_rule(known)
    # A user's model may never return from a step. But one defined in `__main__` can run only in this process.
    if model in MODELS or all(len(state.keys[number]) <= SMALL_KEY_CALLS_MAX for number in state.open):
        state.try_in_process(known, deadline)
    if not state.violations and state.open:
        numbers = list(state.open)
        task = [state.keys[number] for number in numbers], model, settings
        left = _Worker(budget, deadline)
        for report in left.run(task):
            state.take(
                ProgressReport(numbers[report.number], report.found),
                f"the memory budget of {budget.megabytes} MB was used up",
            )
            if state.violations or not state.open:
                break
        if not state.violations:
            for number in list(state.open):
                state.give_up(number, left.reason)
    return state.result()


@dataclass(slots=True)
class _State:
    """The progress of the check. Keys are identified by their index."""

    by_key: Mapping[Any, Sequence[Call]]
    keys: list[Sequence[Call]] = field(init=False)
    names: list[Any] = field(init=False)
    #: The progress of each undecided key.
    open: dict[int, SearchResult] = field(init=False)
    findings: list[Finding] = field(default_factory=list)
    by_rule: int = 0
    violations: int = 0
    unknown: int = 0
    configurations: int = 0

    def __post_init__(self) -> None:
        self.keys, self.names = list(self.by_key.values()), list(self.by_key)
        self.open = dict.fromkeys(range(len(self.keys)), NO_RESULT)

    def decide_by_rule(self, model: Model) -> None:
        for number, calls in enumerate(self.keys):
            fits = rules.decide(calls, model)
            if fits is None:
                continue
            del self.open[number]
            self.by_rule += 1
            if isinstance(fits, rules.Contradiction):
                self.violations += 1
                self.findings.append(of_contradiction(self.names[number], calls, fits))

    def try_in_process(self, model: Model, deadline: float) -> None:
        """Decide the easy keys by searching round-robin in this process for up to `IN_PROCESS_S` seconds."""
        end, deadline = time.thread_time() + IN_PROCESS_S, max(deadline, time.monotonic() + IN_PROCESS_S)
        numbers = list(self.open)
        for report in search_all([self.keys[number] for number in numbers], model):
            if report.found is not None and report.found.fits is not None:
                self.take(ProgressReport(numbers[report.number], report.found), "")
            if self.violations or time.thread_time() > end or time.monotonic() > deadline:
                return

    def take(self, report: ProgressReport, reason: str) -> None:
        """Record the search's progress on one key. A report without a result leaves the key undecided for `reason`."""
        number, found = report
        if found is None:
            self.give_up(number, reason)
        elif found.fits is None:
            self.open[number] = found
        else:
            del self.open[number]
            self.configurations += found.configurations
            if not found.fits:
                self.violations += 1
                self.findings.append(of_search(self.names[number], self.keys[number], found))

    def give_up(self, number: int, reason: str) -> None:
        found = self.open.pop(number)
        self.configurations += found.configurations
        self.unknown += 1
        self.findings.append(undecided(self.names[number], self.keys[number], found, reason))

    def result(self) -> ClaimResult:
        verdict = Verdict.INVALID if self.violations else Verdict.UNKNOWN if self.unknown else Verdict.VALID
        numbers = {
            "keys": len(self.keys),
            "violations": self.violations,
            "unknown": self.unknown + len(self.open),
            "by_rule": self.by_rule,
            "configurations": self.configurations,
        }
        findings = sorted(self.findings, key=_is_unknown)
        return ClaimResult(verdict, tuple(findings[:FINDINGS_MAX]), numbers)


def _is_unknown(finding: Finding) -> bool:
    return finding.verdict is Verdict.UNKNOWN


class _Worker:
    """The search subprocess. After `run`, `reason` says why it ended."""

    def __init__(self, budget: Budget, deadline: float) -> None:
        self._budget = budget
        self._deadline = deadline
        self.reason = f"the time budget of {budget.seconds:g} s was used up"

    def run(self, task: Any) -> Iterator[ProgressReport]:
        """Start the subprocess, and yield its reports until it exits or the deadline passes."""
        from multiprocessing.connection import Connection  # slow to import, and most searches need no subprocess

        if self._deadline <= time.monotonic():
            return
        path = os.pathsep.join(filter(None, [str(Path(__file__).parents[2]), os.environ.get("PYTHONPATH")]))
        reports, other_end = os.pipe()
        try:
            worker = subprocess.Popen(
                # -P: a directory named `checker` in the working directory must not shadow this package.
                [sys.executable, "-P", "-m", "checker.search.worker", str(other_end)],
                env={**os.environ, "PYTHONPATH": path},
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                pass_fds=[other_end],
            )
        finally:
            os.close(other_end)
        with Connection(reports, writable=False) as connection:
            try:
                yield from self._converse(worker, connection, task)
            finally:
                worker.kill()
                worker.wait()

    def _converse(self, worker: subprocess.Popen[bytes], reports: Connection, task: Any) -> Iterator[ProgressReport]:
        gone = f"the search process exited unexpectedly; {self._budget.megabytes} MB may be too little"
        assert worker.stdin is not None
        try:
            with worker.stdin:
                pickle.dump((sys.path, self._budget.megabytes), worker.stdin)
                pickle.dump(task, worker.stdin)
        except BrokenPipeError:
            self.reason = gone
            return
        while reports.poll(max(0.0, self._deadline - time.monotonic())):
            try:
                report = reports.recv()
            except EOFError:
                self.reason = gone
                return
            if isinstance(report, ModelError):
                raise report
            yield report
