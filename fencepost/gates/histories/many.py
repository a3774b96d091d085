"""`fencepost check` on many histories: checks them in parallel, and prints a line for each and a summary."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import typer

from checker import HistoryError, OptionsError
from checker.parallel import as_finished, usable_cpus
from fencepost.basics.exits import Exit, UserError, worst
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.gates.histories import check as checking
from fencepost.gates.histories import external_formats
from fencepost.gates.histories.check_options import Request
from fencepost.gates.histories.discovery import Histories
from fencepost.gates.histories.outcome import LABELS, Outcome
from fencepost.output.console import verdicts
from fencepost.output.console.progress_line import ProgressLine

_COLOURS = {Exit.VALID: "green", Exit.VIOLATED: "red"}
_VERDICTS = {Exit.VALID: "valid", Exit.VIOLATED: "invalid"}


def check(
    found: Histories, request_for: Callable[[Path], Request], jobs: int, *, quiet: bool, err: bool
) -> list[Outcome]:
    """Check each history, and print the outcomes in the given order. With `err`, print to stderr.

    Raises OptionsError, since wrong options concern every history.
    """
    started, paths = time.perf_counter(), found.paths
    width = min(max(len(str(path)) for path in paths), verdicts.width() // 2)
    finished: dict[int, Outcome] = {}
    outcomes: list[Outcome] = []
    results = as_finished(partial(_check_one, request_for), paths, jobs or usable_cpus())
    with ProgressLine(quiet=quiet) as progress, closing(results):
        for number, result in results:
            if isinstance(result, OptionsError):
                raise result
            died = {"error": "the process that checked it was killed, perhaps for lack of memory"}
            finished[number] = result or Outcome(str(paths[number]), Exit.HARNESS, died)
            while len(outcomes) in finished:
                outcomes.append(finished.pop(len(outcomes)))
                if not quiet or outcomes[-1].code is not Exit.VALID:
                    progress.clear()
                    verdicts.show([_line(outcomes[-1], width)], err=err)
            progress.show(f"checked {len(outcomes) + len(finished):,} of {len(paths):,} histories")
    verdicts.show(_summary(outcomes, found.ignored, time.perf_counter() - started), err=err)
    return outcomes


def _check_one(request_for: Callable[[Path], Request], history: Path) -> Outcome | OptionsError:
    try:
        with external_formats.opened(history) as path:
            request = request_for(path)
            return Outcome.of(history, checking.check(request, events_wanted=False)[0], request.cut_short)
    except OptionsError as problem:
        return problem
    except (HistoryError, UserError, OSError) as problem:
        return Outcome(str(history), Exit.BAD_INPUT, {"error": str(problem)})
    except Exception as problem:
        from fencepost.scenario.syntax.yaml_document import ScenarioError

        if isinstance(problem, ScenarioError):
            return Outcome(str(history), Exit.BAD_INPUT, {"error": str(problem)})
        return Outcome(str(history), Exit.HARNESS, {"error": f"{type(problem).__name__}: {problem}"})


def _line(outcome: Outcome, width: int) -> str:
    if reasons := outcome.reasons:
        detail = reasons[0]
        if detail.startswith(tuple(outcome.path + after for after in "/,:")):
            detail = detail.removeprefix(outcome.path).lstrip("/,: ")
    else:
        detail = f"{sum(outcome.document['operations'].values()):,} operations"
    label = typer.style(f"{LABELS[outcome.code]:<12}", fg=_COLOURS.get(outcome.code, "yellow"))
    return label + _one_line(f"{outcome.path:<{width}}  " + detail.partition("\n")[0])


def _one_line(text: str) -> str:
    return escape_controls(text).replace("\n", "\\n")


def _summary(outcomes: Sequence[Outcome], ignored: Sequence[Path], seconds: float) -> Iterator[str]:
    yield ""
    warned: dict[str, list[str]] = {}
    for outcome in outcomes:
        for warning in outcome.document.get("warnings", ()):
            warned.setdefault(warning, []).append(outcome.path)
    for warning, paths in list(warned.items())[: verdicts.FINDINGS_MAX]:
        yield verdicts.row("warning", _one_line(f"{_some(paths)}: {warning}"))
    if (more := len(warned) - verdicts.FINDINGS_MAX) > 0:
        yield verdicts.row("warning", f"and {more:,} more; --json lists them")
    yield from ignored_lines(ignored)
    counts = ", ".join(f"{count:,} {name}" for name, count in _counts(outcomes).items() if count)
    yield verdicts.last_line(document(outcomes, ignored)["verdict"], counts, seconds)


def ignored_lines(ignored: Sequence[Path]) -> list[str]:
    """Return the row that names the files which were not checked, if there are any."""
    return [verdicts.row("ignored", _one_line(_some(ignored)))] if ignored else []


def _some(paths: Sequence[object]) -> str:
    return f"{paths[0]} and {len(paths) - 1:,} more" if len(paths) > 1 else str(paths[0])


def _counts(outcomes: Sequence[Outcome]) -> dict[str, int]:
    counted = Counter(outcome.code for outcome in outcomes)
    return {name: counted[code] for code, name in LABELS.items()}


def document(outcomes: Sequence[Outcome], ignored: Sequence[Path]) -> dict[str, Any]:
    """Return the output of `--json`."""
    code = worst(outcome.code for outcome in outcomes)
    return {
        "verdict": _VERDICTS.get(code, "unknown"),
        "exit_code": int(code),
        "counts": _counts(outcomes),
        "histories": [{"path": one.path, "exit_code": int(one.code), **one.document} for one in outcomes],
        "ignored": [str(path) for path in ignored],
    }
