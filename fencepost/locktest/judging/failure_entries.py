"""Turns the violations of a `fencepost test` into failures, one per cause, and groups those into one entry per bug.

Each failure keeps its signature, and is accepted or not on its own. A suite makes one finding of an entry.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import combinations
from pathlib import Path

from msgspec.structs import replace

from checker.claims import acquire_timeouts, availability, node_exits
from checker.claims.catalog import EXCLUSION
from checker.error_reasons import Reason
from checker.run_warnings import message_kind
from checker.severity import is_safety, worst_first
from cluster.wire.fallback_decoder import UNLABELLED
from fencepost.diagnosis import culprit, mistakes, observations, source_lines
from fencepost.diagnosis.blame import Blame
from fencepost.diagnosis.client_traces import Traces
from fencepost.diagnosis.observations.overlaps import OWN_LOCKS_ONLY
from fencepost.findings import bug_marks
from fencepost.findings.lock_tests import Trigger
from fencepost.locktest.cases.baseline_cases import NO_FAULT, RARE
from fencepost.locktest.cases.case_scenario import Cause
from fencepost.locktest.cases.contention_cases import CONTENTION
from fencepost.locktest.judging import confirmation, failure_marks, root_causes
from fencepost.locktest.judging.attempt import Attempt, headline
from fencepost.locktest.judging.run_log import BasicCheck, Run, RunLog
from fencepost.locktest.results.result import BASICS, Failure
from workloads.script_thread_mapping import STEP


@dataclass(slots=True)
class _Entry:
    """A failure, and the evidence by which it is matched with others. That of a basic check has only the first three.

    `call` and `labels` name the call and the requests at fault. `shape` is `Blame.shape`, and `kind` the kind of the
    checker's finding. `step` completed the violation, and `raised` is the exception that its calls ended with.
    """

    failure: Failure
    cause: Cause
    faultless: bool
    runs: Sequence[Run] = ()
    call: str | None = None
    labels: frozenset[str] = frozenset()
    shape: str | None = None
    kind: str | None = None
    step: str | None = None
    raised: str | None = None
    #: The line at fault, if few bugs would lead to the same one.
    line: tuple[str, int, str] | None = None
    short_lease: bool = False
    outwaited_lease: bool = False


def entries(log: RunLog, folder: Path, root: Path) -> tuple[list[Failure], list[Failure]]:
    """Return the entries of the confirmed failures, the worst first, and the failures that no rerun repeated.

    `folder` is the test's directory, and `root` the adapter's.
    """
    checks = [one for one in log.basics if counts(one, log)]
    found = [_of_cause(cause, runs, log, folder, root) for cause, runs in confirmation.by_cause(log).items()]
    sure = [confirmation.is_confirmed(log, one.cause) for one in found] + [one.confirmed for one in checks]
    found += (_of_check(check, log, folder, root) for check in checks)
    for entry in found:
        entry.failure = replace(entry.failure, former=(*_former(entry, found), *_wider(entry, log)))
    for entry in found:
        entry.failure = _narrowed(entry.failure, entry.cause)
    bugs: list[list[_Entry]] = []
    for entry in sorted((one for one, confirmed in zip(found, sure, strict=True) if confirmed), key=_rank):
        possible = [bug for bug in bugs if not _is_other_race(entry, bug)]
        near = (bug for bug in possible if not any(_differ(one.failure, entry.failure) for one in bug))
        alike = (bug for bug in near if _same_bug(bug[0], entry) or _shows_again(bug, entry))
        marked = (bug for bug in possible if bug_marks.same_bug(_marks(bug), entry.failure.marks))
        if (bug := next(marked, None) or next(alike, None)) is None:
            bugs.append(bug := [])
        entry.failure = replace(entry.failure, former=(*entry.failure.former, *_accepted_with(entry, bug)))
        bug.append(entry)
    unconfirmed = [one.failure for one, confirmed in zip(found, sure, strict=True) if not confirmed]
    return [replace(first.failure, also=tuple(one.failure for one in rest)) for first, *rest in bugs], unconfirmed


def counts(check: BasicCheck, log: RunLog) -> bool:
    """Return whether a basic check is a violation. Their time limits allow for no busy machine, as cases' do."""
    undisputed = check.confirmed or (check.wrong and check.again is None)
    return undisputed or (check.wrong and is_safety(check.answer.claim) and not confirmation.cases_interfere(log))


