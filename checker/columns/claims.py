"""Checks the safety claims on numpy columns, with the same results as the modules in `checker.claims`.

Each claim is first counted on whole columns. Its own module then builds the findings, from the few cited operations,
which are the only ones to be fully decoded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

import numpy as np

from checker import run_warnings
from checker.claims import (
    coverage,
    coverage_floor,
    fencing,
    guarded_resource,
    linearizable,
    mutual_exclusion,
    recovery,
    waits,
)
from checker.claims.catalog import implied
from checker.columns import sweep as column_sweep
from checker.columns.cross_key_tokens import Locks
from checker.columns.failing_series import may_have_outage
from checker.columns.key_batches import SHORT, suspects
from checker.columns.table import (
    ACQUIRE,
    FAIL,
    INFO,
    NO_LEASE,
    NUMBER,
    OK,
    READ,
    RELEASE,
    RENEW,
    STALE,
    WRITE,
    Codes,
    Columns,
    Ints,
    Mask,
    UnsupportedHistoryError,
)
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.faults import unseen_syncs
from checker.faults.clock_shifts import declared_shifts
from checker.grouping import grouped
from checker.lock import cross_grant_constraints as together
from checker.lock import overlaps, sweep
from checker.lock.grant_intervals import LeaseTerms
from checker.operations import OPEN, Operation
from checker.options import Options
from checker.parallel import in_processes
from checker.run_ending import why_cut_short
from checker.timeline import Timeline
from checker.verdict import COVERAGE, ClaimResult, Finding, Results, Verdict

#: The keys are split into this many tasks per process, because some tasks take longer than others.
TASKS_PER_PROCESS = 4


def check(columns: Columns, wanted: Sequence[str], options: Options, jobs: int = 1) -> Results:
    """Check the `wanted` claims, which must be in `COLUMN_CLAIMS`, using `jobs` processes."""
    timeline = Timeline.of(columns.others)
    _require_plain_history(columns, timeline, wanted, options)
    if recovery.CLAIM in wanted:
        _require_steady_service(columns, timeline, options)
    narrator = FindingBuilder(timeline)
    found = coverage.measured(
        operations=int((columns.outcome != INFO).sum()),
        nodes=len(np.setdiff1d(columns.node[columns.outcome != INFO], [0])),
        timeline=timeline,
    )
    if coverage_floor.applies(options):
        found |= coverage_floor.measure(
            map(columns.outlines, columns.by_key.values()), columns.others, timeline, options
        )
        if coverage_floor.shortfalls(found, (), columns.others, timeline, options):
            raise UnsupportedHistoryError("the columns lack the error texts needed to explain low coverage")
    deciders: dict[str, Callable[[], ClaimResult]] = {
        linearizable.CLAIM: lambda: check_linearizable(
            columns, narrator, tokens_span_keys=options.tokens_span_keys, jobs=jobs
        ),
        mutual_exclusion.CLAIM: lambda: check_mutual_exclusion(
            columns, narrator, timeline, clock_error=options.clock_error
        ),
        fencing.CLAIM: lambda: check_fencing(columns, narrator, tokens_span_keys=options.tokens_span_keys),
        guarded_resource.CLAIM: lambda: check_resource(columns, narrator),
        recovery.CLAIM: lambda: recovery.check(
            timeline, seconds_max=options.recovery_s_max, leader_changes_max=options.leader_changes_max
        ),
        COVERAGE: lambda: coverage.check(found, options.coverage, timeline),
    }
    claims = {claim: deciders[claim]() for claim in wanted}
    outcomes = {
        name: int((columns.outcome == code).sum()) for name, code in (("ok", OK), ("fail", FAIL), ("info", INFO))
    }
    warnings = columns.warnings
    if options.plan is not None:
        unexplained = columns.operations(np.flatnonzero((columns.outcome != OK) & (columns.error == 0)))
        warnings += run_warnings.of_run(columns.others, unexplained, timeline)
    return Results(unseen_syncs.marked(claims, timeline), outcomes, found, 0.0, warnings)


def _require_plain_history(columns: Columns, timeline: Timeline, wanted: Sequence[str], options: Options) -> None:
    """Raise UnsupportedHistoryError if a further check, an exemption or a rule of `checker.run_ending` may apply."""
    if implied(columns.others, options, wanted):
        raise UnsupportedHistoryError("the history implies further checks")
    if options.promises is not None and any(declared_shifts(timeline, options.promises)):
        raise UnsupportedHistoryError("a clock jump is a known limit of the lock")
    if why_cut_short(columns.others):
        raise UnsupportedHistoryError("the run was cut short")
    final = _final_acquires(columns, timeline)
    has_ending = len(final) > 0 or len(timeline.ready) > 0
    if options.plan is not None and has_ending and OK not in final:
        raise UnsupportedHistoryError("no acquire of the final phase succeeded")


def _require_steady_service(columns: Columns, timeline: Timeline, options: Options) -> None:
    """Raise UnsupportedHistoryError if `recovery` may depend on more than the readiness probe."""
    if options.across_keys or options.must_serve or any(waits.recorded(columns.others)):
        raise UnsupportedHistoryError("the run waited for service")
    if any(map(waits.is_unmet_need, columns.others)):
        raise UnsupportedHistoryError("a step waited for service")
    if np.any(_final_acquires(columns, timeline) != OK):
        raise UnsupportedHistoryError("an acquire of the final phase did not succeed")
    if may_have_outage(columns, timeline.clients, options):
        raise UnsupportedHistoryError("unsuccessful calls may be an outage")


def _final_acquires(columns: Columns, timeline: Timeline) -> Codes:
    """Return the outcome of each acquire of the final phase."""
    is_final: Mask = (columns.index > (timeline.final or OPEN)) & (columns.f == ACQUIRE)
    return columns.outcome[is_final]


def check_linearizable(
    columns: Columns, narrator: FindingBuilder, *, tokens_span_keys: bool = False, jobs: int = 1
) -> ClaimResult:
    observed = (columns.outcome == OK) | ((columns.outcome == FAIL) & (columns.error != 0) & (columns.error != STALE))
    result = _decide_linearizable(columns, narrator, tokens_span_keys, jobs)
    return replace(result, judged=int((observed & (columns.f < WRITE)).sum()))


def _decide_linearizable(columns: Columns, narrator: FindingBuilder, tokens_span_keys: bool, jobs: int) -> ClaimResult:
    findings: list[Finding] = []
    refused = 0
    spans = tokens_span_keys and len(columns.keys) > 1
    of_keys = columns.by_key.items() if spans else suspects(columns, column_sweep.fits_at_upper_bounds)
    locks = {
        key: column_sweep.Lock(columns, rows)
        for key, rows in of_keys
        if spans or len(rows) > SHORT or sweep.decide(columns.outlines(rows)) is not None
    }
    if spans and Locks(list(locks.values())).fit():
        return ClaimResult(Verdict.VALID, (), {"keys": len(locks), "violations": 0})
    size = max(1, -(-len(locks) // (TASKS_PER_PROCESS * jobs)))
    names = list(locks)
    tasks = [(names[first : first + size],) for first in range(0, len(names), size)]
    for count, found in in_processes(_refused, tasks, jobs, shared=(locks, narrator)):
        refused += count
        findings += found[: FINDINGS_MAX - len(findings)]
    if spans and not refused:
        decided = operations_by_key(Locks(list(locks.values())).impossible())
        joint = together.decide(decided)
        if isinstance(joint, together.Linearization):
            decided = operations_by_key(columns.operations(np.arange(len(columns.f))))
            joint = together.decide(decided)
        if not isinstance(joint, together.Linearization):
            return linearizable.together_result(joint, decided, len(locks), narrator)
    result = Verdict.INVALID if refused else Verdict.VALID
    return ClaimResult(result, tuple(findings), {"keys": len(columns.keys), "violations": refused})


def _refused(
    locks: Mapping[str, column_sweep.Lock], narrator: FindingBuilder, keys: Sequence[str]
) -> tuple[int, list[Finding]]:
    """Return how many of the keys are not linearizable, and up to `FINDINGS_MAX` findings about them."""
    refused = 0
    findings: list[Finding] = []
    for key in keys:
        verdict = column_sweep.decide(locks[key])
        if isinstance(verdict, column_sweep.Linearization):
            continue
        refused += 1
        if len(findings) < FINDINGS_MAX:
            findings.append(linearizable.finding(key, column_sweep.explain_violation(verdict), narrator))
    return refused, findings


def operations_by_key(operations: Sequence[Operation]) -> dict[str, list[Operation]]:
    """Group operations by key, like `History.by_key`."""
    by_key = grouped(sorted(operations, key=lambda operation: operation.index), lambda operation: operation.key)
    return dict(sorted(by_key.items()))


def check_fencing(columns: Columns, narrator: FindingBuilder, *, tokens_span_keys: bool) -> ClaimResult:
    is_grant = (columns.f == ACQUIRE) & (columns.outcome == OK)

    def odd(columns: Columns, rows: Ints) -> tuple[Ints, Ints, Mask, Ints, Ints]:
        """Find the grants (successful acquires) among `rows` that violate fencing, and return five arrays.

        The first has the rows of all grants, and the second the indexes of the violating ones. The others have one
        value per grant: whether its token was granted before, the index of the first grant of that token, and the index
        of the grant with the largest token that completed before it began.
        """
        grants = rows[is_grant[rows]]
        token = columns.token[grants]
        _, first, inverse = np.unique(token, return_index=True, return_inverse=True)
        twin = first[inverse]
        duplicate = twin != np.arange(len(grants))
        largest = _largest_before(columns.index[grants], columns.end[grants], token)
        behind = (largest >= 0) & (token[largest] > token) & ~duplicate
        return grants, np.flatnonzero(duplicate | behind), duplicate, twin, largest

    everything = np.arange(len(columns.f))
    groups = (
        [everything]
        if tokens_span_keys
        else (rows for _, rows in suspects(columns, lambda laid, rows: not len(odd(laid, rows)[1])))
    )
    findings: list[Finding] = []
    violations = 0
    for group in groups:
        grants, at_odds, duplicate, twin, largest = odd(columns, group)
        if np.any(duplicate) and _may_be_nested(columns, grants[np.isin(twin, twin[duplicate])]):
            raise UnsupportedHistoryError("a nested acquire may have repeated its token")
        violations += len(at_odds)
        for at in at_odds[: FINDINGS_MAX - len(findings)].tolist():
            other = twin[at] if duplicate[at] else largest[at]
            one, two = _pair(columns, grants[other], grants[at])
            findings.append(fencing.finding(one, two, narrator))
    return fencing.result(findings, violations, int(is_grant.sum()))


def _may_be_nested(columns: Columns, grants: Ints) -> bool:
    """Return whether one process was granted the same token of a key twice."""
    owners = np.stack([columns.process[grants], columns.key[grants], columns.token[grants]], axis=1)
    return len(np.unique(owners, axis=0)) < len(grants)


def _largest_before(index: Ints, end: Ints, token: Ints) -> Ints:
    """For each operation, find the one with the largest token among those that completed before it began.

    Return their array indexes, with -1 where no operation had completed.
    """
    if not len(index):
        return index
    order = np.argsort(end)
    in_order = token[order]
    record = np.maximum.accumulate(in_order)
    # The index at which each running maximum was set.
    grows = np.concatenate(([True], record[1:] > record[:-1]))
    setter = order[np.maximum.accumulate(np.where(grows, np.arange(len(order)), 0))]
    done = np.searchsorted(end[order], index)
    return np.where(done > 0, setter[done - 1], -1)


def _pair(columns: Columns, first: int, second: int) -> tuple[Operation, Operation]:
    by_index = {operation.index: operation for operation in columns.operations([first, second])}
    return by_index[int(columns.index[first])], by_index[int(columns.index[second])]


def check_resource(columns: Columns, narrator: FindingBuilder) -> ClaimResult:
    touches = (columns.f == WRITE) | (columns.f == READ)
    accepted = touches & (columns.outcome == OK) & (columns.has == NUMBER)
    writes = (columns.f == WRITE) & (columns.outcome == OK)
    refused = touches & ~columns.unguarded & (columns.outcome == FAIL) & (columns.error == STALE)
    findings: list[Finding] = []
    violations = lost = 0
    if touches.any():
        # Writes with tokens that the lock never showed are left to the Python engine.
        clear = partial(_nothing_stale_or_unissued, accepted=accepted)
        for _, of_key in suspects(columns, clear):
            if _has_unissued_tokens(columns, of_key) is True:
                raise UnsupportedHistoryError("guarded writes carry tokens that were never granted")
            shown = of_key[accepted[of_key]]
            unguarded = shown[columns.unguarded[shown]]
            lost += sum(int(columns.f[late] == WRITE) for _, late in _stale(columns, unguarded))
            for first, late in _stale(columns, shown[~columns.unguarded[shown]]):
                violations += 1
                if len(findings) < FINDINGS_MAX:
                    findings.append(guarded_resource.finding(*_pair(columns, first, late), narrator))
    guarded_writes, unguarded_writes = (int((writes & mask).sum()) for mask in (~columns.unguarded, columns.unguarded))
    judged = guarded_resource.result(findings, violations, guarded_writes, int(refused.sum()), unguarded_writes, lost)
    return replace(judged, judged=int(touches.sum())) if touches.any() else guarded_resource.unused_result(judged)


def _nothing_stale_or_unissued(columns: Columns, rows: Ints, accepted: Mask) -> bool:
    shown = rows[accepted[rows]]
    unguarded = columns.unguarded[shown]
    stale = any(True for some in (shown[unguarded], shown[~unguarded]) for _ in _stale(columns, some))
    return not stale and _has_unissued_tokens(columns, rows) is False


def _has_unissued_tokens(columns: Columns, rows: Ints) -> bool | None:
    """Return whether a write to the fenced resource carries a token that no successful lock operation returned.

    Return None if no such operation returned a token.
    """
    f, has_number = columns.f[rows], columns.has[rows] == NUMBER
    shown = columns.token[rows[(f < WRITE) & (f != RELEASE) & has_number & (columns.outcome[rows] == OK)]]
    written = columns.token[rows[(f == WRITE) & has_number & ~columns.unguarded[rows]]]
    return not np.isin(written, shown).all() if len(shown) else None


def _stale(columns: Columns, rows: Ints) -> Iterator[tuple[int, int]]:
    if not len(rows):
        return
    token = columns.token[rows]
    largest = _largest_before(columns.index[rows], columns.end[rows], token)
    for at in np.flatnonzero((largest >= 0) & (token[largest] > token)).tolist():
        yield int(rows[largest[at]]), int(rows[at])


def check_mutual_exclusion(
    columns: Columns, narrator: FindingBuilder, timeline: Timeline, *, clock_error: float
) -> ClaimResult:
    terms = LeaseTerms(clock_error)
    tally = mutual_exclusion.Tally(narrator, timeline, terms)
    for key, rows in suspects(columns, partial(_one_after_the_other, clock_error=clock_error)):
        if len(rows) <= SHORT or not _one_after_the_other(columns, rows, clock_error):
            of_lock = rows[columns.f[rows] < WRITE]
            operations = columns.outlines(of_lock)
            found = overlaps.find_overlaps(operations, terms, prefilter=True)
            tally.add(key, operations, found, partial(_whole, columns, of_lock))
    grants = (columns.f == ACQUIRE) & (columns.outcome == OK)
    return tally.result(int(grants.sum()), int((columns.lease[grants] == NO_LEASE).sum()))


def _whole(columns: Columns, rows: Ints, place: int) -> Operation:
    return columns.operations(rows[place : place + 1])[0]


def _one_after_the_other(columns: Columns, rows: Ints, clock_error: float) -> bool:
    """Return True if a key's grants certainly did not overlap, by the rule of `token_order_exclusion.in_order`.

    Most grants are released before their lease can expire, whenever it began, and are handled by a running maximum.
    Only the others are visited one by one. Any unusual case returns False, which leaves it to the Python engine.
    """
    f, outcome = columns.f[rows], columns.outcome[rows]
    if np.any(f == RENEW):
        return False
    proofs = rows[(outcome == OK) & (columns.has[rows] == NUMBER) & (f < WRITE)]
    if not len(proofs):
        return True
    proofs = proofs[np.lexsort((columns.end[proofs], columns.token[proofs]))]
    tokens, first = np.unique(columns.token[proofs], return_index=True)
    shown = columns.completed[proofs[first]]
    grants = proofs[columns.f[proofs] == ACQUIRE]
    place = np.searchsorted(tokens, columns.token[grants])
    if np.any(place[1:] == place[:-1]):
        return False
    releases = rows[(f == RELEASE) & (outcome != FAIL)]
    known = np.searchsorted(tokens, columns.token[releases])
    known[known == len(tokens)] = 0
    released = tokens[known] == columns.token[releases]
    given_up = np.full(len(tokens), OPEN, np.int64)
    np.minimum.at(given_up, known[released], columns.invoked[releases[released]])

    asked = columns.invoked[grants]
    lasts = (columns.lease[grants] * (1 - clock_error)).astype(np.int64)
    lasts[columns.lease[grants] == NO_LEASE] = 0
    left = given_up[place]
    free = np.full(len(tokens), -1, np.int64)
    free[place] = np.maximum(asked, np.where(left <= asked + lasts, left, 0))
    free = np.maximum.accumulate(free)
    soonest = np.append(np.minimum.accumulate(shown[::-1])[::-1], OPEN)  # suffix minima over the tokens
    latest = -1
    for at in np.flatnonzero(left > asked + lasts).tolist():
        number = int(place[at])
        begun = max(int(asked[at]), int(free[number - 1]) if number else -1, latest)
        latest = min(int(left[at]), begun + int(lasts[at]))
        if soonest[number + 1] <= latest:
            return False
    return bool(np.all(free[:-1] < soonest[1:-1]))
