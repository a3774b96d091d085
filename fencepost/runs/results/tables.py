"""Console tables for the outcome of a run and for a list of runs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from checker import judged_summary
from checker.claims import asserted
from checker.verdict import Results, Verdict
from fencepost.console import verdicts
from fencepost.exits import Exit
from fencepost.report import bug_entry
from fencepost.runs.provenance import code_copy
from fencepost.runs.results import analysis, essentials
from fencepost.runs.results.outcome import Outcome
from fencepost.store.index import Run
from fencepost.terminal_escaping import indented

_STYLES = {
    Verdict.VALID: "bold green",
    Verdict.INVALID: "bold red",
    Verdict.UNKNOWN: "bold yellow",
    Verdict.NOT_PROMISED: "dim",
    Verdict.NOT_JUDGED: "dim",
}


def outcome_table(outcome: Outcome, *, verbose: bool = False) -> RenderableType:
    """Render the summary that is printed after a run: its steps, what the user must know, and the verdict last."""
    parts: list[RenderableType] = [Text()]
    if outcome.scenario.library is not None and (subject := outcome.folder.subject()) is not None:
        python = subject.code_sha256 and outcome.folder.section("library").get("python")
        parts.insert(0, row("tested", f"{subject.label} on Python {python}" if python else subject.label))
        if (server := outcome.folder.section("system").get("version")) and server != subject.label:
            parts.insert(1, row("server", str(server)))
    if outcome.steps:
        parts += [*(Text(indented(line)) for line in outcome.steps), Text()]
    results = outcome.results
    if results is not None:
        parts += map(Text.from_ansi, _details(outcome, results, verbose=verbose))
    if outcome.scenario.expect.invalid:
        expected = ", ".join(outcome.scenario.expect.invalid)
        parts.append(row("expected", f"a violation of {expected}: {'met' if outcome.expected else 'NOT met'}"))
    if outcome.scenario.expect.excused and outcome.expected:
        excused = ", ".join(outcome.scenario.expect.excused)
        parts.append(row("expected", f"{excused} may be unknown, as a fault breaks an assumption: met"))
    if outcome.enough is not None and (verbose or not outcome.steps):  # a story's steps show where it stopped
        parts.append(row("stopped", f"at the first violation: {outcome.enough}"))
    if outcome.interrupted is not None:
        partial = ": there is no verdict" if results is None else "; the results cover what was recorded until then"
        parts.append(row("interrupted", f"by {outcome.interrupted}{partial}"))
    if outcome.folder.report.exists():
        parts.append(row("report", str(outcome.folder.report)))
    if outcome.folder.repro.exists() and (verbose or outcome.exit is not Exit.VALID):
        parts.append(row("replay", analysis.repro_command(outcome.scenario, outcome.folder.repro)))
    if (files := code_copy.left_out(outcome.folder, "others")) is not None:
        parts.append(row("not stored", files))
    if outcome.failure is not None:
        parts.append(Text(indented(f"Fencepost failed: {outcome.failure}"), style="bold magenta"))
        parts.append(row("log", str(outcome.folder.log)))
    if results is not None:
        parts.append(Text.from_ansi(_verdict_line(outcome, results)))
    return Group(*parts)


def _verdict_line(outcome: Outcome, results: Results) -> str:
    if outcome.failure is not None:
        return verdicts.no_verdict_line(results, "FENCEPOST FAILED", "magenta")
    if outcome.cut_short:
        return verdicts.no_verdict_line(results, "UNKNOWN: interrupted")
    return verdicts.verdict_line(results, outcome.extent)


def _has_headline(outcome: Outcome, results: Results, *, verbose: bool) -> bool:
    """Return whether the line on the harm done says more than the verdict and the entries do."""
    if outcome.failure is not None or outcome.cut_short:
        return False
    if verbose:
        return True
    if outcome.exit is Exit.VALID:
        return bool(judged_summary.exempted_overlaps(results.claims))
    return outcome.exit is not Exit.COVERAGE and not _shows_planted_bug(outcome)


def _shows_planted_bug(outcome: Outcome) -> bool:
    """Return whether an entry explains a mutant's one bug, from which its nodes' assertions and exits follow."""
    return bool(outcome.scenario.mutant) and any(entry.is_diagnosed for entry in bug_entry.read(outcome.folder.path))


def _without_covered_steps(results: Results, entries: Sequence[bug_entry.BugEntry]) -> Results:
    """Return the results without a failed `expect` that is only the story's view of another violation."""
    if not any(asserted.CLAIM in entry.covers for entry in entries):
        return results
    return replace(results, claims={name: one for name, one in results.claims.items() if name != asserted.CLAIM})


def _details(outcome: Outcome, results: Results, *, verbose: bool) -> Iterator[str]:
    """Yield the bugs and what else failed. Only with `verbose` do the checks that passed get a table."""
    entries = [entry for entry in bug_entry.read(outcome.folder.path) if entry.is_diagnosed or entry.steps]
    if _has_headline(outcome, results, verbose=verbose):
        yield from (verdicts.summary_line(_without_covered_steps(results, entries)), "")
    for entry in entries:
        yield from (*entry.lines(verbose=verbose), "")
    if verbose:
        yield from verdicts.results_lines(results, outcome.scenario.coverage)
        return
    results = essentials.of(results)
    if entries:
        explained = {claim for entry in entries for claim in (entry.claim, *entry.covers)}
        effects = [claim for claim in results.violated if claim not in explained and _shows_planted_bug(outcome)]
        if effects:
            yield verdicts.row("effects", f"the same bug also failed {', '.join(effects)}; -v shows how")
        yield from verdicts.brief_lines(results, {*explained, *effects})
    else:
        yield from verdicts.problem_lines(results, outcome.scenario.coverage)
    if outcome.exit is Exit.VALID or results.nothing_judged:
        yield from verdicts.scope_lines(results)
    yield from verdicts.warning_lines(results.warnings)
    yield from verdicts.chance_lines(results)


def runs_table(runs: Sequence[Run], states: Mapping[str, str], store: Path) -> RenderableType:
    """Render a list of runs. `states` maps the directory of each run without a verdict to its state."""
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    for column in ("began", "scenario", "seed", "place", "verdict", "exit", "folder"):
        table.add_column(column, justify="right" if column in ("seed", "exit") else "left")
    for run in runs:
        verdict = run.verdict or states.get(run.folder)
        values = [run.time, run.scenario, run.seed, run.place, verdict, run.exit_code, store / run.folder]
        style = _STYLES.get(Verdict(run.verdict), "") if run.verdict in tuple(Verdict) else ""
        cells = [Text("-" if word is None else indented(str(word))) for word in values]
        cells[4].stylize(style)
        table.add_row(*cells)
    return table


def row(name: str, text: str) -> Text:
    return Text.assemble((f"{name:<12}", "dim"), indented(text))
