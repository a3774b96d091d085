"""`fencepost run`, `repro` and `runs`: run scenarios and list the stored runs."""

from __future__ import annotations

import sys
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from fencepost import audit_folder, run_or_test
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
from fencepost.exits import Exit, Finished, UserError
from fencepost.findings import bisecting
from fencepost.report import bug_entry
from fencepost.run_folder import RunFolder
from fencepost.runs import runner
from fencepost.runs.provenance import tested_code
from fencepost.runs.results import tables
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.replay_summary import Replay
from fencepost.runs.results.stored_run import RunState, StoredRun
from fencepost.runs.results.violation_rate import Repetition
from fencepost.scenario import adapters, container_replay, release_artefacts
from fencepost.store import index
from fencepost.terminal_escaping import indented
from nemesis import kinds

app = typer.Typer()


#: The exit code that tells `git bisect run` to skip a commit.
BISECT_SKIP = 125
_OTHER_REQUESTS = (
    "This scenario targets a specific request. To judge code that sends other requests, run `fencepost test`;"
    " to bisect, use the repro.yaml at the top of that test's directory."
)


@app.command(epilog=EPILOG)
def run(
    scenario: Annotated[Path, typer.Argument(metavar="SCENARIO", help="A scenario file (YAML).")],
    place: Annotated[
        str | None, typer.Option(metavar="NAME", help="Override where the nodes run, such as docker.")
    ] = None,
    hosts: HostsOption = None,
    network: NetworkOption = None,
    accept_new_host_keys: AcceptOption = False,
    seed: Annotated[int | None, typer.Option(help="Override the scenario's seed.")] = None,
    nodes: Annotated[int | None, typer.Option(help="Override the scenario's number of nodes.")] = None,
    time_limit: Annotated[
        str | None,
        typer.Option("--time-limit", metavar="DURATION", help="Override the scenario's time limit, such as 30s."),
    ] = None,
    stop_at_first: Annotated[
        bool, typer.Option("--stop-at-first", help="Check during the run, and stop at the first violation.")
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
    )
    if as_json:
        print_json(outcome.to_dict())
    elif quiet:
        print(f"{str(outcome.verdict).upper():<12}{outcome.folder.path}")
        _print_failures([outcome])
    raise Finished(outcome.exit)


def _warn(warning: str) -> None:
    print(indented(f"warning: {warning}"), file=sys.stderr)


def _print_failures(outcomes: list[Outcome]) -> None:
    """Print each distinct harness failure on stderr, because `--quiet` hides the summary that contains it."""
    for failure in dict.fromkeys(outcome.failure for outcome in outcomes if outcome.failure is not None):
        print(indented(f"Fencepost failed: {failure}"), file=sys.stderr)


@app.command(epilog=EPILOG)
def repro(
    scenario: Annotated[
        Path, typer.Argument(metavar="ID|FILE", help="A bug ID, a run's repro.yaml, or any scenario file.")
    ],
    place: Annotated[
        str | None, typer.Option(metavar="NAME", help="Override where the nodes run, such as docker.")
    ] = None,
    network: NetworkOption = None,
    times: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Run this many times and print the violation rate. Default: 1, or for --bisect what a finding needs.",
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
            help="Use exit codes for `git bisect run`: 1 for a violation, 0 if valid, 125 if unknown.",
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
    """Replay a failure, by its bug ID or from its YAML file.

    Exit codes are those of `run`. With several runs the worst counts, so one violation gives 1. `git bisect` treats 2
    and 3 as bad and aborts on 254 and 255, so `--bisect` turns them into 125 (skip). It stops the bisection
    rather than test an image of another commit.
    """
    console = make_console(as_json, quiet=quiet, verbose=verbose)
    entry = None
    if bug_ids.is_id(scenario):
        entry, example = bug_ids.find(str(scenario), audit_folder.runs_of(folder))
        if example is None:
            raise UserError(f"{scenario} was found without faults: `fencepost try` on its adapter replays it")
        scenario = example
    folder = audit_folder.store_for_replay(folder)
    file = RunFolder(scenario).repro if RunFolder(scenario).repro.is_file() else scenario
    if build and not bisecting.build(build):
        if not bisect:
            raise UserError(f"--build: {build!r} failed")
        print(f"{build!r} failed, so this commit is skipped", file=sys.stderr)
        raise Finished(BISECT_SKIP)
    plan = runner.load(file, place=place, network=network)
    if subject is not None:
        plan = release_artefacts.substituted(plan, release_artefacts.identify(subject)[1])
    if bisect and adapters.uses_stored_code(plan):
        print(f"{file} would test the code stored with it, not this commit; add `--subject .`", file=sys.stderr)
        raise Finished(BISECT_SKIP)
    if bisect and container_replay.uses_stored_project(plan):
        print(f"{file} would test the Compose project stored with it: this commit has none", file=sys.stderr)
        raise Finished(BISECT_SKIP)
    if bisect:
        bisecting.expect_current_images(plan, _warn, built=bool(build))
    step = bisecting.Step(file, _warn) if bisect and times is None else None
    times = step.times if step else times or 1
    if entry is None and file == RunFolder(file.parent).repro:
        entry = next(iter(bug_entry.read(file.parent)), None)
    # The details of each run matter less if it is known what to look for.
    replay = None if entry is None or verbose or plan.test is not None else Replay(entry, console)
    details = console if replay is None else make_console(as_json, quiet=True)
    if replay is not None:
        replay.begin(plan, times)
    outcomes: list[Outcome] = []
    stopped = None
    while len(outcomes) < times:
        if times > 1:
            details.rule(f"{len(outcomes) + 1} of {times}", style="dim")
        try:
            outcomes.append(run_or_test.run(plan, folder, details))
        except UserError as problem:
            if not outcomes:
                raise
            stopped = str(problem)  # for example a full store; the earlier runs still count
            break
        except KeyboardInterrupt:  # between two runs
            if not outcomes:
                raise
            break
        if replay is not None:
            replay.ran(len(outcomes), outcomes[-1])
        if outcomes[-1].signal is not None:
            break
        if step is not None:
            step.add(outcomes[-1])
            times = step.times
    result = Repetition(times, tuple(outcomes), stopped)
    if replay is not None:
        replay.end(result)
    elif times > 1:
        console.print(f"rate        {result.describe()}", markup=False, highlight=False, soft_wrap=True)
    if as_json:
        print_json(result.to_dict())
    elif quiet:
        print(result.describe())
        _print_failures(outcomes)
        for warning in tested_code.differences(plan, outcomes[0].folder):
            _warn(warning)
    if result.exit is Exit.COVERAGE and any(spec.fault in kinds.MESSAGE_FAULTS for spec in plan.nemesis):
        print(_OTHER_REQUESTS, file=sys.stderr)
    if step is not None and result.exit is Exit.VALID and not step.has_enough_evidence:
        print("too few runs had a fault that hit the leader, so this commit is skipped", file=sys.stderr)
        raise Finished(BISECT_SKIP)
    if bisect and result.exit not in (Exit.VALID, Exit.VIOLATED):
        raise Finished(BISECT_SKIP)
    raise Finished(result.exit)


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
    raise Finished(Exit.VALID)


def _state(folder: Path) -> str:
    """Return "running" if the run's harness process is alive, otherwise "killed"."""
    return "running" if StoredRun(RunFolder(folder)).state is RunState.RUNNING else "killed"