def relative(attempt: Attempt, folder: Path) -> str:
    return str(attempt.outcome.folder.path.relative_to(folder))


def _rank(entry: _Entry) -> tuple[object, ...]:
    """Return a sort key that puts first the failure that says most: one with a run, the simplest, with a request."""
    cause = entry.cause
    vague = cause.origin == CONTENTION, cause.late is None, cause.origin != NO_FAULT
    unrepeated = not any(run.confirms for run in entry.runs)
    names = cause.origin, cause.fault, cause.circumstance, cause.ending
    return worst_first(cause.claim), not entry.runs, _is_generated(entry), not entry.faultless, vague, unrepeated, names


def _is_generated(entry: _Entry) -> bool:
    return bool(entry.runs) and all(run.attempt.case.generated for run in entry.runs)


def _is_other_race(entry: _Entry, bug: Sequence[_Entry]) -> bool:
    """Return whether rarely run code is unsafe at a delayed request that has no part in the bug, itself a race."""
    races = [one for one in bug if one.cause.late and one.cause.safety]
    if not (races and entry.cause.late and entry.cause.safety and entry.cause.origin.startswith(RARE)):
        return False
    return all(one.labels.isdisjoint(entry.labels) for one in races)


def _accepted_with(entry: _Entry, bug: Sequence[_Entry]) -> Iterator[tuple[str, Trigger]]:
    """Yield the triggers of the bug that a generated case shows again. Another route to an accepted bug is no news."""
    for known in bug if _is_generated(entry) else ():
        if known.failure.trigger is not None:
            yield known.failure.claim, known.failure.trigger


def _marks(bug: Sequence[_Entry]) -> list[bug_marks.Mark]:
    return [mark for entry in bug for mark in entry.failure.marks]


def _differ(first: Failure, other: Failure) -> bool:
    """Return whether two failures need an entry each, however alike they are: each has its own line, or its own log."""
    lines = {one.source.frames[0] for one in (first, other) if one.source is not None and one.claim != BASICS}
    if bug_marks.differ(first.marks, other.marks, bug_marks.Basis.MISTAKE) and BASICS in (first.claim, other.claim):
        return True
    return len(lines) > 1 or (first.claim == node_exits.CLAIM) != (other.claim == node_exits.CLAIM)


def _same_bug(first: _Entry, other: _Entry) -> bool:
    """Return whether the evidence attributes `other` to the bug behind `first`, which is at least as serious."""
    cause = other.cause
    claim = first.cause.claim
    if not other.runs:  # a case's run shows more than a check does: it has a history, and can be reproduced
        return first.faultless and bool(first.runs) and cause.claim == claim and not other.failure.promise
    if cause.kin == first.cause.kin or (cause.fault and cause.claim == claim and set(first.runs) & set(other.runs)):
        return True
    names = [one.failure.mistake.name for one in (first, other) if one.failure.mistake is not None]
    if len(set(names)) > 1:
        return False
    # One line of waiting can both overrun a limit and miss a wake-up, which are two bugs.
    same_line = first.line is not None and first.line == other.line and cause.claim == claim
    # `_differ` has compared the lines. A library has one exit hook, however many sequences lead to it.
    placed = (first.failure.source and other.failure.source) or first.failure.hint == OWN_LOCKS_ONLY
    if placed and first.failure.hint and first.failure.hint == other.failure.hint:
        return True
    if same_line or (first.short_lease and other.short_lease):
        return True
    if names == [mistakes.SPENT_WAIT] and first.outwaited_lease and other.outwaited_lease:
        return True  # alone it proves nothing, but the proven mistake explains it fully
    if cause.claim != claim and cause.late is None:
        together = any(cause.claim in run.attempt.violated for run in first.runs)
        if together and (first.faultless or set(first.runs) & set(other.runs)):
            return True
    elif cause.claim == claim and first.shape is not None and first.shape == other.shape:
        return True
    if first.faultless and cause.claim == claim and (claim in EXCLUSION or not other.faultless):
        # What breaks without a fault breaks with one too, in the same way. Two fault-free cases seldom have the same
        # lesser problem for one reason.
        same_end = first.call == other.call if cause.late is None else first.step == other.step is not None
        if same_end and (first.kind, first.shape, first.cause.late) == (other.kind, other.shape, None):
            return True
    if cause.claim != claim and len(names) < 2 and (names or cause.late != first.cause.late):
        return False  # one request can have two bugs
    return first.call == other.call and (len(names) > 1 or not first.labels.isdisjoint(other.labels))


