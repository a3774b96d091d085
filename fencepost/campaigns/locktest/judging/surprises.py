"""Accounts for the requirements that a run did not meet. Whatever these rules do not explain keeps a test from passing.

The checker judges a step that has waited for as long as a recovery may take. One that gave up sooner is explained if:

1. the checker has a finding or a known limit on its lock, which says more;
2. the case does not check `available`, because the lock does not promise it or the case misuses the lock;
3. it was refused after the run had already left its script, as when a holder was never killed, or a library's own
   retry passed a delayed message and took or renewed the lock, or an acquire of unknown outcome may have; or
4. its case tries something that an adapter need not offer, or it blocked and the lock does not promise `timely`.

Any other is a doubt. No clean repeat settles a step that kept failing before any fault. A long wait, as
for a failover on a used cluster, is settled only if its repeat shows that the service is that slow anyway.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from checker import Finding, Verdict
from checker.bounds import FREE_NS, SETTLE_NS
from checker.check import exemptions_of
from checker.claims import acquire_timeouts, availability
from checker.claims.possible_holds import possible_spans
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.disturbed_time import starvation_explains
from checker.operations import Operation, refused
from checker.timeline import NANOSECONDS
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.cases.requirements import Evidence, Unserved
from fencepost.runs.analysis import judging
from fencepost.scenario import adapters
from workloads.script_thread_mapping import STEP

#: The kinds of doubt, as `data["kind"]` of a finding.
FAILED_STEP, UNPROVOKED, LONG_WAIT = "failed-step", "unprovoked", "long-wait"


def failed_steps(case: Case, evidence: Evidence, explained: Collection[str | None]) -> Iterator[Finding]:
    """Yield a doubt for each step that had to succeed and did not, except on the `explained` keys; None means all."""
    if None in explained or availability.CLAIM not in case.scenario.checks:
        return
    on_script = True
    for requirement in case.requires:
        reason = requirement(evidence)
        if not isinstance(reason, Unserved):
            on_script = on_script and reason is None
            continue
        if reason.calls[-1].key in explained:
            continue
        if not _is_expected(case, evidence, reason, on_script=on_script):
            yield _doubt(case, evidence, reason)


def _asked_ns(step: Unserved) -> int:
    return step.calls[-1].last_time - step.calls[0].invoke.time


def _is_expected(case: Case, evidence: Evidence, step: Unserved, *, on_script: bool) -> bool:
    """Return whether rule 3 or 4 explains a failed step."""
    last = step.calls[-1]
    may_block = last.reason is Reason.NO_ANSWER and acquire_timeouts.CLAIM not in case.scenario.checks
    if case.optional or may_block:
        return True
    off_script = not on_script or _overtaken(evidence, step.calls[0], last)
    return refused(last) and (off_script or _follows_unknown_grant(case, evidence, last))


def _follows_unknown_grant(case: Case, evidence: Evidence, refusal: Operation) -> bool:
    """Return whether, by the checker's rules, an acquire of unknown outcome may still have held the lock."""
    options = judging.rules_of(case.scenario, False, adapters.promises(case.scenario)).options
    exemptions = exemptions_of(evidence.history.operations, evidence.timeline, options)
    holds = possible_spans(evidence.history.by_key[refusal.key], exemptions, options.late_s_max)
    unknown = (hold for hold in holds if hold.by.outcome == "info" and not refused(hold.by))
    return any(hold.start < refusal.invoke.time < hold.end for hold in unknown)


def _is_unprovoked(evidence: Evidence, step: Unserved) -> bool:
    """Return whether a running client kept failing before any fault, so that it had nothing to recover from."""
    last = step.calls[-1]
    if last.reason is Reason.NOT_CONNECTED or _asked_ns(step) < FREE_NS:
        return False
    return not evidence.timeline.with_attempts().during(0, last.last_time)


def _kind(case: Case, evidence: Evidence, step: Unserved) -> str:
    if starvation_explains(evidence.timeline, step.calls[0].invoke.time, step.calls[-1].last_time):
        return FAILED_STEP
    if _is_unprovoked(evidence, step):
        return UNPROVOKED
    is_long = case.cause_of is not None and _asked_ns(step) + SETTLE_NS >= case.scenario.recovery_ns
    return LONG_WAIT if is_long else FAILED_STEP


def is_slow_too(doubt: Finding, repeat: Evidence) -> bool:
    """Return whether a step that gave up took over half as long in a repeat. Elections have random timeouts."""
    calls = repeat.calls(doubt.data["step"])
    return bool(calls and 2 * (calls[-1].last_time - calls[0].invoke.time) > doubt.data["asked_ns"])


def _doubt(case: Case, evidence: Evidence, step: Unserved) -> Finding:
    first = step.calls[0]
    last = step.calls[-1]
    headline = f"{step} (it asked for {_asked_ns(step) / NANOSECONDS:.1f} s)"
    roles = [(last, "the last attempt")]
    if first is not last:
        roles.insert(0, (first, "the first attempt"))
    # CPU starvation for most of that time is a cause that a repeat can lack.
    data = {"kind": _kind(case, evidence, step), "step": last.value.get(STEP), "asked_ns": _asked_ns(step)}
    narrator = FindingBuilder(evidence.timeline)
    return narrator.finding(availability.CLAIM, Verdict.UNKNOWN, headline, roles, key=last.key, data=data)


def _overtaken(evidence: Evidence, first: Operation, last: Operation) -> bool:
    """Return whether another client took or renewed the lock between these attempts, and held it at the last."""
    calls = evidence.history.by_key[last.key]
    for call in calls:
        granted = call.f in ("acquire", "renew") and call.outcome == "ok" and first.index < call.end < last.end
        if not granted or call.last_time + (call.lease_ns or 0) <= last.invoke.time:
            continue
        if not any(one.f == "release" and call.end < one.index < last.index for one in calls):
            return True
    return False
