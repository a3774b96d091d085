"""The situations that a case must reach before its pass means anything.

A case without a violation has shown nothing if, say, the competing client's calls all raised. Each case therefore lists
requirements: functions that read the finished run, and return why their situation was not reached, or None. A case with
an unmet requirement is adapted or repeated. A violation always counts. The type of a reason says what it means:

- `Absent`: the lock answered properly, and does not have this situation. Only this skips a case.
- `Unserved`: a step that had to succeed did not. That is a doubt, unless a finding or a known limit explains it.
- Any other text: nothing explains why the case was missed, so the test is incomplete.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import permutations, product
from pathlib import Path

from checker import Results, operations, run_warnings
from checker.claims import acquire_timeouts
from checker.error_reasons import UNABLE, Reason
from checker.faults.disturbed_time import covered_ns
from checker.grouping import grouped
from checker.history import OPEN, History, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import SINGLE_USE, is_answered
from checker.timeline import NANOSECONDS, Timeline
from cluster.wire import log
from workloads.script_thread_mapping import STEP

#: An acquire without a time limit that took this long was kept waiting.
BLOCKED_NS = NANOSECONDS // 2


@dataclass(frozen=True)
class Evidence:
    """The record of one run of a case."""

    history: History
    results: Results
    wire_file: Path
    #: The keys with a violation, which explains their unexpected answers. None stands for all.
    failed: frozenset[str | None] = frozenset()

    @cached_property
    def timeline(self) -> Timeline:
        return Timeline.of(self.history.events)

    @cached_property
    def wire(self) -> Sequence[log.Record]:
        return log.read(self.wire_file)

    @property
    def misfired(self) -> bool:
        """Whether a fault did not take effect although it applied. Those after a missed one may have depended on it."""
        missed = (fault for fault in self.timeline.logged if fault.skipped or not fault.evidence)
        return not next((fault.inapplicable for fault in missed), True)

    def calls(self, step: str) -> list[Operation]:
        """Return the calls that the step with this id made: none if it was skipped, several if it retried."""
        return list(self._by_step.get(step, ()))

    @cached_property
    def _by_step(self) -> dict[str | None, list[Operation]]:
        return grouped(self.history.operations, lambda one: one.value.get(STEP))


class Absent(str):
    """Why a lock does not have the situation of a case."""


class Late(Absent):
    """Why a run was too slow for its lease. A repeat needs leases that are `factor` times as long."""

    factor: int = 1


class Unserved(str):
    """How a step failed that had to succeed. `calls` are its attempts."""

    calls: Sequence[Operation]

    @classmethod
    def of(cls, reason: str, calls: Sequence[Operation]) -> Unserved:
        unserved = cls(reason)
        unserved.calls = calls
        return unserved


Requirement = Callable[[Evidence], str | None]
NEVER_WAITS = Absent("the lock refused a waiter at once, instead of letting it wait")
NEW_OBJECTS = Absent("the adapter builds a new lock object for each acquire; return it from a `lock` method instead")
#: These reasons lie in the lock rather than in a run's timing, so a repeat would meet them again.
LASTING = NEVER_WAITS, NEW_OBJECTS


@dataclass(frozen=True, slots=True)
class OfStep:
    """A requirement that is `Unserved` unless the service answers this step."""

    step: str
    unmet: Requirement

    def __call__(self, evidence: Evidence) -> str | None:
        return self.unmet(evidence)


def _never_waits(step: str, evidence: Evidence) -> str | None:
    """Return a reason if, before any fault, a step's acquire was refused at once although it had time to wait."""
    start = min((one.start for one in evidence.timeline.faults), default=OPEN)
    for call in evidence.calls(step)[-1:]:
        at_once = call.last_time - call.invoke.time < BLOCKED_NS < call.value.get("wait_ms", 0) * 5e5
        if at_once and operations.refused(call) and call.completion and call.completion.index < start:
            return NEVER_WAITS
    return None


