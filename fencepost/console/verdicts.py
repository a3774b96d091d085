"""Formats the checker's results as coloured terminal lines.

It does not use Rich, which takes longer to import than most histories take to check.
"""

from __future__ import annotations

import os
import shutil
import sys
import textwrap
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice

import typer

from checker import judged_summary, story
from checker.claims import believed_overlaps
from checker.severity import headline_of
from checker.unknown_outcomes import SETTLED_NUMBERS
from checker.verdict import BELOW_FLOOR, COVERAGE, ClaimResult, Results, Verdict
from fencepost.chance_table import ChanceTable
from fencepost.exits import Exit
from fencepost.terminal_escaping import escape_controls, indented
from fencepost.vocabulary import VERDICTS

#: The number of findings printed per claim. The report shows more.
FINDINGS_MAX = 3

#: The output width for files and pipes.
LOG_WIDTH = 120
#: The columns of a run's summary, and of the label that starts each of its rows.
SUMMARY_WIDTH, LABEL_WIDTH = 100, 12
#: The space between table columns.
GAP = "  "

_COLOURS = {Verdict.VALID: "green", Verdict.INVALID: "red", Verdict.UNKNOWN: "yellow"}


def show(lines: Iterable[str], *, err: bool = False) -> None:
    """Print lines, keeping their colours on a terminal unless NO_COLOR is set."""
    for line in lines:
        typer.echo(line, err=err, color=False if os.environ.get("NO_COLOR") else None)


def width() -> int:
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else LOG_WIDTH


def results_lines(results: Results, minimums: Mapping[str, int]) -> Iterator[str]:
    """Yield each claim's verdict, counts and first findings, then the operation and coverage counts."""
    yield from _below_floor(results)
    yield from _table(results, [name for name in results.claims if name != COVERAGE])
    yield ""
    yield row("operations", ", ".join(f"{name} {count:,}" for name, count in results.operations.items()))
    yield from _settled(results)
    for rule, count in results.matched.items():
        yield row("matched", indented(f"{count:,} line{'s' * (count != 1)}: {rule}"))
    others = [name for name, found in results.coverage.items() if found and name not in minimums]
    yield from _coverage(results, [*minimums, *others], minimums)
    yield from _exempt_outages(results)
    yield from warning_lines(results.warnings)
    yield from chance_lines(results)


def problem_lines(results: Results, minimums: Mapping[str, int]) -> Iterator[str]:
    """Yield only those of the `results_lines` that say why a run has not passed."""
    yield from _below_floor(results)
    if names := [*_claims_with(results, Verdict.INVALID), *_claims_with(results, Verdict.UNKNOWN)]:
        yield from _table(results, names)
        yield ""
    if results.coverage_short:
        yield from _coverage(results, list(minimums), minimums)


def scope_lines(results: Results) -> Iterator[str]:
    """Yield the checks that passed, those that judged nothing, and those that a known limit weakened."""
    limited = [name for name, result in results.claims.items() if result.exempted]
    rows = {
        "passed": _claims_with(results, Verdict.VALID),
        "skipped": [
            *(f"{name} (nothing to check)" for name in _claims_with(results, Verdict.NOT_JUDGED)),
            *(f"{name} (not promised)" for name in _claims_with(results, Verdict.NOT_PROMISED)),
        ],
        "known limit": [f"{name} ({'; '.join(results.claims[name].exempted)})" for name in limited],
    }
    for label, names in rows.items():
        for number, line in enumerate(_wrapped(escape_controls(", ".join(names)), SUMMARY_WIDTH - LABEL_WIDTH)):
            yield row("" if number else label, line)
    yield from _exempt_outages(results)


def _exempt_outages(results: Results) -> Iterator[str]:
    """Yield the longest outage that a fault exempts, since the pass of its check reads as if there was none."""
    if not (outages := [one for result in results.claims.values() for one in result.exempt_outages]):
        return
    longest = max(outages, key=lambda one: one.last_s - one.first_s)
    more = f"; the longest of {len(outages):,} exempt outages" if len(outages) > 1 else ""
    text = escape_controls(f"{longest.message}, which a fault may explain: {longest.fault}{more}")
    for number, line in enumerate(textwrap.wrap(text, SUMMARY_WIDTH - LABEL_WIDTH)):
        yield row("" if number else "exempt", line)


