"""Describes each cause that a `fencepost test` found as a `Failure`, from the run that shows it best."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from checker import Finding
from checker.error_reasons import Reason
from checker.run_warnings import message_kind
from cluster.wire.fallback_decoder import UNLABELLED
from fencepost.campaigns.locktest.cases import server_cases
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.judging import confirmation, failure_marks, root_causes, symptoms, triggers
from fencepost.campaigns.locktest.judging.attempt import Attempt, headline
from fencepost.campaigns.locktest.judging.run_log import BasicCheck, Run, RunLog
from fencepost.results.bugs.failure import Trigger
from fencepost.results.bugs.needs import Needs
from fencepost.results.bugs.same_bug import Clues
from fencepost.results.diagnosis import facts, mistakes, observations
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.client_traces import Traces
from fencepost.results.diagnosis.conclusions import conclude
from fencepost.results.diagnosis.first_violations import in_order
from fencepost.results.lock_test import BASICS, Failure
from nemesis.kinds import RANDOM
from workloads.script_thread_mapping import STEP


@dataclass(frozen=True, slots=True)
class Found:
    """A failure, with what is needed to group it. A basic check has no `runs`."""

    failure: Failure
    cause: Cause
    confirmed: bool
    #: Its trigger without `triggers.details`.
    plain_trigger: Trigger
    clues: Clues
    runs: Sequence[Run] = ()

    @property
    def is_generated(self) -> bool:
        """Whether only generated cases show it."""
        return bool(self.runs) and all(run.attempt.case.generated for run in self.runs)


def of_check(check: BasicCheck, log: RunLog, folder: Path, root: Path) -> Found:
    """Return the failure of a basic check. `folder` is the test's directory, and `root` the adapter's."""
    answer = check.answer
    trigger = Trigger(f"{NO_FAULT}: {answer.tried}", fault="")
    failure = Failure(
        BASICS, None, answer.tried, answer.found, (check.name,), None, trigger, answer.claim, answer.promise
    )
    failure = replace(failure, calls=answer.calls, repeatable=check.confirmed)
    attempt = log.repeated_checks.get(answer.tried)
    if attempt is not None and (finding := _violation_of(attempt, answer.claim)) is not None:
        blame = root_causes.blame_of(attempt, finding)
        failure, _ = _diagnosed(replace(failure, folder=attempt.relative_to(folder)), attempt, blame, root)
        failure = replace(failure, marks=failure_marks.of_failure(failure, blame, [attempt]))
    cause = Cause(answer.claim, check.name, faultless=True)
    return Found(failure, cause, check.confirmed, trigger, _clues(failure, cause, faultless=True))


def of_cause(cause: Cause, showing: Sequence[Run], log: RunLog, folder: Path, root: Path) -> Found:
    """Return the failure of a cause that the runs `showing` have. The directories are as for `of_check`."""
    runs = _defining_runs(cause, showing)
    # Which runs are repeated is chance, so only a cause that no first run shows is named after a later one.
    first_runs = [run for run in runs if run.confirms is None] or runs
    cases = {run.name for run in showing if run.confirms is None} | {run.name for run in first_runs}
    labels = _suspected_requests(cause, first_runs)
    requests = "" if cause.late is None else triggers.in_order(labels, log)
    faultless = _needs_no_fault(cause, runs)
    trigger = triggers.plain(cause, requests, faultless=faultless)

    example = _example(cause, runs, log)
    attempt = example.attempt
    finding = _finding_of(cause, example)
    blame = root_causes.blame_of(attempt, finding)
    request = f"{requests} in {cause.origin}" if requests else root_causes.dropped_request(attempt)
    is_innocent = blame.suspected_release is not None and blame.foreign_release is None
    failure = Failure(
        cause.claim,
        None if is_innocent else request,
        _title(cause, attempt, blame),
        headline(finding),
        tuple(sorted(cases)),
        attempt.relative_to(folder),
        triggers.with_details(trigger, *triggers.details(cause)),
        mistake=mistakes.recognize(blame) or _mistake_elsewhere(cause, runs, blame),
        stale_token=blame.stale_token,
        cited=tuple(call.index for call in finding.operations),
        repeatable=failure_marks.is_repeatable(cause, example, runs),
        needs=Needs(cause.move),
    )
    used_cluster = bool(example.earlier) or cause.fault == RANDOM
    failure, telling_line = _diagnosed(failure, attempt, blame, root, used_cluster=used_cluster)
    marks = failure_marks.of_cause(cause, failure, blame, [example, *runs], telling=telling_line is not None)
    if cause.fault and cause.safety and not mistakes.blames_client(failure.mistake):
        marks += failure_marks.of_diagnosis(attempt, finding, failure.diagnosis)
    failure = replace(failure, marks=marks)
    if example.earlier:  # no fresh cluster has shown it
        failure = replace(failure, rows=(("After", f"{', '.join(example.earlier)}, on the same cluster"),))
    if blame.request is not None:
        labels.add(blame.request.label)
        failure = _with_command(failure, blame.request.label, Traces(attempt.outcome.folder).label(blame.request))

    clues = _with_run_clues(_clues(failure, cause, faultless=faultless), runs, blame)
    clues = dataclasses.replace(clues, requests=frozenset(labels), telling_line=telling_line)
    return Found(failure, cause, confirmation.is_confirmed(log, cause), trigger, clues, runs)


def _violation_of(attempt: Attempt, claim: str) -> Finding | None:
    return next((finding for finding in in_order(attempt.violations) if finding.claim == claim), None)


def _defining_runs(cause: Cause, showing: Sequence[Run]) -> Sequence[Run]:
    """Return the runs whose faults and requests may become part of the cause's ID."""
    own = [run for run in showing if not run.inherits(cause)] or showing  # the others only repeat a trace's failure
    scripted = [run for run in own if not run.attempt.case.generated]  # generated cases depend on the seed
    # Among generated cases, the shortest is the best example.
    return scripted or sorted(own, key=lambda run: len(run.name))