def all_faults_took_effect(evidence: Evidence) -> str | None:
    """Require every fault of a case. A run's minimum coverage is content with one of each kind."""
    skipped = ((kind, reason) for _, kind, reason in run_warnings.skipped_faults(evidence.history.events))
    unproven = ((one.kind, "no effect was seen") for one in evidence.timeline.faults if not one.took_effect)
    for kind, reason in (*skipped, *unproven):
        missed = f"a {kind} fault did not take effect: {reason}"
        return missed if evidence.misfired else Absent(missed)
    return None


def _of_last_call(
    step: str, who: str, missed: str, reached: Callable[[Operation], bool], *, may_refuse: bool = False
) -> Requirement:
    def unmet(evidence: Evidence) -> str | None:
        calls = evidence.calls(step)
        explained = evidence.failed & {None, calls[-1].key} if calls else evidence.failed
        if explained or (calls and reached(calls[-1])):
            return None
        if not calls:
            return f"{who} {missed}: its step did not run"
        last = calls[-1]
        reason = f"{who} {missed}: {_outcome(last)}"
        # The checker judges an unexpected grant.
        proper = last.outcome == "ok" or last.error == UNABLE or (may_refuse and operations.refused(last))
        return _never_waits(step, evidence) or (Absent(reason) if proper else Unserved.of(reason, calls))

    return OfStep(step, unmet)


def _outcome(call: Operation) -> str:
    if call.outcome == "ok":
        return "it acquired the lock"
    return "it was refused" if operations.refused(call) else f"its {call.f} ended with: {call.error}"


def granted(step: str, who: str) -> Requirement:
    """Require that an acquire succeeded, at the latest in its last retry. `who` names its client in the reason."""
    return _of_last_call(step, who, "did not acquire the lock", lambda call: call.outcome == "ok")


def granted_if_asked(step: str, who: str) -> Requirement:
    """Require that an acquire succeeded if the run reached it."""
    return OfStep(step, lambda evidence: granted(step, who)(evidence) if evidence.calls(step) else None)


def granted_in_fault(step: str, who: str) -> Requirement:
    """Require that an acquire succeeded before any fault was healed."""

    def unmet(evidence: Evidence) -> str | None:
        healing = min((one.healing for one in evidence.timeline.faults if one.healing is not None), default=OPEN)
        in_time = any(one.outcome == "ok" and one.end < healing for one in evidence.calls(step))
        return None if in_time else Absent(f"{who} did not acquire the lock while the fault lasted")

    return unmet


def refused(step: str, who: str, *, outlasted: bool = False) -> Requirement:
    """Require that an acquire was refused, which shows that the lock was full and that the call did not raise.

    With `outlasted`, the case chose a lease to outlast the step. If that ended, the case is at fault and not the lock.
    """

    def unmet(evidence: Evidence) -> str | None:
        reason = _of_last_call(step, who, "was not refused", operations.refused)(evidence)
        calls = evidence.calls(step)
        free = reason and calls and calls[-1].outcome == "ok" and _why_free(calls[-1], evidence.history)
        if not free:
            return reason
        reason = f"{who} found it free: {free}"
        return reason if outlasted else Absent(reason)

    return OfStep(step, unmet)


def _why_free(grant: Operation, history: History) -> str | None:
    calls = (
        one for one in history.by_key[grant.key] if one.end < grant.end and one.outcome == "ok" and one.f != "lost"
    )
    if (last := max(calls, key=lambda one: one.end, default=None)) is None or last.f == "release":
        return "the expected holder had failed to acquire it, or had released it"
    ended = last.lease_ns and grant.completion and last.invoke.time + last.lease_ns < grant.completion.time
    return "the holder's lease had ended" if ended else None


