"""The outcomes of `fencepost check` as JUnit XML, with one test case per history."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from fencepost.gates.histories.outcome import LABELS, Outcome
from fencepost.output import junit
from fencepost.output.summary import Summary
from fencepost.results.gap import Gap, Kind
from fencepost.results.of_run import result_of
from fencepost.results.result import Result
from fencepost.results.stored_results import results_of


def write(path: Path, outcomes: Iterable[Outcome]) -> None:
    """Write the file. Raises OSError."""
    result = Result(children=list(map(_result, outcomes)), name="fencepost check")
    junit.write(path, Summary(result, result.verdict))


def _result(outcome: Outcome) -> Result:
    checked = results_of(outcome.document)
    result = result_of(checked)
    if ending := outcome.document.get("error") or outcome.document.get("cut_short"):
        result = replace(result, gaps=[Gap(Kind.of(outcome.code), ending), *result.gaps])
    message = "".join(outcome.reasons[:1]).partition("\n")[0]
    status = LABELS[outcome.code]
    return replace(result, status=status, message=message, seconds=checked.seconds, test_id=("check", outcome.path))
