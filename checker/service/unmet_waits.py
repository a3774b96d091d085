"""Judges the waits for service that a runner has recorded as run out (`checker.claims.waits`).

1. Such a wait is a violation. While a node is out, service is owed only if the lock promises to survive that, and a
   majority that needs a returning node owes it only under a fixed quorum.
2. A step that was refused has waited only since its key was certainly free.
3. A story may cut off its own client, so a step that `needs` service has waited only while that was owed. If it gave up
   before the bound, its round may hide an outage: other rounds give no pass.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from checker import story
from checker.bounds import SETTLE_NS
from checker.claims import waits
from checker.claims.claim import Case
from checker.claims.possible_holds import spans_of_key
from checker.claims.waits import NO_FAILOVER, Wait
from checker.faults.threats import UNKNOWN_QUORUM, doubted
from checker.history import Event, Operation
from checker.intervals import between
from checker.operations import refused
from checker.service.duty import Duty
from checker.service.labels import Labels, task
from checker.timeline import NANOSECONDS
from checker.verdict import Finding, Verdict


class UnmetWaits:
    def __init__(self, case: Case, duty: Duty, labels: Labels) -> None:
        self._history = case.history
        self._time = case.time
        self._options = case.options
        self._client = case.exemptions.impacts.client
        self._duty = duty
        self._labels = labels

    def of_event(self, event: Event, wait: Wait) -> Iterator[Finding]:
        in_fault = event.f == NO_FAILOVER
        asked: Sequence[str | None] = [None] if in_fault else wait.nodes or [None]
        silent = [node for node in asked if node not in self._duty.exited and self._duty.binds(node, event.time)]
        if not silent or ((in_fault or wait.without) and not self._duty.survives):
            return
        since = event.time - wait.ms * 1_000_000
        serving = self._duty.serving(since, event.time)
        during = between(self._history.operations, since, event.time, lambda call: call.invoke.time)
        calls = [call for call in during if call.f == wait.call and call.node in silent]
        nodes = ", ".join(wait.nodes if in_fault else map(str, silent))
        within = f"within {wait.ms / 1000:.0f} s"
        data: dict[str, Any] = {"index": event.index, "call": wait.call}
        failures = []
        if in_fault:
            headline = f"during the {wait.kind} of {nodes}, no client of another node was granted a lock {within}"
        elif wait.clients:
            headline = f"after healing, clients of {nodes} failed to {task(wait.call)} {within}"
            is_of_nodes = serving.isdisjoint(silent) and len(wait.clients) > len(silent)
            data |= {"nodes": silent} if is_of_nodes else {"clients": list(wait.clients)}
            failures = [call for call in calls if self._client(call) in wait.clients and call.outcome != "ok"]
        elif wait.call != "acquire":
            headline = f"clients of {nodes} were granted locks, but failed to {task(wait.call)} {within}"
            data["nodes"] = silent
            failures = [call for call in calls if call.completion and not waits.has_worked(call.completion)]
            kept_failing = any(call.last_time > (since + event.time) // 2 for call in failures)
            if not kept_failing or serving.isdisjoint(silent):
                return
        else:
            headline = f"{nodes} granted no lock {within}, although healed"
        finding = self._labels.finding(headline, failures, **data)
        if not self.needs_fixed_quorum(event, wait):
            yield self._labels.unless_innocent(finding, [(node, since, event.time) for node in silent])
        elif self._duty.quorums.kind is None:
            yield doubted(finding, UNKNOWN_QUORUM)

    def needs_fixed_quorum(self, event: Event, wait: Wait) -> bool:
        """Return whether only a fixed quorum would have had to serve, and the cluster is not known to have one."""
        quorums = self._duty.quorums
        if not wait.after_swap or quorums.kind == "fixed":
            return False
        return quorums.swap_before(event.time - wait.ms * 1_000_000) is not None

    def of_steps(self, explained: Collection[str | None]) -> Iterator[Finding]:
        """Yield the findings of the steps that were not served, except on the keys that a violation explains."""
        for attempts in waits.failed_steps(self._history, self._options.must_serve):
            if attempts[0].key not in explained:
                yield from self._of_step(attempts[0].value["step"], attempts, self._free_since(attempts))
        for step, attempts in waits.unmet_needs(self._history, self._client):
            if attempts[0].key not in explained and step not in self._options.must_serve:
                yield from self._of_need(step, attempts)

    def _of_need(self, step: str, attempts: Sequence[Operation]) -> Iterator[Finding]:
        last = attempts[-1]
        start = self._duty.of_demand(last, self._free_since(attempts))
        waited_ns = last.last_time - start
        if waited_ns + SETTLE_NS >= self._duty.recovery_ns:
            yield from self._of_step(step, attempts, start)
        elif waited_ns > SETTLE_NS and self._story_happened and self._is_bound(last):
            headline = (
                f"in one round, {step} was not served for {waited_ns / NANOSECONDS:.1f} s and gave up; "
                f"`retry: {self._options.recovery_s_max:g}s` would tell a slow recovery from an outage"
            )
            yield replace(self._labels.finding(headline, attempts, last.key), verdict=Verdict.UNKNOWN)

    @cached_property
    def _story_happened(self) -> bool:
        return story.not_happened(self._history.events) is None

    def _is_bound(self, call: Operation) -> bool:
        return call.node not in self._duty.exited and self._duty.binds(call.node, call.last_time)

    def _free_since(self, attempts: Sequence[Operation]) -> int:
        """Return the time (ns) from which no holder explains the refusals among the attempts."""
        start = attempts[0].invoke.time
        refusal = next(filter(refused, reversed(attempts)), None)
        if refusal is None:
            return start
        holds = spans_of_key(self._history.by_key[refusal.key], self._time, self._options.late_s_max)
        return max([start, *(min(hold.end, refusal.last_time) for hold in holds if hold.start < refusal.last_time)])

    def _of_step(self, step: str, attempts: Sequence[Operation], start: int) -> Iterator[Finding]:
        last = attempts[-1]
        end = last.last_time
        if end - start + SETTLE_NS < self._duty.recovery_ns or not self._is_bound(last):
            return
        # One caller may hang on a connection that the fault has cut, while another finds the new leader.
        if self._time.faults.ends_during_fault(last) and last.node in self._duty.serving(start + SETTLE_NS, end):
            return
        seconds = (end - start) / NANOSECONDS
        lacked = "lock" if last.f == "acquire" else "answer"
        headline = (
            f"in the step {step.removeprefix('step ')}, a client of {last.node} got no {lacked} for {seconds:.1f} s"
        )
        finding = self._labels.finding(headline, attempts, last.key, seconds=seconds)
        yield self._labels.unless_innocent(finding, [(last.node, start, end)])
