"""What keeps a verdict from being lost or changed: the watchdog, and analysis that may fail."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest
from rich.text import Text

from checker.chance_counts import ONE_HOLDER, FaultCounts
from checker.verdict import Verdict
from fencepost.output import report
from fencepost.output.console import verdicts
from fencepost.runs.analysis import analysis
from tests.fencepost import printed
from tests.fencepost.outcomes import outcome, results
from tests.fencepost.synthetic import chaos
from tests.patience import PATIENCE_S

HUNG = """
import sys, time
from pathlib import Path
from fencepost.runs.interrupts import watchdog
with watchdog(float(sys.argv[2]), Path(sys.argv[1])):
    time.sleep(float(sys.argv[3]))
"""


def test_a_run_that_hangs_is_ended_as_a_failure_of_the_harness_that_says_where(tmp_path: Path) -> None:
    log = tmp_path / "harness.log"
    result = subprocess.run(
        [sys.executable, "-c", HUNG, log, "3", "600"], capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )
    assert result.returncode == 255
    assert str(log) in result.stderr
    assert 'File "<string>", line 6' in log.read_text()


def test_a_run_that_ends_in_time_is_left_alone(tmp_path: Path) -> None:
    result = subprocess.run([sys.executable, "-c", HUNG, tmp_path / "log", "600", "0"], timeout=PATIENCE_S, check=False)
    assert result.returncode == 0


def test_a_picture_that_fails_is_told_and_changes_no_verdict(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(*_: object) -> str:
        raise ZeroDivisionError("no pixels")

    monkeypatch.setattr(report, "render", broken)
    end = outcome(results())
    words = analysis.write_report(tmp_path / "report.html", [], {}, analysis.run_info(end))
    assert words == "the report could not be written (ZeroDivisionError: no pixels)"
    assert list(tmp_path.iterdir()) == []
    assert end.exit == 0


def test_the_page_of_a_run_says_that_it_was_interrupted_or_that_the_harness_failed(tmp_path: Path) -> None:
    for end, words in (
        (outcome(results(), interrupted="SIGTERM"), "SIGTERM ended this run early"),
        (outcome(results(), failure="no port is free"), "no port is free"),
    ):
        path = tmp_path / "report.html"
        assert end.results is not None
        assert analysis.write_report(path, chaos(operations=9), end.results.to_dict(), analysis.run_info(end)) is None
        assert words in path.read_text()


@pytest.mark.parametrize(
    ("recorded", "verdict"), [(Verdict.VALID, "unknown"), (Verdict.UNKNOWN, "unknown"), (Verdict.INVALID, "invalid")]
)
def test_a_run_whose_harness_failed_is_never_valid(recorded: Verdict, verdict: str, tmp_path: Path) -> None:
    end = outcome(results(recorded), failure="no port is free")
    document = end.to_dict()
    assert document["verdict"] == verdict
    assert document["run"]["failure"] == "no port is free"
    text = printed.of_run(end)
    assert "no port is free" in text
    assert text.splitlines()[-1].startswith(verdict.upper())
    path = tmp_path / "report.html"
    assert analysis.write_report(path, chaos(operations=9), document, analysis.run_info(end)) is None
    assert f"<title>{verdict}" in path.read_text()


def test_coverage_tells_what_was_demanded_and_what_there_was() -> None:
    found = replace(results(), coverage={"kills": 0, "pauses": 0, "leader_changes": 2, "faults": 1})
    lines = [Text.from_ansi(line).plain for line in verdicts.results_lines(found, {"pauses": 1, "faults": 1})]
    assert "counts      pauses 0 (needs 1), faults 1 (needs 1), leader changes 2" in lines


def test_check_shows_the_chances_of_a_pass() -> None:
    counts = msgspec.convert({"kill": {"guarantees": {ONE_HOLDER: {"chances": 37}}}}, dict[str, FaultCounts])
    assert any("37" in line for line in verdicts.results_lines(replace(results(), chances=counts), {}, verbose=True))
