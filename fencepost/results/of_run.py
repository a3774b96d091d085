"""Turns the checker's results for one history into a `Result`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from checker import judged_summary, story
from checker.claims import release_answers, unexpected_exceptions
from checker.claims.catalog import CATALOG
from checker.run_warnings import is_about_exceptions, message_kind
from checker.severity import is_safety, proves_itself
from checker.verdict import BELOW_FLOOR, COVERAGE, Results, Verdict
from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result

if TYPE_CHECKING:  # `check` reads no scenario
    from fencepost.scenario.model import Expectation

#: Why a bug that its scenario expects is tolerated.
EXPECTED = "the scenario expects it"


def result_of(results: Results | None, failure: str | None = None, interrupted: str | None = None) -> Result:
    """Return the result of a run, which a `failure` of the harness or the signal `interrupted` may have ended."""
    gaps = []
    if interrupted is not None:
        gaps.append(Gap(Kind.INCOMPLETE, f"interrupted by {interrupted}; only what came before that was recorded"))
    if failure is not None:
        gaps.append(Gap(Kind.FAILED, failure))
    if results is None:
        return Result(gaps=gaps or [Gap(Kind.FAILED, "nothing was checked")])
    bugs = []
    for claim in results.violated:
        is_suspect = failure is not None and not proves_itself(claim)
        entry = BugEntry(claim, _first_finding(results, claim))
        bugs.append(Bug(entry, tolerated="the failure of Fencepost may have caused it" if is_suspect else ""))
    outages = (Gap(Kind.NOTE, line) for line in judged_summary.exempt_outage(results.claims))
    return Result(bugs, [*gaps, *_doubts(results), *_limits(results), *outages], results.chances)


def as_expected(result: Result, results: Results, expect: Expectation) -> Result:
    """Return a run's result as a suite sees it: what its scenario expects is tolerated, and must not be missing."""
    accounted_for = expect.accounts_for(results)
    bugs = [replace(bug, tolerated=EXPECTED) if bug.claim in accounted_for else bug for bug in result.bugs]
    gaps = [replace(gap, tolerated=gap.claim in accounted_for) for gap in result.gaps]
    if expect.is_shown_by(results):
        # The signal still leaves its suite incomplete.
        gaps = [gap for gap in gaps if gap.kind is not Kind.INCOMPLETE]
    elif expect.invalid:
        gaps.append(Gap(Kind.UNMET, f"expected a violation of {vocabulary.checks(expect.invalid)}"))
    return replace(result, bugs=bugs, gaps=gaps)


def caveats(results: Results) -> tuple[str, ...]:
    """Return the `caveats` of a run as JSON files list them."""
    return tuple(gap.reason for gap in _limits(results))


def _first_finding(results: Results, name: str) -> str:
    claim = results.claims[name]
    messages = (finding.message for finding in claim.findings if finding.verdict is claim.verdict)
    return f"{vocabulary.check(name)}: {next(messages, claim.verdict)}"


def _missed_minimums(results: Results) -> Iterator[str]:
    missed = results.claims[COVERAGE].findings
    if not missed:
        yield "a minimum was missed"
    for finding in missed:
        is_default = finding.data.get("kind") == BELOW_FLOOR and finding.data.get("demand") != story.DEMAND
        if is_default and results.violated:  # a violation ends a run early
            continue
        yield finding.message


def _doubts(results: Results) -> Iterator[Gap]:
    if results.coverage_short:
        for reason in _missed_minimums(results):
            yield Gap(Kind.TOO_LITTLE, reason, claim=COVERAGE)
    # Too little activity explains why checks are undecided.
    undecided = Kind.TOO_LITTLE if results.below_floor and not results.violated else Kind.UNDECIDED
    for name, claim in results.claims.items():
        if claim.verdict is Verdict.UNKNOWN and name != COVERAGE:
            yield Gap(undecided, _first_finding(results, name), claim=name)
    if results.nothing_judged:
        yield Gap(undecided, "nothing was checked")


def _limits(results: Results) -> Iterator[Gap]:
    """Yield the gaps that a pass may have. One warning of each kind is a note, and all exceptions are one kind."""
    seen = {"exceptions"} if _accounts_for_exceptions(results) else set()
    for warning in results.warnings:
        kind = "exceptions" if is_about_exceptions(warning) else message_kind(warning)
        yield Gap(Kind.DETAIL if kind in seen else Kind.NOTE, warning)
        seen.add(kind)
    # A test names its few limits by their cause. Its counts by check and fault would repeat them, and read as failures.
    named = any(warning.startswith("known limit") for warning in results.warnings)
    for name, claim in results.claims.items():
        # The others exempt calls that a fault disturbed. `answers` exempts each answer after a fault, even a true one.
        is_harm = is_safety(name) and name != release_answers.CLAIM
        for reason, count in claim.exempted.items():
            if not (named and reason.startswith("not promised: ")):
                text = f"{vocabulary.check(name)}: a known limit applied {counted(count, 'time')} ({reason})"
                yield Gap(Kind.NOTE if is_harm else Kind.DETAIL, text)
    # A test also lists its basic use, which `-k` and searches leave out. That is no check of a history.
    if idle := [name for name, one in results.claims.items() if one.verdict is Verdict.NOT_JUDGED and name in CATALOG]:
        text = f"checks skipped, with nothing to judge: {vocabulary.checks(idle)}"
        yield Gap(Kind.DETAIL if results.violated else Kind.NOTE, text)


def _accounts_for_exceptions(results: Results) -> bool:
    """Return whether each exception is either harmless, or shown as a violation of `errors`."""
    if results.verdict is Verdict.UNKNOWN:
        return False  # even an exception that a fault explains may be why there is no verdict
    errors = results.claims.get(unexpected_exceptions.CLAIM)
    return errors is not None and errors.verdict is not Verdict.NOT_PROMISED


class CaveatCounts:
    """Counts the runs that had each kind of caveat. Lines of one kind differ only in their figures and names."""

    def __init__(self) -> None:
        self._examples: dict[str, str] = {}
        self._runs: Counter[str] = Counter()

    def add(self, lines: Iterable[str]) -> None:
        """Add the caveats of one run."""
        for kind, line in {message_kind(line): line for line in lines}.items():
            self._examples.setdefault(kind, line)
            self._runs[kind] += 1

    def to_dict(self) -> dict[str, int]:
        """Return an example of each kind with its number of runs, the most frequent first."""
        return {self._examples[kind]: runs for kind, runs in self._runs.most_common()}


def below_floor(results: Results) -> dict[str, str]:
    """Return the coverage minimums that a run missed, each with the reason.

    These are the least activity that a run needs to pass, such as `grants`.
    """
    if COVERAGE not in results.claims:
        return {}
    causes: dict[str, str] = {}
    for finding in results.claims[COVERAGE].findings:
        if finding.data.get("kind") == BELOW_FLOOR:
            causes.setdefault(finding.data["demand"], finding.message.partition("\n")[0])
    return causes
