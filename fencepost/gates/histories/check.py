"""`fencepost check`: a verdict on a recorded history."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

import checker
from checker import minimal_counterexample
from checker.check import COLUMN_CLAIMS, COLUMNS_BYTES_MIN
from checker.history import Event
from fencepost.basics import vocabulary
from fencepost.basics.atomic_files import write_text
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.histories import check_recordings, external_formats
from fencepost.gates.histories.check_options import Reading, Request
from fencepost.gates.histories.check_recordings import parse_share

# Scenarios and reports are imported on demand: they pull in every place and system, and Jinja.
if TYPE_CHECKING:
    from fencepost.output import report


def request(
    path: Path,
    claims: Sequence[str] | None,
    clock_error: str | None,
    tokens_span_keys: bool,
    reading: Reading | None = None,
    engine: str = checker.Engine.AUTO,
    settle: bool = True,
    jobs: int = 0,
) -> Request:
    """Build a `Request` from the options of `fencepost check`. Raises UserError, OptionsError.

    With `settle` False, the nodes' logs are not used to resolve operations of unknown outcome.
    """
    validate(claims, engine, jobs)
    if check_recordings.is_recording(path):
        return of_recording(check_recordings.recorded([path], clock_error), claims)
    path = RunFolder.context_of(path).path
    recorded = RunFolder(path).history
    if path.is_dir() and not recorded.exists():
        _refuse_lock_test(path)
        raise UserError(f"{path}: found a directory without {recorded.name}; expected a history or a run directory")
    options = checker.Options(
        clock_error=0.0 if clock_error is None else parse_share(clock_error), tokens_span_keys=tokens_span_keys
    )
    found = Request(
        path,
        claims or checker.DEFAULT_CLAIMS,
        options,
        reading=reading or Reading(),
        engine=checker.Engine(engine),
        jobs=jobs,
    )
    if not path.is_dir():
        return found
    return _with_run_options(found, claims, own_error=clock_error is not None, settle=settle)


def _with_run_options(request: Request, claims: Sequence[str] | None, *, own_error: bool, settle: bool) -> Request:
    """Return `request` with the history, claims and options of the run directory `request.path`. Raises UserError.

    `claims`, if given, replace the run's claims. With `own_error`, the request's clock error replaces the run's. If
    `settle` is False, the nodes' logs are not used to resolve operations of unknown outcome.
    """
    from fencepost.runs.analysis.stored_run import StoredRun

    run = StoredRun(RunFolder(request.path))
    request = msgspec.structs.replace(request, path=run.folder.history, cut_short=run.cut_short)
    if not run.has_rules:
        return request
    if request.reading.layout.time_unit not in (None, "ns"):  # every lease would seem to have expired
        raise UserError(f"{run.folder.path}: a run's times are in ns; omit --time-unit")
    options = run.options
    warnings: tuple[str, ...] = ()
    if request.options.tokens_span_keys:
        options = replace(options, tokens_span_keys=True)
    elif run.tokens_span_keys is None:
        warnings = (
            f"it is unknown whether the tokens of {run.scenario.system} increase across keys, so fencing is checked "
            "per key (use --tokens-span-keys if they do)",
        )
    if own_error:
        options = replace(options, clock_error=request.options.clock_error)
    if not settle:
        options = replace(options, settle=False)
    return msgspec.structs.replace(request, claims=claims or run.claims, options=options, run=run, warnings=warnings)


def validate(claims: Sequence[str] | None, engine: str, jobs: int) -> None:
    """Raise UserError for options that are wrong for any history."""
    if claims is not None and not claims:
        raise UserError(f"--claims is empty; expected some of {', '.join(checker.CLAIMS)}")
    if jobs < 0:
        raise UserError(f"--jobs: found {jobs}; expected a number of processes, or 0 to choose automatically")
    external_formats.choice("--engine", engine, checker.Engine)


def _refuse_lock_test(path: Path) -> None:
    """Raise UserError, naming a run to check instead, if `path` is the directory of a `fencepost test`."""
    from fencepost.results.lock_test import read_test

    if (test := read_test(path)) is not None:
        case = next((failure.folder for failure in test.failures if failure.folder), "cases/CASE")
        raise UserError(f"{path}: found a `fencepost test` directory; expected one run, such as {path / case}")


def of_recording(recorded: check_recordings.RecordingCheck, claims: Sequence[str] | None) -> Request:
    """Build the request for a recording or logs. By default, all applicable claims are checked."""
    options = checker.Options(clock_error=recorded.assumptions.clock_error)
    return Request(recorded.paths[0], claims or (), options, recorded=recorded)


def check(request: Request, events_wanted: bool = True) -> tuple[checker.Results, Sequence[Event]]:
    """Check the requested history, and return the results and its events.

    Without `events_wanted` the events may be omitted, which is much faster. Raises HistoryError, OptionsError,
    UserError.
    """
    if request.run is not None and not _needs_other_engine(request, events_wanted):
        from fencepost.runs.analysis.record import Rules

        history = checker.read(request.path)
        results = request.run.judge(history, Rules(tuple(request.claims), request.options))
        events: Sequence[Event] = history.events
    else:
        results, events = _check(request, events_wanted)
        small = sum(results.operations.values()) <= minimal_counterexample.OPERATIONS_MAX_FOR_PARTS
        if "linearizable" in results.violated and request.reading.model is None and small:
            results = minimal_counterexample.with_parts(results, _history(request, events), request.options)
    warnings = (*results.warnings, *request.warnings)
    if request.run is not None and request.reading.model is not None:
        warnings += tuple(_beside_the_model(request.run.results, results))
    elif request.run is not None and request.options == request.run.options:
        warnings += tuple(request.run.disagreements(results))
    return replace(results, warnings=warnings), events


def _beside_the_model(stored: checker.Results | None, results: checker.Results) -> Iterator[str]:
    """Yield a warning if a search against a model has another verdict than the run, which has its own claims."""
    if stored is not None and stored.verdict is not results.verdict:
        violated = f" (violated: {vocabulary.checks(stored.violated)})" if stored.violated else ""
        yield f"the run's stored verdict is {stored.verdict}{violated}; for the run's own checks, omit --model"


def _needs_other_engine(request: Request, events_wanted: bool) -> bool:
    """Return whether to search against a model, or to let the engine for long histories decide the claims."""
    long = request.engine is checker.Engine.COLUMNS or request.path.stat().st_size >= COLUMNS_BYTES_MIN
    columns = long and not events_wanted and set(request.claims) <= set(COLUMN_CLAIMS)
    if columns and request.run is not None and request.run.wire:  # only `judge` allows for the proxy's delays
        columns = False
    return columns or external_formats.is_foreign(request.path, request.reading)


def _history(request: Request, events: Sequence[Event]) -> checker.History:
    if events:
        return checker.History.of(events)
    return checker.read(request.path)


def write_parts(results: checker.Results, request: Request, events: Sequence[Event], folder: Path) -> Iterator[str]:
    """Write the smallest invalid sub-history of each `linearizable` finding, and yield its line. Raises OSError."""

    history = _history(request, events)
    results = minimal_counterexample.with_parts(results, history, request.options)
    judged = minimal_counterexample.judged_history(history, request.options)
    findings = results.claims["linearizable"].findings if "linearizable" in results.claims else ()
    folder.mkdir(parents=True, exist_ok=True)
    for number, finding in enumerate(findings, 1):
        if part := minimal_counterexample.of_finding(finding, judged):
            path = folder / f"linearizable-{number}.jsonl"
            path.write_bytes(msgspec.json.Encoder().encode_lines(part))
            yield f"part        {path}"


def _check(request: Request, events_wanted: bool) -> tuple[checker.Results, Sequence[Event]]:
    if request.recorded is not None:
        return request.recorded.check(request.claims, events_wanted=events_wanted)
    if external_formats.is_foreign(request.path, request.reading):
        return external_formats.check(request.path, request.reading, request.claims, request.options)
    if not events_wanted:
        return checker.check_file(request.path, request.claims, request.options, request.engine, request.jobs), ()
    history = checker.read(request.path)
    return checker.check(history, request.claims, request.options), history.events


def about(request: Request) -> report.RunInfo:
    """Return the header of a check's HTML report: its title, details such as the seed, and any warnings."""
    from fencepost.output import report

    path = request.name or request.path
    facts = {"history": str(path), "clock error": f"{request.options.clock_error:.3g}"}
    title = path.name
    if request.run is not None:
        about = request.run.record or request.run.scenario
        title, facts = about.name, {"system": about.system, "seed": str(about.seed), **facts}
    return report.RunInfo(
        title=title,
        facts=facts,
        notices=[]
        if request.cut_short is None
        else [f"This report covers only what was recorded: {request.cut_short}."],
        minimums=request.options.coverage,
        wire=() if request.run is None else request.run.wire,
        folder=None if request.run is None else request.run.folder,
        options=request.options,
    )


def write_report(path: Path, events: Sequence[Event], results: dict[str, object], request: Request) -> Iterator[str]:
    """Write the report and yield a line with its path. Raises UserError."""
    from fencepost.runs.analysis import analysis

    warning = analysis.write_report(path, events, results, about(request))
    if warning is not None:
        raise UserError(f"{path}: {warning}")
    yield f"report      {path}"


def draw(results: checker.Results, folder: Path) -> Iterator[str]:
    """Draw each finding that cites operations as `<claim>-<number>.svg`, and yield its line. Raises OSError."""
    from checker.explain import svg_drawing

    folder.mkdir(parents=True, exist_ok=True)
    for claim, result in results.claims.items():
        for number, finding in enumerate((found for found in result.findings if found.operations), 1):
            path = folder / f"{claim}-{number}.svg"
            write_text(path, svg_drawing.draw(finding))
            yield f"drawing     {path}"