def chance_lines(results: Results) -> Iterator[str]:
    """Yield the table of chances between empty lines, unless a check has failed."""
    if lines := [] if results.violated else list(ChanceTable(results.chances).lines()):
        yield from ("", dim(lines[0]), *lines[1:], "")


def brief_lines(results: Results, explained: Collection[str]) -> Iterator[str]:
    """Yield one line for each failed or undecided claim that is not `explained`."""
    for name, result in results.claims.items():
        label = {Verdict.INVALID: "also failed", Verdict.UNKNOWN: "undecided"}.get(result.verdict)
        if label is not None and name not in (COVERAGE, *explained):
            found = (one.message.partition("\n")[0] for one in result.findings if one.verdict is result.verdict)
            text = escape_controls(": ".join([name, *islice(found, 1)]))
            yield row(label, textwrap.shorten(text, max(width() - LABEL_WIDTH, 40), placeholder=" ..."))


def warning_lines(warnings: Iterable[str]) -> Iterator[str]:
    return (typer.style("warning     ", fg="yellow") + indented(warning) for warning in warnings)


def _claims_with(results: Results, verdict: Verdict) -> list[str]:
    return [name for name, result in results.claims.items() if result.verdict is verdict and name != COVERAGE]


def _table(results: Results, names: Sequence[str]) -> Iterator[str]:
    claims = {name: results.claims[name] for name in names}
    first = max(map(len, ("check", *claims)))
    second = max(map(len, ("verdict", *(VERDICTS[result.verdict].name for result in claims.values()))))
    yield dim(f"{'check':<{first}}{GAP}{'verdict':<{second}}{GAP}checked, or found")
    room = max(width() - first - second - 2 * len(GAP), 20)
    for name, result in claims.items():
        begin = f"{name:<{first}}{GAP}{_verdict(result.verdict, second)}{GAP}"
        for line in [*_findings(results, name, room), *_exemptions(result, room)] or [""]:
            yield f"{begin}{line}".rstrip()
            begin = " " * (first + second + 2 * len(GAP))


def _coverage(results: Results, names: Sequence[str], minimums: Mapping[str, int]) -> Iterator[str]:
    if names:
        yield row("counts", ", ".join(_covered(results, name, minimums.get(name)) for name in names))


def _below_floor(results: Results) -> Iterator[str]:
    for finding in results.claims[COVERAGE].findings if results.exit_code == Exit.COVERAGE else ():
        if finding.data.get("kind") == BELOW_FLOOR:
            cause, _, remedy = escape_controls(finding.message).partition("\n")
            yield typer.style(f"not tested  {cause}", fg="yellow", bold=True)
            yield from (row("", dim(remedy)), "") if remedy else ("",)


def _exemptions(result: ClaimResult, room: int) -> list[str]:
    reasons = ", ".join(f"{count:,} ({escape_controls(reason)})" for reason, count in result.exempted.items())
    return [typer.style(line, fg="yellow") for line in _wrapped(reasons and f"known limit: {reasons}", room)]


def _covered(results: Results, name: str, needed: int | None) -> str:
    found = results.coverage.get(name, 0)
    label = name.replace("_", " ")
    if name == "grants" and any(claim.numbers.get(name, 0) > found for claim in results.claims.values()):
        label += " before the final phase"  # the checks count those of that phase too
    text = f"{label} {found:,}" + (f" (needs {needed:,})" if needed is not None else "")
    return typer.style(text, fg="yellow") if needed and found < needed else text


def _settled(results: Results) -> Iterator[str]:
    """Yield a row that counts the operations of unknown outcome that the nodes' logs resolved, if there are any."""
    numbers = results.claims["linearizable"].numbers if "linearizable" in results.claims else {}
    effect, none, unsettled = (numbers.get(name, 0) for name in SETTLED_NUMBERS)
    if effect or none or unsettled:
        text = f"from the nodes' log: {effect:,} took effect, {none:,} had none; {unsettled:,} still unknown"
        yield row("settled", text)


