"""`fencepost check` on histories of other tools."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec

import checker
from checker import formats
from checker.formats import Format, Target, detect
from checker.formats.edn import read_all
from checker.formats.files import plain_text
from checker.history import Event, History, HistoryError
from fencepost.exits import UserError
from fencepost.run_folder import RunFolder


class Reading(msgspec.Struct, frozen=True):
    """How a history is to be read. With a `model`, the search decides whether it is linearizable, and nothing else is
    checked; `independent` values are pairs [key, value]."""

    format: Format = Format.AUTO
    #: What `names` is made with, once a history turns out to need it.
    naming: tuple[Any, ...] = ()
    model: str | None = None
    independent: bool = False
    #: What the search may take.
    seconds: float = 60.0
    megabytes: int = 2000
    #: What the model is made with.
    settings: Mapping[str, Any] = msgspec.field(default_factory=dict)

    @property
    def names(self) -> formats.Names:
        return formats.Names(*self.naming)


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
) -> Reading:
    """From the command line. Raises UserError."""
    try:
        naming = _pairs("--map", maps), _pairs("--map-error", errors), token, key
        settings: dict[str, Any] = (
            {} if initial is None else {"first": next((value for _, value in read_all(initial)), None)}
        )
        if nil_unknown:
            settings["nil_is_unknown"] = True
        if settings and model is None:
            raise UserError("--initial and --nil-unknown are for --model register and cas-register")
        if model is not None:
            from fencepost.histories import models  # the search takes longer to load than most histories to check

            models.demand(model, settings, seconds, megabytes)
        return Reading(_format(format), naming, model, independent, seconds, megabytes, settings)
    except HistoryError as problem:
        raise UserError(str(problem)) from None


def _format(name: str) -> Format:
    try:
        return Format(name)
    except ValueError:
        raise UserError(f"--format: found {name!r}; {', '.join(Format)} are known") from None


def _pairs(option: str, words: Sequence[str]) -> Mapping[str, str]:
    found = {}
    for word in words:
        theirs, equals, ours = word.partition("=")
        if not (theirs and equals and ours):
            raise UserError(f"{option}: found {word!r}; THEIRS=OURS is needed, such as lock=acquire")
        found[theirs.removeprefix(":")] = ours
    return found


#: Histories in the folders of other tools, the one that says most first.
IN_FOLDERS = ("history.jsonl.gz", "history.edn", "history.txt", "jepsen.log", "history.json")


@contextmanager
def opened(path: Path) -> Iterator[Path]:
    """What the user named, ready to be read as often as one likes: a file, the folder of a run of ours, or what another
    tool left in its folder. Raises HistoryError."""
    if path.is_dir() and not RunFolder(path).history.exists():
        path = next((path / name for name in IN_FOLDERS if (path / name).exists()), path)
    with plain_text(path) as file:
        yield file


def is_foreign(path: Path, how: Reading) -> bool:
    """Whether the file takes more than reading our own format. An empty or missing one is left to our reader. Raises
    HistoryError for one of no known format."""
    if how.model is not None:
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
    """The verdict, and the events that it is about: none for a model. Raises HistoryError, UserError."""
    if how.model is not None:
        from fencepost.histories import models

        return models.check(path, how, options), ()
    records, odd = formats.read_file(path, how.format)
    warnings = (*odd, *(suspicion.words() for suspicion in formats.lint(records)))
    history = _history(path, records, how, warnings)
    return checker.check(history, claims, options), history.events


def _history(path: Path, records: Sequence[formats.Record], how: Reading, warnings: tuple[str, ...]) -> History:
    records, named = formats.numbered(records)
    try:
        events = formats.to_events(records, how.names)
    except HistoryError as problem:
        raise HistoryError(problem.problem, line=problem.line, path=str(path)) from None
    try:
        return History.of(events, (*warnings, *named))
    except HistoryError as problem:
        # It counts events, and records may begin on any line.
        line = None if problem.line is None else records[problem.line - 1].line
        raise HistoryError(problem.problem, line=line, path=str(path)) from None


def suspicions(path: Path, format: str) -> list[str]:
    """What `lint` has to say, a line each. Raises HistoryError, UserError."""
    return [suspicion.words() for suspicion in formats.lint(formats.read_file(path, _format(format))[0])]


def export(path: Path, format: str, target: str, options: checker.Options | None = None) -> Iterator[str]:
    """The history in another format, in parts. Raises HistoryError, UserError."""
    try:
        to = Target(target)
    except ValueError:
        raise UserError(f"--to: found {target!r}; {', '.join(Target)} are known") from None
    how = Reading(_format(format))
    history = (
        _history(path, formats.read_file(path, how.format)[0], how, ()) if is_foreign(path, how) else checker.read(path)
    )
    return formats.export(history, to, options)


def write(path: Path, parts: Iterable[str]) -> None:
    with path.open("w", encoding="utf-8") as file:
        file.writelines(parts)
