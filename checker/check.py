"""The checker's entry points: `check` for a history in memory, `check_file` for a file, and `precedence_graph`.

Every program that imports `checker` imports this module, so the functions import the rules that they apply.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from typing import TYPE_CHECKING

from checker.claims import coverage
from checker.claims.catalog import BY_TOKENS, CATALOG, EXCLUSION, FOR_HISTORIES, implied, of_family
from checker.claims.claim import GRAPH_OPERATIONS_MAX as GRAPH_OPERATIONS_MAX
from checker.claims.claim import Case, Family
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder, shortened
from checker.faults.fault_scope import nanoseconds
from checker.faults.known_limits import STATE_LOSSES, declaration
from checker.history import Event, History, Operation, paused_collector, read
from checker.operations import LOST as LOST
from checker.options import Options, OptionsError
from checker.promises import EVERYTHING, Promises, seen_in
from checker.timeline import Timeline
from checker.unknown_outcomes import Settled, settle
from checker.verdict import COVERAGE, ClaimResult, Finding, Results, Verdict

if TYPE_CHECKING:
    import networkx as nx

    from checker.excuses import Excuses
    from checker.faults.exemptions import Exemptions

_CHECKS = {claim.name: claim.check for claim in CATALOG.values()}

#: Every claim that can be checked.
CLAIMS = tuple(_CHECKS)

#: The safety claims, which need no nemesis events. They are checked by default, together with those that a history
#: implies, such as `told` if a holder asked whether it had lost its lock.
DEFAULT_CLAIMS: tuple[str, ...] = FOR_HISTORIES

#: Claims that are never `invalid`, whatever the service does.
NEVER_INVALID = of_family(Family.INFORMATION)

#: Claims that depend on the declared clock error. A violation during a fault that exceeds it makes them `unknown`.
EXCUSABLE = tuple(claim.name for claim in CATALOG.values() if claim.by_clocks)


def check(
    history: History | Iterable[Event], claims: Iterable[str] = DEFAULT_CLAIMS, options: Options | None = None
) -> Results:
    """Check a history, or the events of one, against `claims`.

    With `options.coverage` or `options.plan`, the claim `coverage` is checked too. Raises OptionsError for an unknown
    claim or minimum, and HistoryError for malformed events.
    """
    from checker import run_ending, run_warnings
    from checker.chances import counting, verdicts
    from checker.claims import coverage_floor
    from checker.excuses import Excuses
    from checker.faults import unseen_syncs
    from checker.faults.disturbed_time import DisturbedTime

    started = time.perf_counter()
    options = options or Options()
    wanted = _wanted(claims, options)
    with paused_collector():
        if not isinstance(history, History):
            history = History.of(history)
        wanted += implied(history.events, options, wanted)
        exemptions = exemptions_of(history.operations, Timeline.of(history.events), options)
        timeline, promises = exemptions.timeline, exemptions.promises
        found = coverage.measure(history, timeline)
        if coverage_floor.applies(options):
            found |= coverage_floor.measure(history.by_key.values(), history.events, timeline, options)
        settled = _settled(history, options)
        excuses = Excuses(history, exemptions, options)
        # A scripted test case may waive findings of its own, and then needs the last one too.
        lists_all = excuses.possible or bool(options.promises and options.plan and options.plan.scripted)
        narrator = FindingBuilder(timeline, sys.maxsize if lists_all else FINDINGS_MAX)
        disturbed = DisturbedTime(exemptions, history.operations, options.round_trips, under_load=options.across_keys)
        case = Case(history, settled, timeline, narrator, options, promises, found, exemptions, disturbed, wanted)
        results = _decided(case, excuses if lists_all else None)
        if settles(options) and "linearizable" in results:
            judged = results["linearizable"]
            results["linearizable"] = replace(judged, numbers={**judged.numbers, **settled.numbers()})
        chances = {}
        if counting.applies(options):
            counter = counting.Counting(history.operations, history.events, wanted, options, exemptions, excuses)
            chances = counter.by_fault()
        results = verdicts.applied(unseen_syncs.marked(results, timeline), chances, promises, is_run=bool(options.plan))
        warnings = (*history.warnings, *_warnings(results, case))
        if options.plan is not None:
            results = run_ending.applied(results, case)
            warnings += run_warnings.of_run(history.events, history.operations, timeline)
    outcomes = dict.fromkeys(("ok", "fail", "info"), 0)
    for operation in history.operations:
        outcomes[operation.outcome] += 1
    seconds = time.perf_counter() - started
    checked = Results(results, outcomes, found, round(seconds, 6), warnings, chances=chances)
    return _with_vacuity_warnings(checked, options)


def _decided(case: Case, excuses: Excuses | None) -> dict[str, ClaimResult]:
    """Return the result of each wanted claim. With `excuses`, the claims list all their findings for those to sift."""
    from checker.service.judge import with_outages

    without_token = [grant for grant in granted(case.history) if grant.token is None]
    results = {}
    for claim in case.wanted:
        if (reason := CATALOG[claim].missing(case.promises)) is not None:
            results[claim] = _not_promised(claim, reason)
        elif without_token and claim in BY_TOKENS:
            promised = case.options.promises is not None
            results[claim] = _token_missing(claim, without_token, case.narrator, promised=promised)
        elif excuses is not None:
            results[claim] = excuses.apply(_CHECKS[claim](case))
        else:
            results[claim] = _CHECKS[claim](case)
    results = with_outages(results, case)
    if excuses is not None:
        for claim in results.keys() - {COVERAGE}:
            results[claim] = replace(results[claim], findings=shortened(results[claim].findings))
    return results


def _warnings(results: Mapping[str, ClaimResult], case: Case) -> Iterator[str]:
    """Yield what the claims have noticed, but not counted as a violation."""
    from checker.claims import node_exits, release_answers, replica_digests, unexpected_exceptions

    yield from _exempted_overlaps(results, case.promises)
    yield from unexpected_exceptions.warnings(results.get(unexpected_exceptions.CLAIM))
    yield from release_answers.warnings(release_answers.contradicted(results), case.promises)
    if node_exits.CLAIM in case.wanted:
        yield from node_exits.notes(case.history.events, case.timeline, case.options.recovery_s_max)
    if replica_digests.CLAIM in case.wanted and case.options.evidence is None:
        yield from replica_digests.warnings(case.history.events)


def exemptions_of(operations: Sequence[Operation], timeline: Timeline, options: Options) -> Exemptions:
    """Return the lock's promises and the fault exemptions that `check` applies to these operations."""
    from checker.faults.exemptions import Exemptions

    timeline = replace(timeline, nodes=timeline.nodes or options.nodes)
    promises = options.promises or seen_in(operations)
    if options.definite_answers:
        promises = replace(promises, answers="definite")
    return Exemptions(
        promises,
        options.clock_error,
        timeline,
        operations,
        abandons=options.outlive,
        fails_over=options.fails_over,
        writes=options.writes,
        round_trips=options.round_trips,
        recovery_ns=nanoseconds(options.recovery_s_max),
    )