def _suspected_requests(cause: Cause, runs: Sequence[Run]) -> set[str]:
    if cause.fault:  # a cluster's faults aim at no request
        return set()
    suspects = (root_causes.suspect(run.attempt, run.causes[cause]) for run in runs)
    return {suspect.label for suspect in suspects if suspect is not None}


def _needs_no_fault(cause: Cause, runs: Sequence[Run]) -> bool:
    if cause.late is None:
        return cause.faultless
    return cause.faultless or any(root_causes.is_faultless(run.attempt) for run in runs)


def _example(cause: Cause, runs: Sequence[Run], log: RunLog) -> Run:
    """Return the run that explains a cause. A confirming run is best, since it has the lines of the lock's code.

    But the first violation of one history says more than a later violation of another.
    """
    confirming = confirmation.confirming_run(log, cause)
    usable = confirming is not None and (cause in confirming.causes or confirming.confirms == cause)
    candidates = [confirming, *runs] if confirming is not None and usable else runs
    return min(candidates, key=lambda run: _is_sequel(cause, run, runs))


def _finding_of(cause: Cause, run: Run) -> Finding:
    finding = run.causes.get(cause) or _violation_of(run.attempt, cause.claim)
    assert finding is not None
    return finding


def _is_sequel(cause: Cause, run: Run, runs: Sequence[Run]) -> bool:
    """Return whether a run shows only what followed the first violation in another run of the same script.

    CPU starvation can excuse the first overlap, and leave a later one that has another cause.
    """
    if run.attempt.case.event == CONTENTION:  # its steps have no order
        return False
    own = root_causes.symptom_of(run.attempt, _finding_of(cause, run))
    for other in (other for other in runs if other.name == run.name and cause in other.causes):
        shown = (root_causes.symptom_of(other.attempt, finding) for finding in other.attempt.violations)
        if own.step and own != root_causes.symptom_of(other.attempt, other.causes[cause]) and own in shown:
            return True
    return False


