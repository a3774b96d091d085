"""`fencepost explain` and `fencepost open`: show a run's violation in the terminal or its report in a browser."""

from __future__ import annotations

import webbrowser
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from pathlib import Path
from typing import Annotated

import msgspec
import typer

import checker
from checker.faults.rules import explained
from checker.history import Event
from checker.verdict import Excused
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented
from fencepost.commands import bug_ids
from fencepost.commands.app import JsonOption, StoreOption, make_console, print_json
from fencepost.gates.histories import check as checking
from fencepost.gates.histories import external_formats
from fencepost.results import lock_test
from fencepost.results.entries import bug_entry, phrases
from fencepost.results.entries import explanation as story
from fencepost.results.lock_test import read_test
from fencepost.results.of_test import result_of
from fencepost.results.stored_results import read_content, read_results, results_of
from fencepost.runs.analysis import bug_report
from fencepost.runs.store import last_suite

app = typer.Typer()


RunArgument = Annotated[
    Path | None,
    typer.Argument(metavar="ID|RUN", help="A bug ID or a run directory. Default: the last run, test or suite."),
]


@app.command()
def explain(
    run: RunArgument = None,
    claim: Annotated[str | None, typer.Option(metavar="NAME", help="Explain a violation of this check.")] = None,
    number: Annotated[int, typer.Option("--finding", min=1, metavar="N", help="Explain the N-th violation.")] = 1,
    store: StoreOption = Path("store"),
    as_json: JsonOption = False,
) -> None:
    """Show a bug step by step.

    Prints the bug, with its events and log lines. After a test or a suite, the default is its worst
    bug. RUN may also be a history file. It also lists the run's known limits.
    Exits with 1 if there is a violation, otherwise with 0.
    """
    bug = None
    suite = last_suite.read(store) if run is None else None
    run = _or_latest(run, store)
    if suite is not None:
        bug = _bug_of_suite(suite, claim, number, as_json)
    elif bug_ids.is_id(run):
        bug = bug_ids.find(str(run), store)
    elif (test := read_test(run)) is not None:
        bug = bug_ids.of_failure(_failure(test, run, claim, number, as_json), run)
    elif claim is None and number == 1:
        telling = (entry for entry in bug_entry.read(run) if entry.id or entry.is_diagnosed or entry.steps)
        bug = next((bug_ids.Found(entry, run) for entry in telling), None)
    if bug is not None:
        if bug.folder is None or not RunFolder(bug.folder).history.exists():
            bug_entry.show(bug.entry.lines(verbose=True), make_console(as_json))
            raise Finished(Exit.VIOLATED)
        run, claim, number = bug.folder, bug.entry.claim, 1
    results, events = _results(run)
    if claim is not None and claim not in (checked := results.claims):
        raise UserError(f"--claim: found {claim!r}; expected a check of this run: {', '.join(checked) or 'none'}")
    violations = story.in_reading_order(results, claim)
    if not violations:
        what = "no check failed" if claim is None else f"{claim} was not violated"
        lines = [indented(f"{run}: {what}"), *_undecided(results, claim), *_exempted(results, claim)]
        bug_entry.show(lines, make_console(as_json))
        raise Finished(Exit.VALID)
    if number > len(violations):
        raise UserError(f"--finding: found {number}; expected at most {len(violations)}, the number of violations")
    _, finding = violations[number - 1]
    recorded = bug_report.recorded(RunFolder.context_of(run), finding, events)
    entry = bug_report.entry_of(recorded) if bug is None else bug.entry
    if as_json:
        print_json(asdict(story.of_entry(entry, recorded)))
        raise Finished(Exit.VIOLATED)
    if not entry.is_current:
        today = bug_report.entry_of(recorded)
        entry = replace(entry, steps=entry.steps or today.steps, logs=today.logs, log_positions=today.log_positions)
        entry = entry.shown_with(("Check", vocabulary.plain(finding.headline)))
    console = make_console(False)
    bug_entry.show([*entry.text().splitlines(), ""], console)
    for paragraph in phrases.meaning(finding):
        console.print(paragraph, style="dim", highlight=False)
    bug_entry.show(_exempted(results, claim), console)
    if (issue := RunFolder(run).issue).is_file():
        bug_entry.show(["", indented(f"For an issue tracker: {issue.resolve()}")], console)
    raise Finished(Exit.VIOLATED)


def _or_latest(run: Path | None, store: Path) -> Path:
    return store / "latest" if run is None or run == Path("store/latest") else run


def _undecided(results: checker.Results, claim: str | None) -> Iterator[str]:
    """Yield the first reason of each check without a verdict. Otherwise "no check failed" would read as a pass."""
    for name, checked in results.claims.items():
        doubts = [one for one in checked.findings if one.verdict is checker.Verdict.UNKNOWN]
        if doubts and claim in (None, name):
            yield indented(f"Undecided: {vocabulary.check(name)}: {vocabulary.with_adapter_names(doubts[0].message)}")


def _exempted(results: checker.Results, claim: str | None) -> list[str]:
    return [indented(vocabulary.plain(line)) for line in _exemptions(results, claim)]