def precedence_graph(history: History | Iterable[Event], options: Options | None = None) -> nx.DiGraph[str]:
    """Return the precedence graph of the history's grants, in which a violation is a cycle.

    Raises HistoryError for malformed events, and OptionsError for a lock that several clients may hold at once.
    """
    from checker.claims import fencing
    from checker.lock import overlaps, precedence

    options = options or Options()
    if not isinstance(history, History):
        history = History.of(history)
    exemptions = exemptions_of(history.operations, Timeline.of(history.events), options)
    if exemptions.promises.several:
        raise OptionsError(
            "the precedence graph is defined for exclusive locks, not for semaphores or read-write locks"
        )
    ordered = exemptions.promises.tokens != "none"
    by_key = _settled(history, options).history.by_key
    return precedence.build(
        fencing.token_groups(history, tokens_span_keys=options.tokens_span_keys) if ordered else (),
        (overlaps.succession(operations, exemptions.terms, ordered=ordered) for operations in by_key.values()),
    )


def _exempted_overlaps(results: Mapping[str, ClaimResult], promises: Promises) -> Iterator[str]:
    """Yield a warning if two clients held a lock at once after a fault that the lock does not promise to survive."""
    for claim in EXCLUSION:
        exempted = results[claim].exempted if claim in results else {}
        if count := sum(exempted.values()):
            advice = (
                "the check 'protects' measures the harm"
                if STATE_LOSSES.isdisjoint(exempted)
                else "if it should, add that to the promise `survives`, and this becomes a violation"
            )
            declared = " and ".join(dict.fromkeys(declaration(reason, promises) for reason in exempted))
            yield (
                f"a client acquired a lock that another had not released ({count:,} time{'s' * (count > 1)}). The lock"
                f" does not promise to survive the cause ({', '.join(exempted)}): {declared}; {advice}"
            )


def _not_promised(claim: str, reason: str) -> ClaimResult:
    finding = Finding(claim, Verdict.NOT_PROMISED, reason, data={"kind": "not-promised"})
    return ClaimResult(Verdict.NOT_PROMISED, (finding,))


def granted(history: History) -> list[Operation]:
    """Return the successful acquires."""
    return [one for one in history.operations if one.f == "acquire" and one.outcome == "ok"]


def _token_missing(claim: str, grants: list[Operation], narrator: FindingBuilder, *, promised: bool) -> ClaimResult:
    """Return the result of a claim that needs fencing tokens, when `grants` have none.

    It is invalid if the claim is `fencing` and tokens were `promised`, and otherwise unknown.
    """
    verdict = Verdict.INVALID if promised and claim == "fencing" else Verdict.UNKNOWN
    headline = f"{len(grants)} grants carry no fencing token; the first is on key {grants[0].key!r}"
    data = {"kind": "no-token", "grants": len(grants)}
    finding = narrator.finding(claim, verdict, headline, [(grants[0], "has no token")], data=data)
    return ClaimResult(verdict, (finding,), {"grants_without_token": len(grants)})