def _shows_again(bug: Sequence[_Entry], entry: _Entry) -> bool:
    """Return whether `entry` repeats a symptom of the bug. Contention can delay a request, but cannot make it fail."""
    if entry.cause.origin == CONTENTION and any(one.cause.late is False and not one.faultless for one in bug):
        return False
    return any(_same_symptom(one, entry) for one in bug)


def _same_symptom(first: _Entry, other: _Entry) -> bool:
    """Return whether `other` shows the symptom of `first` again: the same exception, or under a fault at no request.

    Too many holders are left out: they are the symptom of most bugs.
    """
    cause = other.cause
    if cause.claim in EXCLUSION or first.kind is None or first.cause.claim != cause.claim:
        return False
    if first.raised and other.raised:
        return first.raised == other.raised
    return cause.late is None and not other.faultless and first.kind == other.kind


def _of_check(check: BasicCheck, log: RunLog, folder: Path, root: Path) -> _Entry:
    answer = check.answer
    trigger = Trigger(f"{NO_FAULT}: {answer.tried}", fault="")
    failure = Failure(
        BASICS, None, answer.tried, answer.found, (check.name,), None, trigger, answer.claim, answer.promise
    )
    failure = replace(failure, calls=answer.calls, repeatable=check.confirmed)
    attempt = log.repeated_checks.get(answer.tried)
    violations = [] if attempt is None else attempt.violations
    finding = next((one for one in violations if one.claim == answer.claim), None)
    if attempt is not None and finding is not None:
        blame = root_causes.blame_of(attempt, finding)
        traces = Traces(attempt.outcome.folder)
        line = source_lines.find(blame, traces)
        source = line and source_lines.describe(line, blame, traces, root)
        failure = replace(failure, folder=relative(attempt, folder), source=source, mistake=mistakes.recognize(blame))
        failure = _observed(failure, blame, line)
        failure = replace(failure, marks=failure_marks.of_failure(failure, blame, [attempt]))
    return _Entry(failure, Cause(answer.claim, check.name, faultless=True), faultless=True)


