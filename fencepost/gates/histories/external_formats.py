"""Checks, lints and converts histories in the formats of other tools, such as Jepsen and Porcupine."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import checker
from checker import formats
from checker.formats import Format, Target, detect, key_and_client_inference
from checker.formats.edn import read_all
from checker.formats.input_decoding import plain_text
from checker.formats.mapping import own_events
from checker.history import Event, History, HistoryError, paused_collector
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.histories.check_options import Reading
from fencepost.gates.histories.discovery import IN_FOLDERS


def reading(
    format: str,
    maps: Sequence[str],
    errors: Sequence[str],
    token: str | None,
    key: str,
    model: str | None,
    independent: bool,
    seconds: float,
    megabytes: int,
    initial: str | None = None,
    nil_unknown: bool = False,
    fields: Sequence[str] = (),
    time_unit: str | None = None,
) -> Reading:
    """Convert the options of `fencepost check` to the settings for reading a history. Raises UserError."""
    try:
        names = formats.Names(_pairs("--map", maps), _pairs("--map-error", errors), token, key)
        layout = formats.Layout(_pairs("--map-field", fields), time_unit)
        settings: dict[str, Any] = (
            {} if initial is None else {"first": next((value for _, value in read_all(initial)), None)}
        )
        if nil_unknown:
            settings["nil_is_unknown"] = True
        if settings and model is None:
            raise UserError("--initial and --nil-unknown are for --model register and cas-register")
        if model is not None:
            from fencepost.gates.histories import model_search

            model_search.validate(model, settings, seconds, megabytes)
        return Reading(_format(format), names, model, independent, seconds, megabytes, settings, layout)
    except HistoryError as problem:
        raise UserError(str(problem)) from None


def _format(name: str) -> Format:
    try:
        return Format(name)
    except ValueError:
        raise UserError(f"--format: found {name!r}; expected one of {', '.join(Format)}") from None


def _pairs(option: str, words: Sequence[str]) -> Mapping[str, str]:
    found = {}
    for word in words:
        theirs, equals, ours = word.partition("=")
        if not (theirs and equals and ours):
            raise UserError(f"{option}: found {word!r}; expected THEIRS=OURS, such as lock=acquire")
        found[theirs.removeprefix(":")] = ours
    return found


@contextmanager
def opened(path: Path) -> Iterator[Path]:
    """Yield the path of the history as an uncompressed text file. Raises HistoryError.

    For another tool's directory, the history inside it is used. A Fencepost run directory is yielded unchanged.
    """
    if path.is_dir() and not RunFolder(path).history.exists():
        path = next((path / name for name in IN_FOLDERS if (path / name).exists()), path)
    with plain_text(path) as file:
        yield file


def is_foreign(path: Path, how: Reading) -> bool:
    """Return whether the file must be converted from another format or checked against a model.

    An empty or missing file gives False, so that the native reader reports it. Raises HistoryError for an unknown
    format.
    """
    if how.model is not None or how.layout != formats.Layout():
        return True
    if how.format is not Format.AUTO:
        return how.format is not Format.JSONL
    try:
        return detect(path) is not Format.JSONL
    except HistoryError:
        if path.is_file() and path.stat().st_size:
            raise
        return False


def check(
    path: Path, how: Reading, claims: Sequence[str], options: checker.Options
) -> tuple[checker.Results, Sequence[Event]]:
    """Check another tool's history, and return the results and the events. Raises HistoryError, UserError.

    A linearizability check against a model (`--model`) returns no events.
    """
    if how.model is not None:
        from fencepost.gates.histories import model_search

        return model_search.check(path, how, options), ()
    with paused_collector():
        records, odd = formats.read_file(path, how.format, how.layout)
        warnings = (*odd, *(suspicion.describe() for suspicion in formats.lint(records)))
        history = _history(path, records, how, warnings)
        del records  # the collector need not scan them during the check
    return checker.check(history, claims, options), history.events


def _history(path: Path, records: Sequence[formats.Record], how: Reading, warnings: tuple[str, ...]) -> History:
    # Rewriting the numbers of our own format, as spreadsheets and data frames do, must not change its meaning.
    rewritten = how.layout.time_unit is not None or any(
        float in map(type, [record.fields.get(name) for record in records]) for name in ("index", "time", "process")
    )
    if rewritten and how.names == formats.Names() and (own := own_events(records)):
        with suppress(HistoryError):  # the general reading below fills in what is missing, or reports it
            return History.of(own, warnings)
    records, named = formats.numbered(key_and_client_inference.with_clients(records))
    records, guesses = key_and_client_inference.with_locks_in_values(records, how.names, tokens=True)
    try:
        events = formats.to_events(records, how.names)
    except HistoryError as problem:
        raise HistoryError(problem.problem, line=problem.line, path=str(path)) from None
    try:
        return History.of(events, (*warnings, *named, *guesses))
    except HistoryError as problem:
        # The error counts events, but a record can start on any line.
        line = None if problem.line is None else records[problem.line - 1].line
        raise HistoryError(problem.problem, line=line, path=str(path)) from None


def suspicions(path: Path, format: str) -> list[str]:
    """Return the warnings about a history that `fencepost lint` prints. Raises HistoryError, UserError."""
    return [suspicion.describe() for suspicion in formats.lint(formats.read_file(path, _format(format))[0])]


def export(path: Path, format: str, target: str, options: checker.Options | None = None) -> Iterator[str]:
    """Return the history in another format, in chunks. Raises HistoryError, UserError."""
    try:
        to = Target(target)
    except ValueError:
        raise UserError(f"--to: found {target!r}; expected one of {', '.join(Target)}") from None
    how = Reading(_format(format))
    history = (
        _history(path, formats.read_file(path, how.format)[0], how, ()) if is_foreign(path, how) else checker.read(path)
    )
    return formats.export(history, to, options)


def write(path: Path, parts: Iterable[str]) -> None:
    with path.open("w", encoding="utf-8") as file:
        file.writelines(parts)