def _exemptions(results: checker.Results, claim: str | None) -> Iterator[str]:
    """Yield the first exemption of each check, rule and fault, with the number of the others."""
    alike: defaultdict[tuple[str, str, str], list[Excused]] = defaultdict(list)
    for name, result in results.claims.items():
        for one in (*result.excused, *result.exempt_outages) if claim in (None, name) else ():
            alike[name, one.rule or one.limit, one.fault].append(one)
    for (name, rule, fault), (first, *others) in alike.items():
        key = "" if first.key is None or repr(first.key) in first.message else f"key {first.key!r}, "
        more = f", and {len(others):,} more" if others else ""
        where = f"{key}{first.first_s:.1f} s to {first.last_s:.1f} s"
        yield f"Exempt: {vocabulary.check(name)}: {first.message} ({where}){more}"
        yield f"  Rule:  {explained(rule)}"
        if fault:
            yield f"  Fault: {fault}"


def _exempted_in_cases(test: lock_test.LockTestResult, folder: Path, claim: str | None) -> Iterator[str]:
    for case in (run.folder for run in test.runs if run.folder):
        with suppress(msgspec.ValidationError):
            if lines := _exempted(read_results(RunFolder(folder / case)), claim):
                yield from (indented(f"In {folder / case}:"), *lines)


def _bug_of_suite(suite: last_suite.LastSuite, claim: str | None, number: int, as_json: bool) -> bug_ids.Found:
    """Return the `number`-th bug of a suite run, as `_failure` does for a test."""
    bugs = [bug for bug in bug_ids.of_suite(suite) if claim in (None, bug.entry.claim)]
    if not bugs and suite.bugs and claim is None:
        raise UserError(f"{suite.folder.path}: the suite's bugs have been deleted; its report.html still shows them")
    if not bugs:
        what = "no bug" if claim is None else f"no bug of {claim}"
        lines = [f"{suite.folder.path}: the suite found {what}", *(f"Undecided: {gap}" for gap in suite.gaps)]
        bug_entry.show(map(indented, lines), make_console(as_json))
        raise Finished(Exit.VALID)
    if number > len(bugs):
        raise UserError(f"--finding: found {number}; expected at most {len(bugs)}, the number of bugs")
    return bugs[number - 1]


def _failure(
    test: lock_test.LockTestResult, folder: Path, claim: str | None, number: int, as_json: bool
) -> lock_test.Failure:
    """Return the `number`-th failure of a `fencepost test`, counting from 1.

    With `claim`, only that claim's failures count. Raises Finished if there is none, and UserError if
    `number` is too large.
    """
    failures = test.failures if claim is None else [failure for failure in test.parts if failure.claim == claim]
    if not failures:
        what = "no failure" if claim is None else f"no failure of {claim}"
        lines = [f"{folder}: the test has {what}; its verdict is {test.verdict}"]
        for case in result_of(msgspec.structs.replace(test, folder=str(folder))).walk():
            where = f" (in {case.folder})" if case.folder else ""
            lines += (f"{gap.kind.label}: {gap.reason}{where}" for gap in case.gaps if gap in case.doubts)
        bug_entry.show([*map(indented, lines), *_exempted_in_cases(test, folder, claim)], make_console(as_json))
        raise Finished(Exit.VALID)
    if number > len(failures):
        raise UserError(f"--finding: found {number}; expected at most {len(failures)}, the number of failures")
    return failures[number - 1]


def _results(path: Path) -> tuple[checker.Results, Sequence[Event]]:
    """Return a run's stored results and events, checking the history if no results can be read. Raises UserError."""
    folder = RunFolder(path)
    if path.is_dir() and (results := read_content(folder)):
        with suppress(msgspec.ValidationError):
            return results_of(results), checker.read(folder.history).events
    with external_formats.opened(path) as file:
        checked, events = checking.check(checking.request(file, None, None, False), events_wanted=True)
    return checked, events


@app.command("open")
def open_report(run: RunArgument = None, store: StoreOption = Path("store")) -> None:
    """Open a report in the browser, or print its path if there is no browser.

    After a suite, the default is the report of its worst bug, or else the suite's page.
    """
    report, section = _report(run, store)
    if not webbrowser.open(report.resolve().as_uri() + section):
        print(indented(str(report.resolve())))


def _report(run: Path | None, store: Path) -> tuple[Path, str]:
    """Return the page to open, and the fragment of its URL that selects a bug. Raises UserError."""
    if run is not None and bug_ids.is_id(run):
        bug = bug_ids.find(str(run), store)
        if (report := bug_ids.report_of(bug)) is None:
            raise UserError(f"{run}: this bug has no stored report; `fencepost explain {run}` shows it")
        return report, f"#{bug.entry.id}"
    if run is None and (suite := last_suite.read(store)) is not None:
        worst = map(bug_ids.report_of, bug_ids.of_suite(suite)[:1])
        return next(worst, None) or suite.folder.report, ""
    folder = RunFolder(_or_latest(run, store))
    if not folder.report.is_file():
        raise UserError(f"{folder.path}: has no report.html; `fencepost check {folder.path} --report FILE` creates one")
    return folder.report, ""
