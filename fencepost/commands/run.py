"""`fencepost run`, `repro` and `runs`: run scenarios and list the stored runs."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, NoReturn

import typer

from fencepost.basics import audit_folder
from fencepost.basics.exits import Finished, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented
from fencepost.campaigns import changed_calls, run_or_test
from fencepost.campaigns.replays import Replay, bisecting, terminal
from fencepost.commands import bug_ids
from fencepost.commands.app import (
    EPILOG,
    AcceptOption,
    HostsOption,
    JsonOption,
    NetworkOption,
    QuietOption,
    StoreOption,
    VerboseOption,
    make_console,
    print_json,
)
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs import runner
from fencepost.runs.analysis import tables
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.stored_run import RunState, StoredRun
from fencepost.runs.provenance import tested_code
from fencepost.runs.store import index
from fencepost.scenario import Scenario, release_artefacts

app = typer.Typer()


PlaceOption = Annotated[str | None, typer.Option(metavar="NAME", help="Override where the nodes run, such as docker.")]
_OTHER_REQUESTS = (
    "This scenario targets a specific request. To judge code that sends other requests, run `fencepost test`;"
    " to bisect, use the repro.yaml at the top of that test's directory."
)


@app.command(epilog=EPILOG)
def run(
    scenario: Annotated[Path, typer.Argument(metavar="SCENARIO", help="A scenario file (YAML).")],
    place: PlaceOption = None,
    hosts: HostsOption = None,
    network: NetworkOption = None,
    accept_new_host_keys: AcceptOption = False,
    seed: Annotated[int | None, typer.Option(help="Override the scenario's seed.")] = None,
    nodes: Annotated[int | None, typer.Option(help="Override the scenario's number of nodes.")] = None,
    time_limit: Annotated[
        str | None,
        typer.Option(
            "--time-limit", "--for", metavar="DURATION", help="Override the scenario's time limit, as in 30s."
        ),
    ] = None,
    stop_at_first: Annotated[
        bool, typer.Option("--stop-at-first", help="Check during the run, and stop soon after a safety violation.")
    ] = False,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Run one scenario and give a verdict.

    The exit code depends only on the verdict: a scenario that expects a violation exits with 1 when it shows one,
    although a suite counts it as passed.

    Ctrl-C or SIGTERM stops the workload, heals the faults and checks the partial history. The exit code is then 1 for a
    violation and otherwise 2. A second signal heals and exits with 255 without checking.
    """
    plan = runner.load(
        scenario, place=place, hosts=hosts, network=network, seed=seed, nodes=nodes, time_limit=time_limit
    )
    outcome = run_or_test.run(
        plan,
        folder,
        make_console(as_json, quiet=quiet, verbose=verbose),
        stop_at_first=stop_at_first,
        accept_new_host_keys=accept_new_host_keys,
        verbose=verbose,
    )
    if as_json:
        print_json(outcome.to_dict())
    elif quiet:
        print(f"{str(outcome.verdict).upper():<12}{outcome.folder.path}")
        _print_failures([outcome])
    raise Finished(outcome.exit)


def _warn(warning: str) -> None:
    print(indented(f"warning: {warning}"), file=sys.stderr)


def _print_failures(outcomes: Sequence[Outcome]) -> None:
    """Print each distinct harness failure on stderr, because `--quiet` hides the summary that contains it."""
    for failure in dict.fromkeys(outcome.failure for outcome in outcomes if outcome.failure is not None):
        print(indented(f"Fencepost failed: {failure}"), file=sys.stderr)