def _of_cause(cause: Cause, runs: Sequence[Run], log: RunLog, folder: Path, root: Path) -> _Entry:
    repeating = {run.name for run in runs if run.confirms is None}
    # The faults of the cases that only repeat a trace's failure must not become part of its ID.
    runs = [run for run in runs if not run.inherits(cause)] or runs
    # Nor must generated cases, which depend on the seed. If there are no others, the shortest is the best example.
    runs = [run for run in runs if not run.attempt.case.generated] or sorted(runs, key=lambda run: len(run.name))
    # A confirming run has the lines of the lock's code, but one under another fault is no example of this cause.
    example = confirmation.confirming_run(log, cause)
    if example is None or (cause not in example.causes and example.confirms != cause):
        example = runs[0]
    attempt = example.attempt
    finding = example.causes.get(cause) or next(one for one in attempt.violations if one.claim == cause.claim)
    blame = root_causes.blame_of(attempt, finding)
    # Which runs are repeated is chance, so only a cause that no first run shows is named after a later one.
    first_runs = [run for run in runs if run.confirms is None] or runs
    suspects = (root_causes.suspect(run.attempt, run.causes[cause]) for run in first_runs if not cause.fault)
    labels = {one.label for one in suspects if one is not None}
    requests = _in_order(labels, log) if cause.late is not None else ""
    without_fault = any(root_causes.is_faultless(run.attempt) for run in runs)
    faultless = cause.faultless or (cause.late is not None and without_fault)
    # Another run may show the mistake more plainly, unless this one shows a different one.
    plainer = () if observations.observe(blame).hint else runs
    others = (mistakes.recognize(root_causes.blame_of(run.attempt, run.causes[cause])) for run in plainer)
    elsewhere = (replace(one, seen=f"in another run, {one.seen}") for one in others if one is not None)
    title = attempt.case.title
    if root_causes.missed_fault(attempt):
        title += " (this fault did not take effect)"
    if cause.origin == NO_FAULT != attempt.case.row and root_causes.precedes_faults(attempt, finding):
        title += " (before this fault)"
    elif cause.origin == NO_FAULT and not root_causes.is_faultless(attempt) and blame.short_lease:
        title += " (the lease ended early, which no delay can cause)"
    traces = Traces(attempt.outcome.folder)
    line = source_lines.find(blame, traces)
    failure = Failure(
        cause.claim,
        f"{requests} in {cause.origin}" if requests else root_causes.dropped_request(attempt),
        f"{title} ({cause.origin})" if cause.fault and cause.origin not in title else title,
        headline(finding),
        tuple(sorted(repeating.union(run.name for run in first_runs))),
        relative(attempt, folder),
        _trigger(cause, requests, faultless=faultless),
        source=line and source_lines.describe(line, blame, traces, root),
        mistake=mistakes.recognize(blame) or next(elsewhere, None),
        stale_token=blame.stale_token,
    )
    failure = _observed(failure, blame, line)
    marks = failure_marks.of_cause(cause, failure, blame, [example, *runs], telling=bool(line and line.telling))
    failure = replace(failure, marks=marks, repeatable=failure_marks.is_repeatable(cause, example, runs))
    if blame.request is not None:
        labels.add(blame.request.label)
        if (command := traces.label(blame.request)) != blame.request.label:
            failure = _named(failure, command)
    call = None if blame.call is None else blame.call.f
    step = blame.cited[-1].value.get(STEP) if blame.cited else None
    kind = finding.data.get("kind", "")
    entry = _Entry(failure, cause, faultless, runs, call, frozenset(labels), blame.shape, kind, step, _raised(blame))
    entry.line = line.entry.frames[0] if line is not None and line.telling else None
    entry.short_lease = blame.short_lease is not None
    entry.outwaited_lease = blame.outwaited_lease
    return entry


def _observed(failure: Failure, blame: Blame, line: source_lines.Line | None) -> Failure:
    """Return the failure with what its run shows. A trace shows more than the requests do."""
    if failure.mistake is not None:
        return replace(failure, at_request=failure.mistake.name not in mistakes.OF_DESIGN)
    observed = (line and line.observed) or observations.observe(blame)
    blamed = culprit.find(blame)
    at_request = blamed is not None and blamed.call is blame.call
    return replace(failure, seen=observed.seen, hint=observed.hint, shown_as=observed.shown_as, at_request=at_request)


def _in_order(labels: set[str], log: RunLog) -> str:
    """Return the labels of requests, joined in the order in which the lock sends them."""
    traces = ([request.label for request in requests] for requests in log.protocol.values())
    sent = next((trace for trace in traces if labels.issubset(trace)), [])
    return " and ".join(label for label in dict.fromkeys([*sent, *sorted(labels)]) if label in labels)


def _raised(blame: Blame) -> str | None:
    errors = (one.error for one in reversed(blame.cited) if one.reason is Reason.RAISED)
    return next((message_kind(error) for error in errors if error), None)


def _named(failure: Failure, command: str) -> Failure:
    """Return the failure with `command` in place of the label of an encrypted request."""
    rename = partial(re.sub, rf"\b{UNLABELLED}\b( #\d+)?", command)
    return replace(failure, request=failure.request and rename(failure.request), title=rename(failure.title))