def settles(options: Options) -> bool:
    """Return whether operations of unknown outcome are resolved from the nodes' logs."""
    return options.settle and options.evidence is not None


def _settled(history: History, options: Options) -> Settled:
    if options.settle and options.evidence is not None:
        return settle(history, options.evidence)
    return Settled(history, 0, 0, 0)


def _with_vacuity_warnings(results: Results, options: Options) -> Results:
    """Add a warning where a check had nothing to judge."""
    remarks = []
    if COVERAGE in results.claims and not (options.coverage or options.plan):
        remarks.append("coverage was not checked: no minimums are set (a scenario sets them)")
    if not sum(results.operations.values()):
        remarks.append("no client behaviour was checked: the history has no operations")
    return replace(results, warnings=(*results.warnings, *remarks))


def _wanted(claims: Iterable[str], options: Options) -> list[str]:
    wanted = list(claims)
    if unknown := [claim for claim in wanted if claim not in _CHECKS]:
        raise OptionsError(f"unknown check {', '.join(map(repr, unknown))}; expected one of {', '.join(CLAIMS)}")
    if options.coverage or options.plan:
        wanted.append(COVERAGE)
    return list(dict.fromkeys(wanted))


class Engine(StrEnum):
    """How a file is checked: as numpy columns (for long histories), operation by operation, or chosen by its size.

    The results are the same. Columns support only `COLUMN_CLAIMS` and well-formed histories; anything else is checked
    operation by operation, whichever engine was requested.
    """

    AUTO = "auto"
    COLUMNS = "columns"
    PYTHON = "python"


#: Below this size, the Python engine finishes in the time that numpy takes to load.
COLUMNS_BYTES_MIN = 1 << 19

#: From this size on, some 200,000 operations, there is enough work for several processes.
JOBS_BYTES_MIN = 1 << 25

#: The claims that `checker.columns` has code for.
COLUMN_CLAIMS = ("linearizable", "mutual-exclusion", "fencing", "resource", "recovery", COVERAGE)


def check_file(
    path: str | os.PathLike[str],
    claims: Iterable[str] = DEFAULT_CLAIMS,
    options: Options | None = None,
    engine: Engine = Engine.AUTO,
    jobs: int = 1,
) -> Results:
    """Check a history file like `check(read(path), ...)`, but in a fraction of the time and memory if it is long.

    `jobs` processes read the columns and decide the keys; 0 uses every CPU if the file is large enough. The results do
    not depend on it.
    """
    started = time.perf_counter()
    options = options or Options()
    wanted = _wanted(claims, options)
    results = _check_columns(path, wanted, options, engine, jobs)
    if results is None:
        results = check(read(path), wanted, options)
    return replace(results, seconds=round(time.perf_counter() - started, 6))


def columns_suit(promises: Promises) -> bool:
    """Return whether the numpy engine supports the lock: exclusive, fenced, with fixed leases, surviving all faults."""
    return (
        not promises.several
        and promises.tokens != "none"
        and promises.lease == "ends"
        and set(promises.survives) == set(EVERYTHING)
        and promises.fsync != "deferred"
        and promises.clock != "wall"
    )


def _check_columns(
    path: str | os.PathLike[str], wanted: list[str], options: Options, engine: Engine, jobs: int
) -> Results | None:
    if engine is Engine.PYTHON or options.tokens_dense or not set(wanted) <= set(COLUMN_CLAIMS) or settles(options):
        return None
    if options.promises is not None and not columns_suit(options.promises):
        return None
    try:
        size = os.path.getsize(path)
        if engine is Engine.AUTO and size < COLUMNS_BYTES_MIN:
            return None
    except OSError:
        return None
    # Loading numpy takes longer than checking a short history.
    from checker.chances import counting
    from checker.chances.occasions import Occasions
    from checker.columns import claims as column_claims
    from checker.columns import near_faults
    from checker.columns.reader import read_columns
    from checker.columns.table import UnsupportedHistoryError
    from checker.parallel import usable_cpus

    with paused_collector():
        try:
            jobs = jobs or (usable_cpus() if size >= JOBS_BYTES_MIN else 1)
            columns = read_columns(path, jobs)
            results = column_claims.check(columns, wanted, options, jobs)
            if counting.applies(options):
                timeline = Timeline.of(columns.others)
                near = near_faults.operations(columns, Occasions(timeline, columns.others, servers=1))
                exemptions = exemptions_of(near, timeline, options)
                counter = counting.Counting(near, columns.others, wanted, options, exemptions)
                results = replace(results, chances=counter.by_fault())
            return _with_vacuity_warnings(results, options)
        except UnsupportedHistoryError:
            return None