def _findings(results: Results, claim: str, room: int) -> Sequence[str]:
    result = results.claims[claim]
    # Any lock with leases causes overlapping beliefs. The report has the details.
    if not result.findings or claim == believed_overlaps.CLAIM:
        return [dim(line) for line in _wrapped(judged_summary.describe(claim, result), room)]
    lines = [
        line
        for finding in result.findings[:FINDINGS_MAX]
        for part in escape_controls(finding.message).splitlines()
        for line in _wrapped(part, room)
    ]
    # Only the first violations are kept as findings, but all are counted.
    more = max(len(result.findings), int(result.numbers.get("violations", 0))) - len(result.findings[:FINDINGS_MAX])
    return [*lines, dim(f"and {more:,} more")] if more > 0 else lines


def _wrapped(text: str, room: int) -> list[str]:
    return textwrap.wrap(text, room, break_on_hyphens=False)


def summary_line(results: Results) -> str:
    """Return the line that leads the results of a complete run: how bad they are."""
    overlaps = judged_summary.exempted_overlaps(results.claims)
    count = overlaps.total()
    reasons = ", ".join(f"{why}: {times:,}" if len(overlaps) > 1 else why for why, times in overlaps.most_common())
    exempted = f"too many holders {count:,} time{'s' * (count != 1)} outside the lock's promises"
    parts = [
        headline_of(results),
        *[f"{exempted} ({escape_controls(reasons)})"] * bool(count),
        *[_shortfall(results)] * (results.coverage_short and not _ended_early(results)),
    ]
    return dim("summary     ") + typer.style("; ".join(parts), fg=_COLOURS.get(results.verdict), bold=True)


def _ended_early(results: Results) -> bool:
    """Return whether a run missed only default minimums, and had a violation, which skips the final phase."""
    findings = results.claims[COVERAGE].findings
    is_default = all(one.details.kind == BELOW_FLOOR and one.data["demand"] != story.DEMAND for one in findings)
    return bool(results.violated) and is_default


def _shortfall(results: Results) -> str:
    findings = results.claims[COVERAGE].findings if results.coverage_short else ()
    is_story = any(finding.data.get("demand") == story.DEMAND for finding in findings)
    return "the story did not happen" if is_story else "too little was tested"


def verdict_line(results: Results, extent: str = "") -> str:
    """Return the verdict with its reason, followed by the `extent` of the run, or else the duration of the check."""
    labels = {
        0: "",
        1: f": violated {', '.join(results.violated)}",
        2: ": nothing was checked" if results.nothing_judged else ": there is no verdict",
        # A run's summary has the cause in a row of its own.
        3: ": ".join(["", _shortfall(results), *map(escape_controls, () if extent else results.below_floor[:1])]),
    }
    reason = labels[results.exit_code]
    note = f"  ({extent})" if extent else f"  (checked in {results.seconds:.2f} s)"
    if extent and LABEL_WIDTH + len(results.verdict + reason + note) > SUMMARY_WIDTH:
        note = ""
    verdict = typer.style(results.verdict.upper(), fg=_COLOURS.get(results.verdict), bold=True)
    return row("verdict", verdict + reason + dim(note))


def no_verdict_line(results: Results, text: str, colour: str = _COLOURS[Verdict.UNKNOWN]) -> str:
    """Return the verdict line of an incomplete run, whose partial verdict must not look like the whole run's."""
    recorded = f"{results.verdict}: violated {', '.join(results.violated)}" if results.violated else results.verdict
    return f"{dim('verdict     ')}{typer.style(text, fg=colour, bold=True)} (what was recorded: {recorded})"


def row(name: str, text: str) -> str:
    return dim(f"{name:<{LABEL_WIDTH}}") + text


def dim(text: str) -> str:
    return typer.style(text, dim=True) if text else text


def _verdict(verdict: Verdict, columns: int) -> str:
    colour = _COLOURS.get(verdict)
    padded = f"{VERDICTS[verdict].name:<{columns}}"
    return dim(padded) if colour is None else typer.style(padded, fg=colour, bold=True)