def _trigger(cause: Cause, requests: str, *, faultless: bool) -> Trigger:
    """Return what identifies a failure from run to run. That excludes which of its cases confirmed it."""
    if cause.late is not None:
        # A lost request, a lost reply and an error reply are one situation, so its name must fit them all.
        fault = "request delayed" if cause.late else "request failed"
        return Trigger(NO_FAULT if faultless else fault, cause.origin, requests, fault="")
    if not faultless:
        return Trigger(cause.origin, request=cause.won_by, fault=cause.fault)
    return Trigger(NO_FAULT if cause.origin == NO_FAULT else f"{NO_FAULT}: {cause.origin}", "", cause.won_by, "")


def _narrowed(failure: Failure, cause: Cause) -> Failure:
    """Return the failure with a cluster cause's details in its trigger. Earlier releases had the trigger without."""
    details = [detail for detail in (cause.circumstance, cause.ending) if detail]
    if not details or (broad := failure.trigger) is None:
        return failure
    narrow = replace(broad, situation=", ".join([broad.situation, *details]))
    if cause.ending == root_causes.CLIENT_EXIT:  # they reported only the exits of nodes
        return replace(failure, trigger=narrow, former=())
    return replace(failure, trigger=narrow, former=((cause.claim, broad), *failure.former))


def _former(entry: _Entry, found: Sequence[_Entry]) -> tuple[tuple[str, Trigger], ...]:
    """Return the claims and triggers under which an earlier release reported a failure, its own first."""
    roots = [entry, *(one for one in found if one is not entry and _absorbed(entry, one))]
    triggers = [(one.cause.claim, one.failure.trigger) for one in roots]
    if not entry.runs and entry.cause.claim == acquire_timeouts.CLAIM:  # a waiter that hung counted as this claim
        triggers.append((availability.CLAIM, entry.failure.trigger))
    # No release named the request of a race in free contention, which has no call.
    named = [(claim, one if one.call else replace(one, request="")) for claim, one in triggers if one is not None]
    former = [*named[: bool(entry.cause.won_by)], *((claim, replace(one, fault=None)) for claim, one in named)]
    early = any(root_causes.precedes_faults(run.attempt, run.causes[entry.cause]) for run in entry.runs)
    if early and entry.cause.faultless and entry.cause.origin != NO_FAULT and not entry.cause.fault:
        former.insert(0, (entry.cause.claim, Trigger(NO_FAULT, fault="")))  # whatever its case was about
    if entry.cause.late and any(one.file for run in entry.runs for one in run.attempt.evidence.wire):
        former.append((entry.cause.claim, Trigger(CONTENTION, fault="")))  # only contention found a file lock's races
    return tuple(dict.fromkeys(former))


def _wider(entry: _Entry, log: RunLog) -> Iterator[tuple[str, Trigger]]:
    """Yield the triggers that a longer test can give the same bug, if it fails at up to two more requests there."""
    if (trigger := entry.failure.trigger) is None or not trigger.call:
        return
    own = set(trigger.request.split(" and "))
    aims = (run.attempt.case.request for run in log.runs)
    tried = {one.label for one in aims if one is not None and (one.call, one.late) == (trigger.call, entry.cause.late)}
    traces = ({request.label for request in requests} for requests in log.protocol.values())
    untried = sorted({label for trace in traces if own <= trace for label in trace} - own - tried)
    for more in (*combinations(untried, 1), *combinations(untried, 2)):
        yield entry.cause.claim, replace(trigger, request=_in_order(own.union(more), log))


def _absorbed(entry: _Entry, root: _Entry) -> bool:
    """Return whether an earlier release filed `entry` under the ID of `root`. Users' accepted files fix this rule."""
    if any(root.cause in run.causes for run in entry.runs):  # a run had one cause
        return worst_first(root.cause.claim) <= worst_first(entry.cause.claim)
    if entry.cause.claim != root.cause.claim or not root.runs:
        return False
    if not entry.runs:
        return root.faultless
    if root.faultless:
        return entry.cause.late is None and root.cause.origin == NO_FAULT
    return entry.cause.origin == CONTENTION and root.cause.late is not None
