"""The coverage floor: the least that a run must exercise before `valid` says anything about the lock.

The run granted and released a lock, its clients competed, and every planned kind of fault took effect. An explicit
coverage minimum replaces the default of the same name. A script's story must also have happened, in one round at least.

Grants and contention of the final phase do not count: it probes a healed cluster, and would let a run pass whose
workload never got a lock. Its releases count, because a workload may leave every lease to expire. So do its grants
after scripted steps, because a script may be about acquires that fail. A script need not release anything.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import takewhile

from checker import run_warnings, story
from checker.claims.coverage import FAULT_KINDS, FLOOR_KEYS
from checker.error_reasons import Reason
from checker.events import NEMESIS, Event
from checker.faults.traits import Effect, traits
from checker.operations import OPEN, Operation
from checker.options import ANY_FAULT, Options, Plan
from checker.timeline import Timeline
from checker.verdict import BELOW_FLOOR, COVERAGE, Finding, Verdict


def applies(options: Options) -> bool:
    """Return whether the check must count grants, releases, contention and fault kinds for its coverage minimums."""
    return options.plan is not None or not FLOOR_KEYS.keys().isdisjoint(options.coverage)


def measure(
    by_key: Iterable[Sequence[Operation]], events: Sequence[Event], timeline: Timeline, options: Options
) -> dict[str, int]:
    """Return a count for each of `FLOOR_KEYS`. `events` must include the nemesis's."""
    plan = options.plan or Plan()
    final = OPEN if plan.scripted else _phase(events, "final")
    expires = options.promises is None or options.promises.lease == "ends"
    found = dict.fromkeys(FLOOR_KEYS, 0)
    for operations in by_key:
        workload = [one for one in operations if one.index < final]
        found["grants"] += sum(one.f == "acquire" and one.outcome == "ok" for one in workload)
        found["releases"] += sum(
            one.f == "release" and (one.outcome == "ok" or one.reason is Reason.STEPPED_DOWN) for one in operations
        )
        found["contended"] += _contended(workload, plan.clients, expires=expires)
    found["fault_kinds"] = len(_effective_kinds(events, timeline))
    return found


def shortfalls(
    found: Mapping[str, int],
    operations: Sequence[Operation],
    events: Sequence[Event],
    timeline: Timeline,
    options: Options,
) -> list[Finding]:
    """Return a finding for each default coverage minimum that the run missed, the root cause first."""
    plan = options.plan
    if plan is None:
        return []

    def missed(name: str) -> bool:
        return not found[name] and options.coverage.get(name, 1) > 0

    causes = []
    if missed("grants"):
        causes.append(("grants", f"no lock was granted: {_most_frequent_error(operations, 'acquire')}"))
    # The columns pass no operations, and so cannot tell a script without releases from one whose releases failed.
    unlisted = plan.scripted and bool(operations) and all(call.f != "release" for call in operations)
    # Without a grant there is nothing to release or to compete for.
    if found["grants"] and missed("releases") and not unlisted and not _ends_while_held(operations, events):
        causes.append(("releases", f"no lock was released: {_most_frequent_error(operations, 'release')}"))
    if found["grants"] and missed("contended") and plan.clients != 1 and not plan.scripted:
        causes.append(
            ("contended", "no two clients competed for a lock: use fewer keys, longer holds or a higher rate")
        )
    faults = {cause: kind for kind, cause in _missing_faults(plan, options.coverage, events, timeline)}
    causes += [("fault_kinds", cause) for cause in faults]
    if (why := story.not_happened(events)) is not None:
        # That explains whatever else is missing, unless a kind of fault that was always skipped explains it.
        skipped = {kind for _, kind, _ in run_warnings.skipped_faults(events)}
        causes = [("fault_kinds", cause) for cause, kind in faults.items() if kind in skipped]
        if not causes:
            data = {"kind": BELOW_FLOOR, "demand": story.DEMAND, "found": 0, "needed": 1, "skipped": bool(skipped)}
            return [Finding(COVERAGE, Verdict.UNKNOWN, why, data=data)]
    return [
        Finding(
            COVERAGE,
            Verdict.UNKNOWN,
            f"{cause}\nIf this is intended, add `coverage: {{{name}: {found[name]}}}` to the scenario.",
            data={"kind": BELOW_FLOOR, "demand": name, "found": found[name], "needed": found[name] + 1}
            | ({"fault": faults[cause]} if cause in faults else {}),
        )
        for name, cause in causes
    ]


