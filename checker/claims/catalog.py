"""Every claim, described once. A new claim is a module in this package and a record here; other tables are derived."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from checker import claims
from checker.chance_counts import LOST_LOCK, ONE_HOLDER, TOKENS
from checker.claims.claim import AuditColumn, Case, ClaimRecord, Family, PublishedColumn, Severity, Subject
from checker.faults.known_limits import Symptom
from checker.faults.threats import SLEEPING_WAITER
from checker.history import Event
from checker.operations import LOST, SHARED
from checker.options import Options
from checker.promises import Promises
from checker.verdict import COVERAGE, ClaimResult

if TYPE_CHECKING:  # `claims` imports each on first use
    from checker.claims import (  # noqa: F401
        acquire_timeouts,
        asserted,
        availability,
        believed_overlaps,
        client_exits,
        coverage,
        coverage_floor,
        fairness,
        fencing,
        ghost_locks,
        guarded_resource,
        leases,
        linearizable,
        log_messages,
        lost_lock,
        lost_updates,
        mutual_exclusion,
        node_exits,
        progress,
        reacquire_after_heal,
        read_write,
        recovery,
        release_answers,
        renewing_checks,
        replica_agreement,
        semaphore_permits,
        sole_holder,
        unexpected_exceptions,
    )

#: The rank of claims that are explained last, in the order in which the results list them.
UNRANKED = 100

#: Why a claim has no proof, if the only reason is that the verifier does not know it.
NOT_COVERED = "certificates do not cover this check"

_LEASE = (
    "A lock is granted for a limited time: its lease. Until the lease expires or the holder releases the lock, no "
    "other client may get it."
)

_TWO_TRUSTED = (
    "Here another client got it. Two programs that rely on this lock could have changed the same data at once."
)

#: The meaning of an overlap for a lock that never expires.
MEANING_WITHOUT_LEASE = ("Until the holder releases the lock, no other client may get it.", _TWO_TRUSTED)


def _holder_asked(events: Sequence[Event], _options: Options, selected: Collection[str]) -> bool:
    """Return whether a holder asked if it had lost its lock, unless the caller has narrowed the default checks."""
    return set(FOR_HISTORIES) <= set(selected) and any(event.f == LOST for event in events)


def _has_readers(events: Sequence[Event], _options: Options, selected: Collection[str]) -> bool:
    """Return whether the default checks meet a read-write lock, whose writers none of them would judge."""
    return set(FOR_HISTORIES) <= set(selected) and any((event.value or {}).get(SHARED) is True for event in events)


def _process_exited(events: Sequence[Event], _options: Options, _selected: Collection[str]) -> bool:
    return bool(claims.node_exits.exits(events) or claims.client_exits.exits(events))


def _logs_were_read(events: Sequence[Event], _options: Options, _selected: Collection[str]) -> bool:
    return claims.log_messages.is_implied(events)


def _replicas_were_read(events: Sequence[Event], options: Options, _selected: Collection[str]) -> bool:
    return claims.replica_digests.is_implied(events, options)


def _mutual_exclusion(case: Case) -> ClaimResult:
    from checker.lock import overlaps

    checks = claims.renewing_checks.RenewingChecks(case.settled.history, case.timeline, case.promises)
    claim, history, ordered = claims.mutual_exclusion, checks.history, case.promises.tokens != "none"
    timeline = case.exemptions.overlap_timeline
    decide = partial(claim.check, history, case.narrator, timeline, ordered=ordered, prefilter=case.prefilter)
    found = partial(overlaps.find_overlaps, ordered=ordered, prefilter=True)
    result = checks.explained(claim.with_exemptions(history, case.exemptions, decide, found))
    findings = tuple(claim.with_witness(finding, history, case.exemptions) for finding in result.findings)
    return replace(result, findings=findings)


def _recovery(case: Case) -> ClaimResult:
    options = case.options
    result = claims.recovery.check(
        case.timeline,
        seconds_max=options.recovery_s_max,
        leader_changes_max=options.leader_changes_max,
        accounted_for=claims.recovery.accounted_for(case.history, case.timeline) if options.across_keys else None,
    )
    # One defect should violate one claim: `available` applies the same rules, and `ghosts` reports stuck keys.
    if claims.availability.CLAIM not in case.wanted:
        only_granted = "ghosts" in case.wanted
        keys = list(
            claims.reacquire_after_heal.unserved_keys(case.history, case.timeline.final, only_granted=only_granted)
        )
        add = partial(claims.reacquire_after_heal.add, result, claims.recovery.CLAIM, case.history, case.narrator)
        result = case.time.judge(partial(add, options=options, keys=keys))
    return result


def _available(case: Case) -> ClaimResult:
    return case.time.judge(partial(claims.availability.check, case.history, case.narrator, options=case.options))


def _progress(case: Case) -> ClaimResult:
    return case.time.judge(
        partial(claims.progress.check, case.history, case.narrator, seconds_max=case.options.progress_s_max)
    )


def _unfenced(promises: Promises) -> str | None:
    if promises.tokens != "none":
        return None
    return "the lock promises no tokens, which a resource needs to reject a stale holder"


# fmt: off
_RECORDS = (
    ClaimRecord(
        name="linearizable",
        check=lambda case: claims.linearizable.check(
            case.settled.history,
            case.narrator,
            tokens_span_keys=case.options.tokens_span_keys,
            tokens_dense=case.options.tokens_dense,
        ),
        severity=Severity.SAFETY, family=Family.STATE, subject=Subject.LOCK, rank=14,
        for_histories=True, for_libraries=False, implied=None, at_once=True,
        one_holder=True, by_tokens=True, by_clocks=False, unless=None,
        symptoms={None: Symptom.FORGOTTEN_CALL}, unprovable=None,
        chances=None, audited=AuditColumn.ANSWERS, published=None,
        title="linearizability", bug="impossible answers",
        description="Each key behaved like one lock that changed atomically, in one order for all clients.",
        harm="the answers fit no single order of events",
        meaning=(
            "To its clients, a lock service must look like a single lock that changes atomically, in one order.",
            "Here no such order exists: at least one client was told something that was not true.",
        ),
        counts=("{judged call}", "{keys key}", "{unknown key} undecided"),
    ),
    ClaimRecord(
        name="mutual-exclusion",
        check=_mutual_exclusion,
        severity=Severity.SAFETY, family=Family.EXCLUSION, subject=Subject.LOCK, rank=1,
        for_histories=True, for_libraries=True, implied=None, at_once=True,
        one_holder=True, by_tokens=False, by_clocks=True, unless=None,
        symptoms={None: Symptom.LOST_GRANT}, unprovable=None,
        chances=ONE_HOLDER, audited=AuditColumn.ONE_HOLDER, published=PublishedColumn.ONE_HOLDER,
        title="mutual exclusion", bug="two holders",
        description="No grant took effect while another client still held the lock.",
        harm="two clients held the lock",
        meaning=(_LEASE, _TWO_TRUSTED),
        counts=("{judged grant}",),
    ),
    ClaimRecord(
        name="permits",
        check=lambda case: claims.semaphore_permits.check(case.settled.history, case.narrator, case.exemptions),
        severity=Severity.SAFETY, family=Family.EXCLUSION, subject=Subject.LOCK, rank=2,
        for_histories=False, for_libraries=True, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=True,
        unless=lambda promises: "the lock is not a semaphore" if promises.permits == 1 else None,
        symptoms={None: Symptom.LOST_GRANT}, unprovable=NOT_COVERED,
        chances=ONE_HOLDER, audited=AuditColumn.ONE_HOLDER, published=PublishedColumn.ONE_HOLDER,
        title="semaphore limit", bug="too many holders",
        description="A semaphore never had more holders than permits.",
        harm="the semaphore had more holders than permits",
        meaning=(
            "A semaphore admits a fixed number of clients. Others wait until one of them leaves.",
            "Here one more was admitted, so the shared resource had more users than it allows.",
        ),
        counts=("{judged grant}",),
    ),
    ClaimRecord(
        name="read-write",
        check=lambda case: claims.read_write.check(case.settled.history, case.narrator, case.exemptions),
        severity=Severity.SAFETY, family=Family.EXCLUSION, subject=Subject.LOCK, rank=3,
        for_histories=False, for_libraries=True, implied=_has_readers, at_once=True,
        one_holder=False, by_tokens=False, by_clocks=True,
        unless=lambda promises: None if promises.shared else "the lock is not a read-write lock",
        symptoms={None: Symptom.LOST_GRANT}, unprovable=NOT_COVERED,
        chances=ONE_HOLDER, audited=AuditColumn.ONE_HOLDER, published=PublishedColumn.ONE_HOLDER,
        title="writer exclusion", bug="writer not alone",
        description="No other client held a lock while a writer held it.",
        harm="a writer shared the lock",
        meaning=(
            "Readers may share the lock, but a writer must hold it alone.",
            "Here a writer held it together with another client: data may have been read half-changed, or overwritten.",
        ),
        counts=("{judged grant}",),
    ),
    ClaimRecord(
        name="fencing",
        check=lambda case: claims.fencing.check(
            case.history, case.narrator, tokens_span_keys=case.options.tokens_span_keys, prefilter=case.prefilter
        ),
        severity=Severity.SAFETY, family=Family.STATE, subject=Subject.LOCK, rank=11,
        for_histories=True, for_libraries=True, implied=None, at_once=True,
        one_holder=True, by_tokens=True, by_clocks=False, unless=None,
        symptoms={"duplicate": Symptom.STALE_TOKEN, "order": Symptom.STALE_TOKEN}, unprovable=None,
        chances=TOKENS, audited=AuditColumn.TOKENS, published=PublishedColumn.TOKENS,
        title="monotonic tokens", bug="stale token",
        description="Tokens are unique, and a later grant has the larger token.",
        harm="a grant had a stale or duplicate fencing token",
        meaning=(
            "Each grant has a token, a number that only increases, so that a resource can reject earlier holders.",
            "Here the tokens do not order the holders: an old holder's write can be taken for the new holder's.",
        ),
        counts=("the tokens of {judged grant}",),
    ),
    ClaimRecord(
        name="resource",
        check=lambda case: claims.guarded_resource.check(case.history, case.narrator),
        severity=Severity.SAFETY, family=Family.DATA, subject=Subject.LOCK, rank=5,
        for_histories=True, for_libraries=True, implied=None, at_once=False,
        one_holder=True, by_tokens=False, by_clocks=False,
        unless=_unfenced,
        symptoms={}, unprovable=None,
        chances=None, audited=AuditColumn.OTHER, published=PublishedColumn.TOKENS,
        title="no stale writes", bug="stale write",
        description="The guarded resource accepted no write with a token lower than one it had accepted before.",
        harm="the resource accepted a stale write",
        meaning=(
            "A fenced resource rejects writes with a smaller token than it has seen, so an old holder can do no harm.",
            "Here it accepted such a write: the old holder may have overwritten the new holder's data.",
        ),
        counts=(
            "{guarded_writes guarded write}",
            "{stale_writes_refused stale write} refused",
            "{lost_updates update} lost in {unguarded_writes write} without a guard",
        ),
    ),
    ClaimRecord(
        name="leases",
        check=lambda case: claims.leases.check(
            case.settled.history,
            case.narrator,
            case.timeline,
            clock_error=case.options.clock_error,
            late_s_max=case.options.late_s_max,
        ),
        severity=Severity.SAFETY, family=Family.STATE, subject=Subject.LOCK, rank=8,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=True, by_tokens=True, by_clocks=True, unless=None,
        symptoms={None: Symptom.FORGOTTEN_CALL}, unprovable=None,
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="lease expiry", bug="wrong lease",
        description="No lock was lost before its lease could have expired, and none stayed held long after its lease.",
        harm="a lease was not honoured",
        meaning=(_LEASE, "Here the lease was not honoured."),
        counts=("{judged lease}", "the latest ended {latest_s} s late"),
    ),
    ClaimRecord(
        name="ghosts",
        check=lambda case: claims.ghost_locks.check(case.history, case.narrator, case.time),
        severity=Severity.AVAILABILITY, family=Family.LIVENESS, subject=Subject.LOCK, rank=12,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={"not-had": Symptom.LINGERING_GRANT}, unprovable=None,
        chances=None, audited=AuditColumn.SERVES, published=None,
        title="no stuck locks", bug="stuck lock",
        description="After the faults were healed, no key stayed locked without a holder.",
        harm="a lock stayed held without a holder",
        meaning=("Clients that want this lock must wait until an operator clears it or its lease expires.",),
        counts=("{judged key} after healing",),
    ),
    ClaimRecord(
        name="agreement",
        check=lambda case: claims.replica_agreement.check(
            case.history,
            case.narrator,
            case.timeline,
            case.options.evidence,
            clock_error=case.options.clock_error,
            late_s_max=case.options.late_s_max,
        ),
        severity=Severity.SAFETY, family=Family.STATE, subject=Subject.LOCK, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=_replicas_were_read, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable="the check depends on the nodes' logs, which are not part of the history",
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="replica agreement", bug="nodes disagree",
        description="All nodes applied the same commands with the same results, and nothing acknowledged is missing.",
        harm="the nodes disagree",
        meaning=(),
        counts=("{entries log record} on {nodes node}", "{comparisons comparison} of replicas"),
    ),
    ClaimRecord(
        name="recovery",
        check=_recovery,
        severity=Severity.AVAILABILITY, family=Family.LIVENESS, subject=Subject.LOCK, rank=13,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={"stuck": Symptom.LINGERING_GRANT},
        unprovable="the check depends on a recovery time that the runner measured",
        chances=None, audited=AuditColumn.SERVES, published=PublishedColumn.FREE_LOCK,
        title="recovery", bug="no recovery",
        description="After healing, the cluster served requests again within the time limit.",
        harm="the service did not recover",
        meaning=(),
        counts=("served again within {seconds} s of healing, of {seconds_max} s allowed", "{leader_changes election}"),
    ),
    ClaimRecord(
        name="crashes",
        check=lambda case: claims.client_exits.add(
            claims.node_exits.check(case.history.events, case.timeline, case.options.recovery_s_max),
            case.history,
            case.exemptions,
        ),
        severity=Severity.AVAILABILITY, family=Family.LIVENESS, subject=Subject.NODE, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=_process_exited, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable="the check depends on the state of processes, which the runner observed",
        chances=None, audited=AuditColumn.SERVES, published=None,
        title="no crashes", bug="crashed process",
        description="No node or client exited by itself, and every node started again after a fault.",
        harm="a process exited by itself",
        meaning=(
            "A cluster that has lost a node tolerates one failure less, until an operator repairs it.",
            "A client that exits takes the program that uses the lock with it.",
        ),
        counts=("{judged exit}", "{expected} of them expected"),
    ),
    ClaimRecord(
        name="progress",
        check=_progress,
        severity=Severity.AVAILABILITY, family=Family.LIVENESS, subject=Subject.LOCK, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable=NOT_COVERED,
        chances=None, audited=AuditColumn.SERVES, published=None,
        title="progress", bug="stalled service",
        description=(
            "While a majority of the nodes was alive and connected, the service never stalled beyond its limit."
        ),
        harm="a connected majority served no client",
        meaning=(
            "A majority of the nodes was alive but served no request, which blocked every program that needs the lock.",
        ),
        counts=("{judged call} in {judged_s} s with a connected majority",),
    ),
    ClaimRecord(
        name="order",
        check=lambda case: claims.fairness.check(
            case.history,
            case.narrator,
            case.timeline,
            margin_s=case.options.overtaking_s_min,
            tolerated=case.exemptions.tolerated,
            recovery_ns=case.exemptions.recovery_ns,
        ),
        severity=Severity.AVAILABILITY, family=Family.FAIRNESS, subject=Subject.LOCK, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=True, by_tokens=True, by_clocks=False,
        unless=lambda promises: None if promises.fair else "the lock does not promise to serve waiters in order",
        symptoms={None: Symptom.FORGOTTEN_CALL}, unprovable=NOT_COVERED,
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="fairness", bug="waiter overtaken",
        description="No waiter was overtaken by a client that clearly started waiting later.",
        harm="a waiter was overtaken",
        meaning=("Waiters should get the lock in turn. Here later clients were served first, so a waiter can starve.",),
        counts=("{judged waiter}",),
    ),
    ClaimRecord(
        name="beliefs",
        check=lambda case: claims.believed_overlaps.check(case.history, case.narrator),
        severity=Severity.SAFETY, family=Family.INFORMATION, subject=Subject.LOCK, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=True, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable="the check only counts overlaps, and is never violated",
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="believed overlaps", bug="beliefs failed",
        description="How often two clients believed at once that they held the lock, through no fault of the service.",
        harm="two clients believed that they held the lock",
        meaning=(),
        counts=("{judged grant}", "{overlaps overlap} of beliefs, for {seconds} s in all"),
    ),
    ClaimRecord(
        name="available",
        check=_available,
        severity=Severity.AVAILABILITY, family=Family.LIVENESS, subject=Subject.LOCK, rank=6,
        for_histories=False, for_libraries=True, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms=dict.fromkeys(("free-key", SLEEPING_WAITER, "stuck"), Symptom.LINGERING_GRANT),
        unprovable=NOT_COVERED,
        chances=None, audited=AuditColumn.SERVES, published=PublishedColumn.FREE_LOCK,
        title="availability", bug="stuck lock",
        description="No acquire was refused, or timed out, while the lock was certainly free.",
        harm="a free lock could not be acquired",
        meaning=("A free lock must be available. Here it should have been free, yet an acquire failed.",),
        counts=("{judged acquire}", "{in_vain} of them failed or waited"),
    ),
    ClaimRecord(
        name="told",
        check=lambda case: case.exemptions.judge(
            partial(claims.lost_lock.check, case.history, case.narrator, case.time)
        ),
        severity=Severity.SAFETY, family=Family.ANSWERS, subject=Subject.CALL, rank=7,
        for_histories=False, for_libraries=True, implied=_holder_asked, at_once=False,
        one_holder=True, by_tokens=False, by_clocks=False, unless=None,
        symptoms={None: Symptom.WRONG_ANSWER}, unprovable=NOT_COVERED,
        chances=LOST_LOCK, audited=AuditColumn.ANSWERS, published=PublishedColumn.LOSS,
        title="loss detection", bug="unnoticed loss",
        description="No holder that had lost its lock was told that it still held it.",
        harm="a client was told that it held a lock that it had lost",
        meaning=("A client that has lost its lock keeps working until it finds out. Here it was never told.",),
        counts=("{judged answer} to holders",),
    ),
    ClaimRecord(
        name="answers",
        check=lambda case: case.exemptions.judge(
            partial(claims.release_answers.check, case.history, case.narrator, case.exemptions)
        ),
        severity=Severity.SAFETY, family=Family.ANSWERS, subject=Subject.CALL, rank=9,
        for_histories=False, for_libraries=True, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={None: Symptom.WRONG_ANSWER}, unprovable=NOT_COVERED,
        chances=None, audited=AuditColumn.ANSWERS, published=PublishedColumn.RELEASE,
        title="return values", bug="wrong answer",
        description="The results of releases and status queries were correct.",
        harm="a client got a wrong answer about its lock",
        meaning=(),
        counts=("{judged answer}",),
    ),
    ClaimRecord(
        name="timely",
        check=lambda case: case.time.judge(partial(claims.acquire_timeouts.check, case.history, case.narrator)),
        severity=Severity.AVAILABILITY, family=Family.ANSWERS, subject=Subject.CALL, rank=10,
        for_histories=False, for_libraries=True, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={None: Symptom.MISTIMED_WAIT}, unprovable=NOT_COVERED,
        chances=None, audited=AuditColumn.OTHER, published=PublishedColumn.WAIT,
        title="acquire timeout", bug="timeout not kept",
        description="Every acquire returned within its wait limit, and none gave up early.",
        harm="an acquire ignored its wait limit",
        meaning=(),
        counts=("{judged acquire}", "the slowest overran its wait by {latest_s} s"),
    ),
    ClaimRecord(
        name="errors",
        check=lambda case: case.time.judge(partial(claims.unexpected_exceptions.check, case.history, case.narrator)),
        severity=Severity.AVAILABILITY, family=Family.ANSWERS, subject=Subject.CALL, rank=UNRANKED,
        for_histories=False, for_libraries=True, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable=NOT_COVERED,
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="no unexpected exceptions", bug="unexpected exception",
        description="No call raised an exception that neither a fault explains nor the adapter declares.",
        harm="a call raised an exception without a fault",
        meaning=("While its servers and network are healthy, a lock should work. Here a call raised an exception.",),
        counts=("{judged call}",),
    ),
    ClaimRecord(
        name="protects",
        check=lambda case: claims.lost_updates.check(
            case.history, case.narrator, case.exemptions.terms, outlive=case.options.outlive
        ),
        severity=Severity.SAFETY, family=Family.DATA, subject=Subject.LOCK, rank=4,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=True, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable=NOT_COVERED,
        chances=None, audited=AuditColumn.OTHER, published=PublishedColumn.ONE_HOLDER,
        title="no lost updates", bug="lost update",
        description="No update made under the lock was lost, even on a resource that does not check fencing tokens.",
        harm="an update made under the lock was lost",
        meaning=(
            "The lock exists to prevent lost updates. Here an update was lost, although its holder behaved correctly.",
        ),
        counts=("{judged write}", "{by_holders_past_their_lease update} lost to holders past their lease"),
    ),
    ClaimRecord(
        name="asserted",
        check=lambda case: claims.asserted.check(case.history, case.narrator),
        severity=Severity.SAFETY, family=Family.ANSWERS, subject=Subject.LOCK, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable="the check depends on what the scenario expects of its steps",
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="step expectations", bug="unexpected result",
        description="Every step with `expect` had the expected result.",
        harm="a step did not have its expected result",
        meaning=("The scenario states what a correct lock answers at this step. Here the answer differed.",),
        counts=("{judged step}",),
    ),
    ClaimRecord(
        name="logs",
        check=lambda case: claims.log_messages.check(case.history.events, case.timeline),
        severity=Severity.AVAILABILITY, family=Family.LOGS, subject=Subject.NODE, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=_logs_were_read, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable="the check depends on the nodes' logs, which are not part of the history",
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="no logged errors", bug="logged error",
        description="No node logged a line that matches `fail_on_log`.",
        harm="a node logged an error",
        meaning=("The service declares this line to be a failure, even if no client has noticed one yet.",),
        counts=("{judged line}",),
    ),
    ClaimRecord(
        name=COVERAGE,
        check=lambda case: claims.coverage.check(
            case.found,
            case.options.coverage,
            case.timeline,
            claims.coverage_floor.shortfalls(
                case.found, case.history.operations, case.history.events, case.timeline, case.options
            ),
        ),
        severity=Severity.SAFETY, family=Family.INFORMATION, subject=Subject.LOCK, rank=UNRANKED,
        for_histories=False, for_libraries=False, implied=None, at_once=False,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable="the check only counts what the run did",
        chances=None, audited=AuditColumn.OTHER, published=None,
        title="coverage", bug="coverage failed",
        description="The run reached its scenario's minimums.",
        harm="too little was tested",
        meaning=(),
        counts=("{judged case}",),
    ),
    ClaimRecord(
        name="alone",
        check=lambda case: claims.sole_holder.check(
            case.history, case.narrator, case.exemptions.strict, case.promises.permits
        ),
        severity=Severity.SAFETY, family=Family.EXCLUSION, subject=Subject.LOCK, rank=0,
        for_histories=False, for_libraries=False, implied=None, at_once=True,
        one_holder=False, by_tokens=False, by_clocks=False, unless=None,
        symptoms={}, unprovable=NOT_COVERED,
        chances=ONE_HOLDER, audited=AuditColumn.ONE_HOLDER, published=None,
        title="strict exclusion", bug="two holders",
        description="No two programs relied on the same lock at once, whatever the cause.",
        harm="two programs relied on the lock at once",
        meaning=(
            "The holder of a lock may change what it protects, and relies on no other program doing so.",
            "Here two programs relied on the same lock at once.",
        ),
        counts=("{judged grant}", "{within_clock_error overlap} within the clocks' error"),
    ),
)
# fmt: on

CATALOG = {claim.name: claim for claim in _RECORDS}


def of_family(family: Family) -> tuple[str, ...]:
    """Return the names of the family's claims."""
    return tuple(claim.name for claim in _RECORDS if claim.family is family)


