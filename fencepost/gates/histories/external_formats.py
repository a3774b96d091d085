"""Checks, lints and converts histories in the formats of other tools, such as Jepsen and Porcupine."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from enum import StrEnum
from pathlib import Path
from typing import Any, TypeVar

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

_Choice = TypeVar("_Choice", bound=StrEnum)


def model_settings(
    model: str | None, initial: str | None, nil_unknown: bool, seconds: float, megabytes: int
) -> dict[str, Any]:
    """Validate the options for `--model`, and return the model's arguments. Raises HistoryError, UserError."""
    settings: dict[str, Any] = {} if initial is None else {"first": next((one for _, one in read_all(initial)), None)}
    if nil_unknown:
        settings["nil_is_unknown"] = True
    if model is not None:
        from fencepost.gates.histories import model_search

        model_search.validate(model, settings, seconds, megabytes)
    elif settings:
        raise UserError("--initial and --nil-unknown are for --model register and cas-register")
    return settings


def choice(option: str, name: str, among: type[_Choice]) -> _Choice:
    try:
        return among(name)
    except ValueError:
        raise UserError(f"{option}: found {name!r}; expected one of {', '.join(among)}") from None


def pairs(option: str, words: Sequence[str] | None) -> Mapping[str, str]:
    found = {}
    for word in words or ():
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
    records, _ = formats.read_file(path, choice("--format", format, Format))
    return [suspicion.describe() for suspicion in formats.lint(records)]


def export(path: Path, format: str, target: str, options: checker.Options | None = None) -> Iterator[str]:
    """Return the history in another format, in chunks. Raises HistoryError, UserError."""
    to = choice("--to", target, Target)
    how = Reading(choice("--format", format, Format))
    history = (
        _history(path, formats.read_file(path, how.format)[0], how, ()) if is_foreign(path, how) else checker.read(path)
    )
    return formats.export(history, to, options)


def write(path: Path, parts: Iterable[str]) -> None:
    with path.open("w", encoding="utf-8") as file:
        file.writelines(parts)