def _ends_while_held(operations: Sequence[Operation], events: Sequence[Event]) -> bool:
    """Return whether the history is only an excerpt of a run, and ends before its first release.

    A complete run is recognised by its final phase.
    """
    return {one.f for one in operations} == {"acquire"} and _phase(events, "final") == OPEN


def _phase(events: Sequence[Event], name: str) -> int:
    """Return the index of the event that starts a phase, or OPEN (beyond every index) if there is none."""
    phases = (event for event in reversed(events) if event.process == NEMESIS and event.f == "phase")
    return next((event.index for event in phases if (event.value or {}).get("name") == name), OPEN)


def _contended(operations: Sequence[Operation], clients: int | None, *, expires: bool) -> int:
    """Count the acquires of one key that started while another client was acquiring, holding or releasing it."""
    busy_until: dict[int, int] = {}
    count = 0
    for one in operations:
        # A call that failed for another reason, such as a missing leader, never reached the lock.
        if one.outcome == "fail" and one.error not in ("held", "not-held"):
            continue
        client = one.process % clients if clients else one.process
        ended = OPEN if one.completion is None else one.completion.time
        if one.f == "acquire":
            busy_until = {other: until for other, until in busy_until.items() if until > one.invoke.time}
            count += len(busy_until) > (client in busy_until)
            busy_until[client] = max(ended, busy_until.get(client, 0))
        if one.f == "release":
            busy_until[client] = ended
        elif one.f in ("acquire", "renew") and one.outcome == "ok":
            busy_until[client] = ended + one.lease_ns if expires and one.lease_ns is not None else OPEN
    return count


def _most_frequent_error(operations: Sequence[Operation], f: str) -> str:
    errors = run_warnings.frequent_errors(one for one in operations if one.f == f and one.outcome != "ok")
    return errors[0][0] if errors else f"the workload never called {f}"


def _effective_kinds(events: Sequence[Event], timeline: Timeline) -> set[str]:
    """Return the kinds of fault that took effect. A clock moves as its injection ends, which may be after the load."""
    recovery = _phase(events, "recovery")
    after_load = takewhile(lambda event: event.index > recovery, reversed(events))
    actions = (event.value or {} for event in after_load if event.process == NEMESIS)
    late = [action.get("fault") for action in actions if action.get("action") == "injected"]
    shifts = (fault for fault in timeline.faults if traits(fault.kind).effect is Effect.SHIFTS_CLOCK)
    missed = {fault.id for fault in shifts if fault.id in late}
    return {fault.kind for fault in timeline.faults if fault.took_effect and fault.id not in missed}


def _missing_faults(
    plan: Plan, minimums: Mapping[str, int], events: Sequence[Event], timeline: Timeline
) -> Iterator[tuple[str, str]]:
    """Yield each planned kind of fault that never took effect and why, unless an explicit minimum waives it."""
    if "fault_kinds" in minimums or minimums.get("faults") == 0:
        return
    effective = _effective_kinds(events, timeline)
    waived = {kind for name, kinds in FAULT_KINDS.items() if minimums.get(name) == 0 for kind in kinds}
    skips = run_warnings.skipped_faults(events)
    waived |= {kind for _, kind, reason in skips if plan.scripted and reason.endswith(run_warnings.ALREADY_LEADS)}
    for kind in plan.faults:
        if kind in effective or kind in waived or (kind == ANY_FAULT and effective):
            continue
        reasons = (reason for _, skipped, reason in skips if kind in (skipped, ANY_FAULT))
        yield kind, f"no {kind} fault took effect: {next(reasons, 'the run ended before one was injected')}"