@app.command(epilog=EPILOG)
def repro(
    scenario: Annotated[
        Path, typer.Argument(metavar="ID|FILE", help="A bug ID, a run's repro.yaml, or any scenario file.")
    ],
    place: PlaceOption = None,
    hosts: HostsOption = None,
    network: NetworkOption = None,
    times: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Run this many times and print the violation rate. Default: as many as a result needs.",
        ),
    ] = None,
    subject: Annotated[
        str | None,
        typer.Option(
            metavar="PATH|IMAGE", help="Replace the code under test with this wheel, sdist, folder, program or image."
        ),
    ] = None,
    bisect: Annotated[
        bool,
        typer.Option(
            "--bisect",
            help="Use exit codes for `git bisect run`: 1 if reproduced, 0 if valid, otherwise 125.",
        ),
    ] = False,
    build: Annotated[
        str | None,
        typer.Option(metavar="COMMAND", help="First run this shell command, to build the image or program under test."),
    ] = None,
    folder: StoreOption = Path("store"),
    quiet: QuietOption = False,
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Replay a bug, by its ID or from its YAML file.

    The exit code is 1 if the bug, or another, shows. It is 0 if the steps and faults happened often enough without it,
    and 3 if they did not happen. `--bisect` skips a commit that shows only another bug or has no verdict, and stops the
    bisection rather than test an image of another commit.

    If a fix has removed the request that a test case targets, the cases of that call run instead and give the verdict.
    """
    console = make_console(as_json, quiet=quiet, verbose=verbose)
    entry, file = _example(scenario, folder)
    folder = audit_folder.store_for_replay(folder)
    if build and not bisecting.build(build):
        if not bisect:
            raise UserError(f"--build: {build!r} failed")
        _skip_commit(f"{build!r} failed, so this commit is skipped")
    plan = runner.load(file, place=place, hosts=hosts, network=network)
    if subject is not None:
        plan = release_artefacts.substituted(plan, release_artefacts.identify(subject)[1])
    if bisect:
        if reason := bisecting.stored_code(plan):
            _skip_commit(reason)
        bisecting.expect_current_images(plan, _warn, built=bool(build))
    display = terminal.Display(console, verbose, wants_line=not bisect)
    result = run_or_test.replay(plan, folder, entry=entry, times=times, display=display)
    if bisect and result.bug is None and times is None and not result.conclusion:
        _warn("one run decides each step; if the violation is intermittent, use --times or the bug's repro.yaml")
    _print_result(result, plan, quiet=quiet, as_json=as_json)
    raise Finished(bisecting.exit_code(result) if bisect else result.exit)


def _example(scenario: Path, store: Path) -> tuple[BugEntry | None, Path]:
    """Return the entry of the bug to replay, if an ID names it, and the scenario file. Raises UserError."""
    entry = None
    if bug_ids.is_id(scenario):
        entry, example = bug_ids.find(str(scenario), audit_folder.runs_of(store))
        if example is None:
            raise UserError(f"{scenario} was found without faults: `fencepost try` on its adapter replays it")
        scenario = example
    file = RunFolder(scenario).repro if RunFolder(scenario).repro.is_file() else scenario
    return entry, file


def _skip_commit(reason: str) -> NoReturn:
    print(reason, file=sys.stderr)
    raise Finished(bisecting.SKIP)


def _print_result(result: Replay, plan: Scenario, *, quiet: bool, as_json: bool) -> None:
    if as_json:
        print_json(result.to_dict())
    elif quiet:
        print(indented(result.describe() if result.bug else result.repetition.describe()))
        _print_failures(result.outcomes)
        for warning in (*tested_code.differences(plan, result.outcomes[0].folder), *terminal.caveats(result)):
            _warn(warning)
    if changed_calls.request_is_gone(result.outcomes):
        print(_OTHER_REQUESTS, file=sys.stderr)


@app.command(epilog=EPILOG)
def runs(
    folder: StoreOption = Path("store"),
    most: Annotated[int, typer.Option(min=1, help="The maximum number of runs to list.")] = 20,
    as_json: JsonOption = False,
) -> None:
    """List the stored runs, newest first.

    Verdicts come from the store's `index.sqlite`, which is built from the run directories. A run without a verdict is
    still running or was killed; `fencepost check` checks what it recorded.
    """
    if not folder.is_dir():
        raise UserError(f"{folder}: there is no such directory; use --store to name the directory of runs")
    found = index.runs(folder)
    states = {run.folder: _state(folder / run.folder) for run in found[:most] if run.verdict is None}
    if as_json:
        listed = [asdict(run) | {"state": states.get(run.folder, "ended")} for run in found[:most]]
        print_json({"runs": listed, "all": len(found)})
    else:
        console = make_console(as_json)
        console.print(tables.runs_table(found[:most], states, folder), soft_wrap=True)
        if len(found) > most:
            console.print(f"and {len(found) - most} more", style="dim")


def _state(folder: Path) -> str:
    """Return "running" if the run's harness process is alive, otherwise "killed"."""
    return "running" if StoredRun(RunFolder(folder)).state is RunState.RUNNING else "killed"
