"""Formats the checker's results as coloured terminal lines.

It does not use Rich, which takes longer to import than most histories take to check.
"""

from __future__ import annotations

import os
import shutil
import sys
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence

import typer

from checker import judged_summary, severity, story
from checker.claims import believed_overlaps
from checker.unknown_outcomes import SETTLED_NUMBERS
from checker.verdict import COVERAGE, ClaimResult, Results, Verdict
from fencepost.basics.exits import Exit
from fencepost.basics.terminal_escaping import escape_controls, indented
from fencepost.basics.vocabulary import VERDICTS, check_with_key
from fencepost.output.chance_table import ChanceTable, aligned
from fencepost.results import no_chance

#: The number of findings printed per claim. The report shows more.
FINDINGS_MAX = 3

#: The output width for files and pipes.
LOG_WIDTH = 120
#: The columns of the label that starts a row.
LABEL_WIDTH = 12
#: The space between table columns.
GAP = "  "

_COLOURS = {Verdict.VALID: "green", Verdict.INVALID: "red", Verdict.UNKNOWN: "yellow"}


def show(lines: Iterable[str], *, err: bool = False) -> None:
    """Print lines, keeping their colours on a terminal unless NO_COLOR is set."""
    for line in lines:
        typer.echo(line, err=err, color=False if os.environ.get("NO_COLOR") else None)


def width() -> int:
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else LOG_WIDTH


def results_lines(results: Results, minimums: Mapping[str, int], *, verbose: bool = False) -> Iterator[str]:
    """Yield what `fencepost check` prints above its verdict."""
    yield from check_lines(results, minimums)
    yield from (row("exempt", indented(line)) for line in judged_summary.exempt_outage(results.claims))
    yield from (typer.style("warning     ", fg="yellow") + indented(warning) for warning in results.warnings)
    if not results.violated:
        if verbose and (table := ChanceTable(results.chances)).rows:
            yield from ("", *map(str.rstrip, aligned([table.headings, *table.rows])), *table.notes, "")
        missed = results.claims[COVERAGE].findings if results.coverage_short else ()
        for text in (*no_chance.phrases(results.chances), *(finding.message for finding in missed)):
            yield indented(f"Not tested: {text}")


def check_lines(results: Results, minimums: Mapping[str, int]) -> Iterator[str]:
    """Yield each claim's verdict, counts and first findings, then the operation and coverage counts."""
    yield from _table(results, [name for name in results.claims if name != COVERAGE])
    yield ""
    yield row("operations", ", ".join(f"{name} {count:,}" for name, count in results.operations.items()))
    yield from _settled(results)
    for rule, count in results.matched.items():
        yield row("matched", indented(f"{count:,} line{'s' * (count != 1)}: {rule}"))
    others = [name for name, found in results.coverage.items() if found and name not in minimums]
    if names := [*minimums, *others]:
        yield row("counts", ", ".join(_covered(results, name, minimums.get(name)) for name in names))


def _table(results: Results, names: Sequence[str]) -> Iterator[str]:
    claims = {name: results.claims[name] for name in names}
    first = max(map(len, ("check", *map(check_with_key, claims))))
    second = max(map(len, ("verdict", *(VERDICTS[result.verdict].name for result in claims.values()))))
    yield dim(f"{'check':<{first}}{GAP}{'verdict':<{second}}{GAP}checked, or found")
    room = max(width() - first - second - 2 * len(GAP), 20)
    for name, result in claims.items():
        begin = f"{check_with_key(name):<{first}}{GAP}{_verdict(result.verdict, second)}{GAP}"
        for line in [*_findings(results, name, room), *_exemptions(result, room)] or [""]:
            yield f"{begin}{line}".rstrip()
            begin = " " * (first + second + 2 * len(GAP))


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


def news(results: Results) -> str:
    """Return the reason for the verdict on a complete history."""
    if results.violated:
        claim = min(results.violated, key=severity.worst_first)
        worst = next((one for one in results.claims[claim].findings if one.verdict is Verdict.INVALID), None) or claim
        return severity.headline([worst]) if severity.is_safety(claim) else severity.harm_of(worst)
    if results.exit_code == Exit.COVERAGE:
        is_story = any(finding.data.get("demand") == story.DEMAND for finding in results.claims[COVERAGE].findings)
        return "the story did not happen" if is_story else "too little was tested"
    if results.exit_code == Exit.UNKNOWN:
        return "nothing was checked" if results.nothing_judged else "there is no verdict"
    if overlaps := judged_summary.exempted_overlaps(results.claims):
        return f"too many holders, but outside the lock's promises: {', '.join(overlaps)}"
    return severity.headline_of(results)


def last_line(verdict: str, reason: str, seconds: float) -> str:
    line = indented(f"{verdict.upper()}: {reason} (checked in {seconds:.2f} s)")
    return typer.style(line, fg=_COLOURS[Verdict(verdict)], bold=True)


def row(name: str, text: str) -> str:
    return dim(f"{name:<{LABEL_WIDTH}}") + text


def dim(text: str) -> str:
    return typer.style(text, dim=True) if text else text


def _verdict(verdict: Verdict, columns: int) -> str:
    colour = _COLOURS.get(verdict)
    padded = f"{VERDICTS[verdict].name:<{columns}}"
    return dim(padded) if colour is None else typer.style(padded, fg=colour, bold=True)
