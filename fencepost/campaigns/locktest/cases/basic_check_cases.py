"""Turns the calls of a failed basic check into a case, whose run has a history, a line at fault and a `repro.yaml`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checker.bounds import LATE_S, STUCK_S
from checker.claims import availability
from fencepost.campaigns.libraries.adapter_checks import CheckResult
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.case_scenario import Case, Script
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.results.bugs.checked_calls import KILL, CheckedCall
from nemesis.kinds import CLIENT_KILL
from nemesis.step_signals import STARTED

#: A shorter gap between two calls is the machine's delay, and no part of the check.
PAUSE_S_MIN = 0.4


def case(subject: LockUnderTest, name: str, check: CheckResult) -> Case:
    """Return a case that makes the check's calls in the same order, with the same overlaps and pauses."""
    calls = check.calls
    # A lease that only has to outlast the check is shortened, because the run may have to wait for its end.
    lease_s = min(max(call.lease_s for call in calls), max(call.end_s for call in calls) - calls[0].start_s + LATE_S)
    script = Script(subject, lease_s, warm=False)
    keys = _keys(calls)
    signals: dict[str, float] = {}
    for number, call in enumerate(calls):
        step = _step(calls, number)
        if earlier := [signal for signal, at_s in signals.items() if at_s <= call.start_s]:
            latest = max(earlier, key=signals.__getitem__)
            pause_s = call.start_s - signals[latest]
            script.last = (latest,)
            script.sleep(round(pause_s, 1) if pause_s >= PAUSE_S_MIN else 0)
        if call.do == KILL:
            script.fault(step, CLIENT_KILL, call.client, for_s=1)
        elif call.grant is not None:
            script.use(call.do, _step(calls, call.grant), id=step)
        else:
            retry_s = call.end_s - call.start_s + 1 if call.repeated else 0
            if check.claim == availability.CLAIM and call.answer and not call.wait_s:
                retry_s = max(retry_s, STUCK_S + 1)  # one refusal does not show that a lock is stuck
            key = keys[call.key]
            script.acquire(step, call.client, key=key, shared=call.shared, wait_s=call.wait_s, retry_s=round(retry_s))
        if call.do != KILL:
            signals[step + STARTED] = call.start_s
        signals[step] = call.end_s
    script.release_all(script.unreleased())
    own_steps = tuple(script.steps)
    whole = script.case(name, NO_FAULT, check.tried, alone=True)
    if subject.promises.permits > 1:  # the common ending releases the other permits
        return whole
    workload = replace(whole.scenario.workload, steps=own_steps)
    return replace(whole, scenario=replace(whole.scenario, workload=workload), requires=())


def _step(calls: Sequence[CheckedCall], number: int) -> str:
    return f"{calls[number].do}-{number + 1}"


def _keys(calls: Sequence[CheckedCall]) -> dict[str, str]:
    """Return a case's name for each key. A name that is the start of another one stays so."""
    names: dict[str, str] = {}
    for key in dict.fromkeys(call.key for call in calls if call.key):
        names[key] = names[key[:-1]] + "0" if key[:-1] in names else f"k{len(names) + 1}"
    return names
