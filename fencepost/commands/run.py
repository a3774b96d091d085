"""`fencepost run`, `repro` and `runs`: run scenarios and list the stored runs."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import Annotated, NoReturn

import typer
from rich.console import Console

from fencepost import audit_folder, changed_calls, run_or_test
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
from fencepost.findings import bisecting, same_bug
from fencepost.locktest import runner as locktest
from fencepost.report import bug_entry
from fencepost.report.bug_entry import BugEntry
from fencepost.run_folder import RunFolder
from fencepost.runs import runner
from fencepost.runs.provenance import tested_code
from fencepost.runs.results import tables
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.replay_summary import Replay
from fencepost.runs.results.stored_run import RunState, StoredRun
from fencepost.runs.results.violation_rate import Repetition
from fencepost.scenario import Scenario, adapters, container_replay, release_artefacts
from fencepost.store import index
from fencepost.terminal_escaping import indented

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

    If a fix has removed the request that a test case targets, the cases of that call run instead and give the verdict.
    """
    console = make_console(as_json, quiet=quiet, verbose=verbose)
    entry, file = _example(scenario, folder)
    folder = audit_folder.store_for_replay(folder)
    if build and not bisecting.build(build):
        if not bisect:
            raise UserError(f"--build: {build!r} failed")
        _skip_commit(f"{build!r} failed, so this commit is skipped")
    plan = runner.load(file, place=place, network=network)
    if subject is not None:
        plan = release_artefacts.substituted(plan, release_artefacts.identify(subject)[1])
    if bisect:
        _expect_this_commit(plan, file, built=bool(build))
    step = bisecting.Step(file, _warn) if bisect and times is None else None
    # The details of each run matter less if it is known what to look for.
    is_brief = not verbose and plan.test is None
    replay = Replay(entry, console, same_bug.in_a_replay) if entry is not None and is_brief else None
    result = _Repeater(plan, folder, console, replay, step, verbose).run(times or 1)
    _print_result(result, plan, quiet=quiet, as_json=as_json)
    raise Finished(_bisection_code(result, step) if bisect else result.exit)


def _example(scenario: Path, store: Path) -> tuple[BugEntry | None, Path]:
    """Return the entry of the bug to replay, if it has one, and the scenario file. Raises UserError."""
    entry = None
    if bug_ids.is_id(scenario):
        entry, example = bug_ids.find(str(scenario), audit_folder.runs_of(store))
        if example is None:
            raise UserError(f"{scenario} was found without faults: `fencepost try` on its adapter replays it")
        scenario = example
    file = RunFolder(scenario).repro if RunFolder(scenario).repro.is_file() else scenario
    if entry is None and file == RunFolder(file.parent).repro:
        entry = next(iter(bug_entry.read(file.parent)), None)
    return entry, file


def _skip_commit(reason: str) -> NoReturn:
    print(reason, file=sys.stderr)
    raise Finished(BISECT_SKIP)


def _expect_this_commit(plan: Scenario, file: Path, *, built: bool) -> None:
    """End the command if the replay would test other code than the commit that is checked out."""
    if adapters.uses_stored_code(plan):
        _skip_commit(f"{file} would test the code stored with it, not this commit; add `--subject .`")
    if container_replay.uses_stored_project(plan):
        _skip_commit(f"{file} would test the Compose project stored with it: this commit has none")
    bisecting.expect_current_images(plan, _warn, built=built)


def _bisection_code(result: Repetition, step: bisecting.Step | None) -> int:
    if step is not None and result.exit is Exit.VALID and not step.has_enough_evidence:
        _skip_commit("too few runs had a fault that hit the leader, so this commit is skipped")
    return result.exit if result.exit in (Exit.VALID, Exit.VIOLATED) else BISECT_SKIP


def _print_result(result: Repetition, plan: Scenario, *, quiet: bool, as_json: bool) -> None:
    if as_json:
        print_json(result.to_dict())
    elif quiet:
        print(result.describe())
        _print_failures(result.outcomes)
        for warning in tested_code.differences(plan, result.outcomes[0].folder):
            _warn(warning)
    if changed_calls.request_is_gone(result.outcomes):
        print(_OTHER_REQUESTS, file=sys.stderr)


@dataclass(frozen=True, slots=True)
class _Repeater:
    """Makes the runs of `repro` and prints them. With a `step`, the bisection decides on their number."""

    plan: Scenario
    store: Path
    console: Console
    replay: Replay | None
    step: bisecting.Step | None
    verbose: bool = False

    def run(self, times: int) -> Repetition:
        call = changed_calls.call_of(self.plan)
        result = self._repeat(self.step.times if self.step else times, is_replaceable=call is not None)
        if call is not None and changed_calls.request_is_gone(result.outcomes):
            return self._test(call)
        if self.replay is not None:
            self.replay.end(result)
        elif result.times > 1:
            self.console.print(f"rate        {result.describe()}", markup=False, highlight=False, soft_wrap=True)
        return result

    def _repeat(self, times: int, *, is_replaceable: bool) -> Repetition:
        if self.replay is not None:
            self.replay.begin(self.plan, times)
        outcomes: list[Outcome] = []
        while len(outcomes) < times:
            try:
                outcomes.append(self._once(outcomes, times, is_replaceable=is_replaceable))
            except (UserError, KeyboardInterrupt) as problem:  # a full store, or Ctrl-C between two runs
                if not outcomes:
                    raise
                return Repetition(times, tuple(outcomes), str(problem) if isinstance(problem, UserError) else None)
            if outcomes[-1].signal is not None:
                break
            if self.step is not None:
                self.step.add(outcomes[-1])
                times = self.step.times
        return Repetition(times, tuple(outcomes))

    def _once(self, earlier: Sequence[Outcome], times: int, *, is_replaceable: bool) -> Outcome:
        number = len(earlier) + 1
        # The search for a line takes another run. One is enough, and a bisection reads none.
        find_line = self.step is None and all(one.exit is not Exit.VIOLATED for one in earlier)
        run_plan = partial(run_or_test.run, self.plan, self.store, find_line=find_line)
        if self.replay is not None:
            outcome = run_plan(make_console(False, quiet=True))
            self.replay.ran(number, outcome)
            return outcome
        if times > 1:
            self.console.rule(f"{number} of {times}", style="dim")
        if not is_replaceable:
            return run_plan(self.console, verbose=self.verbose)
        outcome = run_plan(self.console, summary=False)
        if changed_calls.request_is_gone([outcome]):
            self.console.print("no verdict: the targeted request did not occur")
        else:
            self.console.print(tables.outcome_table(outcome, verbose=self.verbose), soft_wrap=True)
        return outcome

    def _test(self, call: changed_calls.ChangedCall) -> Repetition:
        bug_entry.show([indented(call.announcement())], self.console)
        test, outcome = locktest.run(call.test(), self.store, self.console)
        bug_entry.show([indented(call.conclusion(test))], self.console)
        return Repetition(1, (outcome,))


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
