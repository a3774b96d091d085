"""The summary with which one run ends."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from rich.text import Text

from checker import story
from checker.claims import believed_overlaps
from checker.history import Event
from checker.timeline import NANOSECONDS
from checker.verdict import COVERAGE, Results, Verdict
from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit
from fencepost.output.console import verdicts
from fencepost.output.summary import Summary
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import Row
from fencepost.results.gap import Kind
from fencepost.runs.analysis import analysis, software, stored_bugs
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.provenance import code_copy, containers


def of(outcome: Outcome, *, verbose: bool = False) -> Summary:
    """Return the summary. With `verbose`, it has the table of all checks."""
    bugs = stored_bugs.read(outcome.folder, outcome.to_dict())
    sequels = [bug for bug in bugs if any(_may_follow(bug, other) for other in bugs)]
    text = list(outcome.steps)
    if verbose and outcome.results is not None:
        text += (
            Text.from_ansi(line).plain for line in verdicts.check_lines(outcome.results, outcome.scenario.coverage)
        )
    result = outcome.result
    if outcome.enough is not None and outcome.exit is Exit.VIOLATED:  # it was stopped before it could meet its minimums
        result = replace(result, gaps=[gap for gap in result.gaps if gap.kind is not Kind.TOO_LITTLE])
    return Summary(
        result,
        _news(outcome),
        outcome.extent,
        facts=list(_tested(outcome)),
        text=text,
        bugs=[bug.with_id() for bug in bugs if bug not in sequels],
        rows=[*_sequels(sequels), *_checks(outcome, bugs), *_ending(outcome)],
        footer=list(_footer(outcome, verbose)),
    )


def extent(events: Sequence[Event], results: Results) -> str:
    """Return how much a run did, such as "5 rounds, 5 faults and 1,200 calls in 14 s"."""
    rounds = sum(round.happened is not False for round in story.rounds(events))
    faults = counted(results.coverage.get("faults", 0), "fault")
    calls = counted(sum(results.operations.values()), "call")
    seconds = events[-1].time / NANOSECONDS if events else 0
    work = f"{faults} and {calls} in {seconds:.{0 if seconds >= 10 else 1}f} s"
    return f"{rounds:,} rounds, {work}" if rounds > 1 else work


def _news(outcome: Outcome) -> str:
    if outcome.exit is Exit.HARNESS:
        return "Fencepost failed"
    return "interrupted" if outcome.results is None or outcome.cut_short else verdicts.news(outcome.results)


def _tested(outcome: Outcome) -> Iterator[Row]:
    if (subject := outcome.folder.subject()) is None:
        return
    tested = software.tested(outcome.folder)
    python = subject.code_sha256 and outcome.folder.section("library").get("python")
    yield "Tested", containers.with_mounts(tested + f" (clients: Python {python})" * bool(python), outcome.folder)
    server = str(outcome.folder.section("system").get("version") or "")
    if outcome.scenario.library is not None and software.has_server(outcome.folder) and server not in tested:
        yield "Server", server  # an image's tag need not say what is in it


def _may_follow(bug: Bug, other: Bug) -> bool:
    """Return whether a bug has no proof of its own, and may be the other's aftermath. See `first_violations`."""
    if bug.entry.steps or not other.entry.steps:
        return False
    key = bug.evidence.key
    is_related = bug.entry.safety or (key is not None and key == other.evidence.key)
    return bug.claim in other.entry.covers or (is_related and other.entry.safety)


def _sequels(bugs: Sequence[Bug]) -> Iterator[Row]:
    if bugs:
        listed = ", ".join(f"{vocabulary.check(bug.claim)} ({bug.id})" for bug in bugs)
        yield "Also", f"violations that may have the same cause: {listed}"


def _checks(outcome: Outcome, bugs: Sequence[Bug]) -> Iterator[Row]:
    """Yield the failed checks that no entry explains, or else those that passed."""
    explained = {claim for bug in bugs for part in bug.parts for claim in (part.claim, *part.entry.covers)}
    for bug in outcome.result.bugs:
        if bug.claim not in explained:
            yield "Also failed" if bugs else "Failed", bug.entry.sentence.partition("\n")[0]
    if outcome.results is not None and outcome.exit is Exit.VALID:
        passed = (name for name, claim in outcome.results.claims.items() if claim.verdict is Verdict.VALID)
        can_fail = (name for name in passed if name not in (COVERAGE, believed_overlaps.CLAIM))
        yield "Passed", vocabulary.checks(can_fail)
        unpromised = (name for name, claim in outcome.results.claims.items() if claim.verdict is Verdict.NOT_PROMISED)
        yield "Not promised", vocabulary.checks(unpromised)


def _ending(outcome: Outcome) -> Iterator[Row]:
    expect = outcome.scenario.expect
    if expect.invalid:
        answer = "met" if outcome.expected else "NOT met"
        violated = outcome.results.violated if outcome.results else ()
        if graver := [claim for claim in violated if not expect.covers(claim)]:
            answer += f", as it does not cover {vocabulary.checks(graver)}"
        yield "Expected", f"a violation of {vocabulary.checks(expect.invalid)}: {answer}"
    if expect.excused and outcome.expected:
        yield "Expected", f"{vocabulary.checks(expect.excused)} may be unknown, as a fault breaks an assumption: met"
    if outcome.enough is not None and not outcome.steps:  # a story's steps show where it stopped
        yield "Stopped", f"at the first violation: {outcome.enough}"
    if (files := code_copy.left_out(outcome.folder, "others")) is not None:
        yield "Not stored", files


def _footer(outcome: Outcome, verbose: bool) -> Iterator[Row]:
    if outcome.failure is not None:
        yield "Log", str(outcome.folder.log)
    if outcome.folder.repro.exists() and (verbose or outcome.exit is not Exit.VALID):
        yield "Replay", analysis.repro_command(outcome.scenario, outcome.folder.repro)
    if outcome.folder.report.exists():
        yield "Report", str(outcome.folder.report)