def implied(events: Sequence[Event], options: Options, selected: Collection[str]) -> list[str]:
    """Return the claims that a history adds to the `selected` ones. Selecting more never removes one."""
    others = (claim for claim in _RECORDS if claim.name not in selected)
    return [claim.name for claim in others if claim.implied and claim.implied(events, options, selected)]


def rank(claim: str) -> int:
    """Return the claim's place in the order of explanation; a name from another release comes last."""
    return CATALOG[claim].rank if claim in CATALOG else UNRANKED


def missing(claim: str, promises: Promises) -> str | None:
    """Return why the claim does not apply to a lock with these promises; None if it applies."""
    return CATALOG[claim].missing(promises) if claim in CATALOG else None


#: The claims that are violated when a lock has more holders than it allows.
EXCLUSION = of_family(Family.EXCLUSION)

FOR_HISTORIES = tuple(claim.name for claim in _RECORDS if claim.for_histories)
BY_TOKENS = tuple(claim.name for claim in _RECORDS if claim.by_tokens)
OF_ONE_HOLDER = tuple(claim.name for claim in _RECORDS if claim.one_holder)

#: The claims about what a node did, whatever its clients saw.
OF_NODES = tuple(claim.name for claim in _RECORDS if claim.subject is Subject.NODE)

#: The claims that one call violates by its own answer. They judge only how a library reports to its caller.
OF_ONE_CALL = tuple(claim.name for claim in _RECORDS if claim.subject is Subject.CALL)

#: Claims about locks that several clients may hold at once.
OF_SEVERAL = tuple(name for name in EXCLUSION if missing(name, Promises()))
