"""A pytest plugin that records the CPU seconds of each test: `--cpu-times FILE`.

On a small machine CPU time limits the suite, and unlike wall time it hardly depends on what else runs. A test is
charged for its fixtures and for all descendants of its process, running or reaped. Containers and orphaned processes
are not descendants, so they are not counted. The total is that of the whole run, with every worker's collection.
"""

from __future__ import annotations

import csv
import os
from collections import Counter
from collections.abc import Generator
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from cluster.libraries import process_tree

FILES_SHOWN = 10


def cpu_seconds() -> float:
    """Return the CPU seconds used so far by this process and its descendants."""
    seconds = sum(os.times()[:4])
    with suppress(ChildProcessError):
        # Raises if there is no child, which spares most tests any reading of /proc. Reaps nothing.
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        for child in process_tree.members(os.getpid())[1:]:
            with suppress(psutil.Error):
                seconds += sum(psutil.Process(child).cpu_times()[:4])
    return seconds


class Meter:
    """Adds `cpu_s` to each test's last report, in the process that runs the test."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self) -> None:
        self.before_s = cpu_seconds()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if report.when == "teardown":
            report.cpu_s = max(0.0, cpu_seconds() - self.before_s)  # an orphan takes its time with it
        return report


class Table:
    """Appends a row as each test ends, so that an interrupted run keeps its measurements."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.phases: dict[str, list[pytest.TestReport]] = {}
        self.by_file: Counter[str] = Counter()
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("cpu_s\twall_s\toutcome\ttest\n", "utf-8")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.phases.setdefault(report.nodeid, []).append(report)
        if report.when in ("setup", "call"):
            return
        cpu_s = getattr(report, "cpu_s", 0.0)  # the report of a crashed worker has none
        phases = self.phases.pop(report.nodeid)
        outcome = next((phase.outcome for phase in phases if not phase.passed), "passed")
        self.by_file[report.fspath] += cpu_s
        with self.file.open("a", encoding="utf-8") as rows:
            rows.write(f"{cpu_s:.2f}\t{sum(phase.duration for phase in phases):.2f}\t{outcome}\t{report.nodeid}\n")

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        total_s, tests_s = cpu_seconds(), self.by_file.total()
        terminalreporter.section(f"{total_s:.0f} CPU seconds; each test is in {self.file}")
        terminalreporter.line(f"{total_s - tests_s:6.1f} s  start-up, collection and reporting")
        terminalreporter.line(f"{tests_s:6.1f} s  tests, of which:")
        for file, seconds in self.by_file.most_common(FILES_SHOWN):
            terminalreporter.line(f"{seconds:6.1f} s  {file}")


def outcomes(file: Path) -> dict[str, str]:
    """Return the outcome of each test in a table."""
    lines = file.read_text("utf-8").splitlines() if file.exists() else []
    return {row["test"]: row["outcome"] for row in csv.DictReader(lines, delimiter="\t")}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--cpu-times", type=Path, metavar="FILE", help="write each test's CPU seconds to this TSV file")


def pytest_configure(config: pytest.Config) -> None:
    if file := config.getoption("--cpu-times"):
        config.pluginmanager.register(Meter())
        if not hasattr(config, "workerinput"):
            config.pluginmanager.register(Table(file.absolute()))