def within_leases(witnesses: Mapping[str, Sequence[str]], *, blocks: bool) -> Requirement:
    """Require that no witness got the lock only because a fixed lease had ended.

    `witnesses` has, for each such step, the acquires whose grants should refuse it. One that `blocks` waits for their
    end, so it only has to begin in time.
    """

    def unmet(evidence: Evidence) -> str | None:
        used = [
            _share_of_lease(grant, witness.invoke.time if blocks else witness.last_time, evidence.history)
            for step, holders in witnesses.items()
            for witness in _grants(step, evidence)
            for holder in holders
            for grant in _grants(holder, evidence)
        ]
        if max(used, default=0) < 1:
            return None
        late = Late("a client that had to be refused asked only after the holder's lease had ended")
        late.factor = math.ceil(2 * max(used))  # the script's own delays grow too
        return late

    return unmet


def waited_through_fraction(waiter: str, holder: str) -> Requirement:
    """Require that a waiter could have got the lock in the part of the holder's lease that rounding would cut off.

    A grant that comes after the lease's end looks correct, however early the lock was free.
    """

    def unmet(evidence: Evidence) -> str | None:
        stalls = *evidence.timeline.busy, *evidence.timeline.starved
        for grant, waiting in product(_grants(holder, evidence), _grants(waiter, evidence)):
            lease_ns = grant.lease_ns or 0
            end = grant.invoke.time + lease_ns
            start = max(waiting.invoke.time, end - lease_ns % NANOSECONDS)
            if start >= end:
                return Late("the waiter asked only after the holder's lease had ended")
            if covered_ns(stalls, start, end):
                return Late("the machine lacked CPU just before the lease ended, which would hide an early end")
        return None

    return unmet


def _grants(step: str, evidence: Evidence) -> list[Operation]:
    return [call for call in evidence.calls(step) if (call.f, call.outcome) == ("acquire", "ok")]


def _share_of_lease(grant: Operation, time: int, history: History) -> float:
    """Return how many leases had passed at `time` (ns) since a grant or its last renewal."""
    renewals = calls_by_grant(history.by_key[grant.key], ("renew",))[grant.index]
    renewed = [call.last_time for call in renewals if call.outcome == "ok" and call.last_time < time]
    return (time - max([grant.last_time, *renewed])) / (grant.lease_ns or math.inf)


def answered(step: str, who: str) -> Requirement:
    """Require that an acquire was granted or refused, rather than ended by an exception or a timeout."""
    return _of_last_call(step, who, "got no answer", is_answered)


def blocked(step: str, who: str) -> Requirement:
    """Require that an acquire was refused or had to wait."""

    def reached(call: Operation) -> bool:
        waited = call.last_time - call.invoke.time >= BLOCKED_NS
        return operations.refused(call) or (call.outcome == "ok" and waited)

    return _of_last_call(step, who, "did not have to wait", reached)


def kept_waiting(step: str, excuse: str, *, may_raise: bool = False) -> Requirement:
    """Require that an acquire without a limit waited until it got the lock. `excuse` is the reason if it did not.

    With `may_raise`, it is enough that it waited for a while before it raised.
    """
    waited = blocked(step, "it")
    served = granted(step, "it")

    def unmet(evidence: Evidence) -> str | None:
        if (reason := served(evidence) or waited(evidence)) is None:
            return None
        for call in evidence.calls(step)[-1:]:
            took_ns = call.last_time - call.invoke.time
            if may_raise and call.reason is Reason.RAISED and took_ns >= acquire_timeouts.WAITED_NS:
                return None
            return Absent(f"{excuse}; after {took_ns / NANOSECONDS:.1f} s, {_outcome(call)}")
        return Absent(reason)

    return unmet


def timed(step: str) -> Requirement:
    """Require that an acquire waited for most of its limit, and that `timely` was not kept from judging a call."""

    def reached(call: Operation) -> bool:
        return operations.refused(call) and call.last_time - call.invoke.time > call.value["wait_ms"] * 5e5

    waited = _of_last_call(step, "the waiter", "did not wait until its limit", reached, may_refuse=True)

    def unmet(evidence: Evidence) -> str | None:
        timely = evidence.results.claims.get("timely")
        exempt = ", ".join(timely.exempted) if timely is not None else ""
        return waited(evidence) or (f"the waiter's time was not checked: {exempt}" if exempt else None)

    return unmet


