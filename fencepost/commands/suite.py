"""`fencepost suite`: run many scenarios and report new findings."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from fencepost.basics.exits import Finished, UserError
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.commands.app import (
    EPILOG,
    ImpliedPlaceOption,
    JsonOption,
    NetworkOption,
    OnHostsOption,
    QuietOption,
    StoreOption,
    VerboseOption,
    expect_implied_place,
    expect_outside_audits,
    expect_writable,
    make_console,
    print_json,
    printer,
    write_file,
)
from fencepost.commands.fail_on import ANY, NEW, SAFETY
from fencepost.commands.fail_on import parse as parse_fail_on
from fencepost.commands.simulation_options import EngineOption, engine_named, seconds
from fencepost.findings import accepted as accepted_file
from fencepost.findings import damage
from fencepost.gates.suites import entry_runner as suites
from fencepost.gates.suites import findings_update, latest_releases, page, parallel_runs, runner, unfinished_runs
from fencepost.gates.suites.case_ledger import CaseLedger
from fencepost.gates.suites.early_filing import EarlyFiling
from fencepost.gates.suites.finding_replays import FindingReplays
from fencepost.gates.suites.journal import Journal
from fencepost.gates.suites.planning import Plan
from fencepost.gates.suites.race_ledger import RaceLedger
from fencepost.gates.suites.reports import Reports
from fencepost.output import terminal
from fencepost.results.entries import bug_entry
from fencepost.runs.store import layout
from fencepost.workers.worker_pools import EngineError

app = typer.Typer()


@app.command(epilog=EPILOG)
def suite(
    scenarios: Annotated[
        list[Path],
        typer.Argument(metavar="FILE|FOLDER...", help="Scenario files, suite files or directories of scenarios."),
    ],
    budget: Annotated[
        str | None,
        typer.Option(
            "--for",
            metavar="DURATION",
            help="Spend this time: on replays of known bugs, tests, other scenarios, then repeats.",
        ),
    ] = None,
    jobs: Annotated[
        int | None,
        typer.Option("--jobs", "-j", min=1, help="Parallel runs. Default: 1, or 4 per core for library scenarios."),
    ] = None,
    engine: EngineOption = None,
    shard: Annotated[
        str, typer.Option(metavar="I/N", help="Run only the I-th of N parts, to split a suite across machines.")
    ] = "1/1",
    network: NetworkOption = None,
    hosts: OnHostsOption = None,
    place: ImpliedPlaceOption = None,
    seed: Annotated[
        int | None,
        typer.Option(
            min=0, envvar="FENCEPOST_SUITE_SEED", help="Seed for the suite and its scenarios. Default: the date."
        ),
    ] = None,
    newest: Annotated[
        bool, typer.Option("--newest", help="Use each library's newest release instead of the scenario's version.")
    ] = False,
    resume: Annotated[bool, typer.Option("--resume", help="Continue the last interrupted run of this suite.")] = False,
    fail_on: Annotated[
        list[str] | None,
        typer.Option(
            "--fail-on",
            metavar="any|new|safety",
            help="Fail on any violation (the default), or only on a new bug or on safety. Combine as new,safety.",
        ),
    ] = None,
    on_new: Annotated[
        str | None,
        typer.Option(
            "--on-new", metavar="CMD", help="Run this command for each new bug, with the bug as JSON on stdin."
        ),
    ] = None,
    findings: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Where known bugs are kept. Default: in the store.")
    ] = None,
    accepted: Annotated[Path | None, typer.Option(metavar="FILE", help="A YAML file of accepted bugs.")] = None,
    junit: Annotated[Path | None, typer.Option(metavar="FILE", help="Write the summary as JUnit XML.")] = None,
    summary: Annotated[Path | None, typer.Option(metavar="FILE", help="Write the summary as JSON.")] = None,
    markdown: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write the summary as Markdown, for CI.")
    ] = None,
    html: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write a copy of the suite's page, for CI to publish.")
    ] = None,
    metrics: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write metrics in the OpenMetrics format.")
    ] = None,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Run many scenarios, and report which bugs are new, known or fixed.

    A run passes if it meets its scenario's expectation, which may be a violation. The worst run sets the exit code, in
    this order: a violation (1); a failure of Fencepost (255); a bad scenario file (254); no verdict, an interrupted
    run or a missing expected violation (2); too little tested (3). If no fault took effect, or a deliberate bug went
    undetected, the suite is inconclusive and exits with 2 or worse.

    In JUnit XML, violations, missed expectations and too little testing are failures of different types. A missing
    verdict, an interrupted run, a failure of Fencepost and a bad file are errors.
    """
    reports = Reports(junit, summary, markdown, metrics, html)
    reports.withdraw()
    for path in filter(None, (junit, summary, markdown, metrics, html)):
        expect_writable(path)
    expect_implied_place(place, hosts)
    conditions = parse_fail_on(fail_on, (ANY, NEW, SAFETY))
    cluster = None if engine is None else engine_named(engine, jobs)
    progress = make_console(as_json, quiet=quiet, verbose=verbose)
    console = make_console(as_json)
    name = suites.title(scenarios)
    decided = {} if accepted is None else accepted_file.load(accepted)
    where = findings or folder / "findings"
    damage.expect_readable(where)
    expect_outside_audits(folder, where)
    unfinished = list(unfinished_runs.recover(folder, where))
    interrupted = Journal.resume(folder, name) if resume else None
    drawn = _seed(seed, interrupted)
    planned = suites.collect(scenarios, drawn, network=network, hosts=hosts)
    if newest:
        planned = latest_releases.with_newest(planned, printer(console))
    journal = interrupted or Journal.begin(folder, name, drawn, seconds(budget))
    width = jobs or parallel_runs.default_width(planned)
    budget_s = journal.budget_s if budget is None else seconds(budget)
    plan = Plan(
        planned,
        seed=journal.seed,
        budget_s=budget_s,
        shard=_shard(shard),
        red=findings_update.recently_failing(where),
        examples=findings_update.open_examples(where, decided),
        width=width,
        ledger=CaseLedger(where),
        races=RaceLedger(where),
    )
    progress.print(f"seed        {journal.seed}", markup=False, highlight=False)
    reports.withdraw(create=True)
    replays = FindingReplays(where, folder, progress, SAFETY in conditions, width, layout.folder_name(name))
    filing = EarlyFiling(where, journal.name, replays.by_finding)
    replays.run(planned, _shard(shard), None if budget_s is None else budget_s - journal.spent_s(), filing.file)
    journal.interrupted = replays.interrupted
    plan.kept_s = sum(replays.unfinished_s.values())
    try:
        entries = runner.run(plan, journal, folder, progress, width, cluster, filing=filing, verbose=verbose)
    except EngineError as problem:
        raise UserError(f"--engine: {problem}") from None
    if not journal.interrupted:
        replays.finish(planned, entries, journal.name, plan.left_s(journal.spent_s()))
        journal.interrupted = replays.interrupted
    result, found = findings_update.conclude(
        name,
        [*entries, *replays.entries],
        where,
        decided,
        journal.name,
        only_new=NEW in conditions,
        announce=on_new is not None,
        only_safety=SAFETY in conditions,
        interrupted=journal.interrupted,
        replays=replays.by_finding,
        foreign=replays.foreign,
    )
    found = replace(found, unfinished=[killed for killed in unfinished if killed.name != journal.name])
    result = replace(result, shortage=journal.shortage)
    if not journal.interrupted:
        found = replace(found, notes=(*found.notes, *plan.notes()))
    journal.end(result.exit)
    shown = page.summary_of(result, found, journal.spent_s())
    if (written := page.store(journal.path, result, found)) is not None:
        shown = replace(shown, footer=[("Report", str(written))])
    *lines, last_line = terminal.lines(shown, verbose=verbose)
    bug_entry.show(["", *lines], console)
    for path, write in reports.writers(result, found):
        try:
            write_file(path, write)
        except UserError as problem:
            if not journal.shortage:  # otherwise the exit code must still say what was found
                raise
            _warn([str(problem)], console)
    if on_new is not None:
        _warn(findings_update.announce(on_new, found, where), console)
    bug_entry.show([last_line], console)
    if as_json:
        print_json(found.document(result))
    raise Finished(result.exit)


def _seed(given: int | None, interrupted: Journal | None) -> int:
    if interrupted is not None:
        return interrupted.seed
    return int(datetime.now(UTC).strftime("%Y%m%d")) if given is None else given


def _warn(warnings: Iterable[str], console: Console) -> None:
    for warning in warnings:
        console.print(f"warning     {escape_controls(warning)}", style="yellow", markup=False, soft_wrap=True)


def _shard(text: str) -> tuple[int, int]:
    number, _, count = text.partition("/")
    if not (number.isdecimal() and count.isdecimal() and 1 <= int(number) <= int(count)):
        raise UserError(f"--shard: found {text!r}; expected I/N with I from 1 to N, such as 1/4")
    return int(number), int(count)
