"""`fencepost.run`: runs a scenario from Python.

It runs the `fencepost` command in a subprocess, so the caller's threads, event loops and signal handlers do not
interfere, and a run that hangs or crashes cannot take the caller down.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from checker import COVERAGE as COVERAGE
from checker import Finding, Results, Verdict, read
from checker.severity import headline_of
from cluster.plurals import counted
from fencepost.basics import command_hints
from fencepost.basics.command_hints import CALLED, NAME
from fencepost.basics.exits import Exit, UserError
from fencepost.basics.import_isolation import own_packages
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.pages import summary as test_summary
from fencepost.output import terminal
from fencepost.output.summary import Summary
from fencepost.results import of_run
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries import bug_entry, explanation
from fencepost.results.lock_test import read_test
from fencepost.results.stored_results import results_of
from fencepost.runs.analysis import bug_report


@dataclass(frozen=True, slots=True)
class Result:
    """The result of a run.

    `results` has the checker's verdict on each claim. `passed` is whether the run met its scenario's expectation.
    `failure` describes a harness failure, in which case `results` cover only what was recorded. `exit_code` is the code
    that `fencepost run` exits with.
    """

    verdict: Verdict
    results: Results
    passed: bool
    failure: str | None
    exit_code: int
    seed: int
    folder: Path

    @property
    def findings(self) -> Sequence[Finding]:
        """The violations of all claims."""
        claims = self.results.claims.values()
        return [one for claim in claims for one in claim.findings if one.verdict is Verdict.INVALID]

    @property
    def caveats(self) -> tuple[str, ...]:
        """The limits of the verdict: exempted cases, skipped faults, exceptions, and what no call could have shown."""
        return tuple(of_run.result_of(self.results).caveats)

    @property
    @own_packages()
    def summary(self) -> str:
        """The verdict and the worst news in one line. For a `fencepost test`, also its caveats and number of cases."""
        test = read_test(self.folder)
        news = headline_of(self.results) if test is None else f"{test.summary} ({counted(len(test.cases), 'case')})"
        return f"{self.verdict.upper()}: {news}"

    @property
    def report(self) -> Path:
        """The path of the HTML report."""
        return self.folder / "report.html"

    @property
    def history(self) -> Path:
        return self.folder / "history.jsonl"

    @own_packages()
    def explain(self, width: int = 100) -> str:
        """Return the entry of each bug, as `fencepost explain` prints it, or say why there is no verdict."""
        test = read_test(self.folder)
        summary = self._of_run() if test is None else test_summary.of(test)
        entries = (f"{bug.entry.text(width)}\n" for bug in summary.bugs)
        return "\n".join([*entries, *terminal.lines(replace(summary, bugs=()), width=width)])

    def _of_run(self) -> Summary:
        entries = [entry for entry in bug_entry.read(self.folder) if entry.steps]
        for _, finding in [] if entries else explanation.in_reading_order(self.results)[:1]:
            recorded = bug_report.recorded(RunFolder(self.folder), finding, read(self.history).events)
            entries.append(bug_report.entry_of(recorded))
        footer = [
            ("Replay", command_hints.command(["repro", str(self.folder / "repro.yaml")])),
            ("Report", command_hints.command(["open", str(self.folder)])),
        ]
        result, bugs = of_run.result_of(self.results, self.failure), list(map(Bug, entries))
        news = headline_of(self.results)
        return Summary(result, news, f"seed {self.seed}", bugs=bugs, footer=footer, word=self.verdict.upper())


def run(
    scenario: str | os.PathLike[str],
    *,
    seed: int | None = None,
    nodes: int | None = None,
    time_limit: str | None = None,
    place: str | None = None,
    store: str | os.PathLike[str] = "store",
    stop_at_first: bool = False,
) -> Result:
    """Run a scenario file like `fencepost run`, and wait for its verdict.

    Arguments override the file's fields; `time_limit` is a duration such as "30s". The run directory is created in
    `store`. Ctrl-C stops the workload and raises KeyboardInterrupt once the faults are healed. Raises UserError if the
    file is not a valid scenario or this machine cannot run it.
    """
    options = {"--seed": seed, "--nodes": nodes, "--time-limit": time_limit, "--place": place, "--store": store}
    arguments = [f"{name}={value}" for name, value in options.items() if value is not None]
    arguments += ["--stop-at-first"] * stop_at_first
    return run_command(["run", "--json", *arguments, "--", os.fspath(scenario)])


def run_command(arguments: Sequence[str], variables: Mapping[str, str] | None = None) -> Result:
    """Run a `fencepost` command that runs one scenario, and return its parsed JSON result.

    `variables` are added to its environment. Raises UserError if no run took place.
    """
    stdout, stderr, code = _call(arguments, variables or {})
    try:
        document = json.loads(stdout)
        about = document["run"]
    except (ValueError, KeyError):  # there was no run
        raise UserError(stderr.strip() or f"{NAME} exited with code {code} and printed no result") from None
    with own_packages():  # msgspec resolves annotations by module name
        results = results_of(document)
    return Result(
        Verdict(document["verdict"]),
        results,
        about["expected"],
        about["failure"],
        Exit(about["exit_code"]),
        about["seed"],
        Path(about["folder"]),
    )


def _call(arguments: Sequence[str], variables: Mapping[str, str]) -> tuple[str, str, int]:
    """Run the command line and return its stdout, stderr and exit code."""
    theirs, ours = os.pipe()
    # However this process ends, its end of the pipe closes, which stops the run.
    with open(theirs, "rb") as lifeline, open(ours, "wb"):
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", NAME, *arguments],
            env={**os.environ, **variables, CALLED: "1"},
            stdin=lifeline,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            start_new_session=True,  # so that the run receives Ctrl-C only once, from us
        )
        with process:
            try:
                stdout, stderr = process.communicate()
            except BaseException:
                process.send_signal(signal.SIGINT)
                process.communicate()
                raise
    return stdout, stderr, process.returncode