def timed_out(step: str, who: str) -> Requirement:
    """Require that an acquire gave up on its reply."""
    return _of_last_call(step, who, "did not time out", lambda call: call.outcome != "ok")


def succeeded(step: str, who: str) -> Requirement:
    return _of_last_call(step, who, "did not succeed", lambda call: call.outcome == "ok")


def not_raised(step: str, who: str) -> Requirement:
    """Require that no call raised that uses the grant of the acquire `step`."""

    def unmet(evidence: Evidence) -> str | None:
        for grant in _grants(step, evidence):
            uses = calls_by_grant(evidence.history.by_key[grant.key])[grant.index]
            if raised := next((call for call in uses if call.reason is Reason.RAISED), None):
                return Unserved.of(f"{who} did not work again: {_outcome(raised)}", [raised])
        return None

    return unmet


def cancelled(evidence: Evidence) -> str | None:
    """Require that a call was cancelled before it had ended."""
    return (
        None
        if any(one.reason is Reason.CANCELLED for one in evidence.history.operations)
        else Absent("no call was cancelled")
    )


def objects_reusable(evidence: Evidence) -> str | None:
    """Require that an acquire can use the lock object of an earlier one, if the lock has such objects."""
    answers = (call.completion.value or {} for call in evidence.history.operations if call.completion)
    return NEW_OBJECTS if any(SINGLE_USE in answer for answer in answers) else None


def waiting_at_fault(step: str, who: str) -> Requirement:
    """Require that an acquire had begun, and had not ended, when the first fault started."""

    def unmet(evidence: Evidence) -> str | None:
        start = min((one.start for one in evidence.timeline.faults), default=OPEN)
        calls = [one for one in evidence.calls(step) if one.index < start]
        waiting = any(one.completion is None or one.completion.index > start for one in calls)
        if waiting:
            return None
        reason = f"{who} was not waiting when the fault began"
        return _never_waits(step, evidence) or (Absent(reason) if calls and is_answered(calls[-1]) else reason)

    return unmet


def if_granted(step: str, then: Requirement) -> Requirement:
    """Require `then` only if the acquire `step` succeeded."""
    return lambda evidence: None if granted(step, "")(evidence) else then(evidence)


def if_offered(requirement: Requirement) -> Requirement:
    """Require something that the lock does not promise, so that a miss only skips the case."""
    return lambda evidence: (reason := requirement(evidence)) and Absent(reason)


def contended(steps: Sequence[str]) -> Requirement:
    """Require that one of these steps acquired the lock while another client or thread was asking for it."""

    def unmet(evidence: Evidence) -> str | None:
        calls = [one for step in steps for one in evidence.calls(step) if one.f == "acquire" and one.completion]
        served = [one for one in calls if is_answered(one)]
        for one, other in permutations(served, 2):
            if one.outcome == "ok" and one.key == other.key and _together(one, other):
                return None
        failed = next((one for one in calls if one not in served), None)
        reason = "no client acquired the lock while another asked for it"
        return Unserved.of(f"{reason}: {_outcome(failed)}", [failed]) if failed else reason

    return unmet


def overlapped(pairs: Sequence[tuple[str, str]]) -> Requirement:
    """Require that in one of these pairs of steps, each call began before the other had ended."""

    def unmet(evidence: Evidence) -> str | None:
        calls = (both for first, second in pairs for both in product(evidence.calls(first), evidence.calls(second)))
        return (
            None
            if any(_together(*both) for both in calls)
            else Absent("no call began while the other client's was running")
        )

    return unmet


def _together(one: Operation, other: Operation) -> bool:
    if one.completion is None or other.completion is None:
        return False
    return one.index < other.completion.index and other.index < one.completion.index