def _title(cause: Cause, attempt: Attempt, blame: Blame) -> str:
    """Return the title of the example's case, with a remark if its fault is not what caused the violation."""
    title = attempt.case.title
    if root_causes.missed_fault(attempt):
        title += " (this fault did not take effect)"
    # A finding does not cite its late renewal, which may have followed the fault.
    faults = attempt.evidence.timeline.faults
    is_later = blame.late_renewal is not None and any(fault.start < blame.late_renewal.end for fault in faults)
    if root_causes.is_stray_hang(blame.finding) and faults:
        title += " (no fault was active during the call)"
    elif cause.origin == NO_FAULT and not is_later:
        if attempt.case.row != NO_FAULT and root_causes.precedes_faults(attempt, blame.finding):
            title += " (before this fault)"
        elif not root_causes.is_faultless(attempt) and blame.short_lease:
            title += " (the lease ended early, which no delay can cause)"
    if cause.circumstance == root_causes.BEFORE_THE_FAULT and cause.origin != NO_FAULT:
        title += " (before this fault)"
    if cause.fault and cause.origin not in title:
        title += f" ({cause.origin})"
    return title


def _mistake_elsewhere(cause: Cause, runs: Sequence[Run], blame: Blame) -> mistakes.Mistake | None:
    """Return the mistake that another run shows more plainly, unless the example points to something else."""
    if observations.observe(blame).hint:
        return None
    for run in (run for run in runs if not _is_sequel(cause, run, runs)):
        if (mistake := mistakes.recognize(root_causes.blame_of(run.attempt, run.causes[cause]))) is not None:
            return replace(mistake, seen=f"in another run, {mistake.seen}", sentence="")
    return None


def _diagnosed(
    failure: Failure, attempt: Attempt, blame: Blame, root: Path, *, used_cluster: bool = False
) -> tuple[Failure, Hashable]:
    """Return the failure with the conclusions from its example, and the line at fault if that is telling."""
    found = conclude(
        blame.finding,
        blame.history,
        attempt.promises,
        blame,
        script=(attempt.outcome.folder, root),
        mistake=failure.mistake,
        replies=blame.wire if attempt.case.scenario.library else None,
        used_cluster=used_cluster,
    )
    diagnosis = facts.stored_in(found.diagnosis, blame.finding, blame.history, attempt.promises)
    failure = replace(failure, mistake=found.mistake, source=found.source, diagnosis=diagnosis)
    failure = replace(failure, seen=found.seen, hint=found.hint, shown_as=found.shown_as, at_request=found.at_request)
    return failure, found.telling_line


def _with_command(failure: Failure, label: str, command: str) -> Failure:
    """Return the failure with the traced `command` in place of the `label` of an encrypted request."""
    if command == label:
        return failure
    rename = partial(re.sub, rf"\b{UNLABELLED}\b( #\d+)?", command)
    return replace(failure, request=failure.request and rename(failure.request), title=rename(failure.title))


def _clues(failure: Failure, cause: Cause, *, faultless: bool) -> Clues:
    return Clues(
        cause.claim,
        cause.kin,
        failure.marks,
        breaks_promise=bool(failure.promise),
        faultless=faultless,
        fault=(cause.fault, cause.circumstance) if cause.fault else None,
        ending=(cause.ending, cause.panic) if cause.ending else None,
        load_alone=cause.circumstance == root_causes.BEFORE_ANY_FAULT,
        precedes_fault=cause.circumstance == root_causes.BEFORE_THE_FAULT,
        in_contention=cause.origin == CONTENTION,
        late=cause.late,
        line=None if failure.source is None else failure.source.frames[0],
        mistake=None if failure.mistake is None else failure.mistake.name,
        hint=failure.hint,
    )


def _with_run_clues(clues: Clues, runs: Sequence[Run], blame: Blame) -> Clues:
    errors = (call.error for call in reversed(blame.cited) if call.reason is Reason.RAISED)
    slow = blame.finding.data.get("slow")  # one declaration covers it, whichever rule and error showed it
    return dataclasses.replace(
        clues,
        runs=frozenset(runs),
        on_server=all(run.attempt.case.row in server_cases.ROWS for run in runs),
        violated=frozenset(claim for run in runs for claim in run.attempt.violated),
        call=None if blame.call is None else blame.call.f,
        kind=slow or blame.finding.data.get("kind", ""),
        shape=blame.shape,
        step=blame.cited[-1].value.get(STEP) if blame.cited else None,
        raised=None if slow else next((message_kind(error) for error in errors if error), None),
        hangs=symptoms.is_hang(blame.finding),
    )
