"""Records a suite's progress after each run, so that a killed suite can be resumed.

`store/suites/<name>/<time>/journal.jsonl` has a header line and then one line per run. A run's results stay in its own
directory and are read from there.
"""

from __future__ import annotations

import contextlib
import json
import logging
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from cluster.places.ownership_markers import Harness
from fencepost.basics.atomic_files import masked_json
from fencepost.basics.exits import Exit, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.suites.planning import Job
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result
from fencepost.results.stored_results import read_content, read_ending
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import last_suite, layout

logger = logging.getLogger(__name__)

FOLDER = "suites"
#: Up to 0.4.0, a journal listed a copied run for each failure of a test. This key of its results names the test.
COPY = "test_failure"
#: Marks a suite run without an end, all of whose violations have been filed.
_SETTLED = "settled"


@dataclass(frozen=True, slots=True)
class FinishedRun:
    """A finished run: its number, the index of its suite entry, and its end in seconds since the suite began."""

    number: int
    place: int
    at_s: float
    entry: SuiteRun


class Journal:
    """The journal of one suite run.

    `done` lists the runs that finished before an interruption. `budget_s` is the time budget; None runs each scenario
    once.
    """

    def __init__(
        self, path: Path | None, seed: int, budget_s: float | None = None, done: tuple[FinishedRun, ...] = ()
    ) -> None:
        self.path = path
        self.seed = seed
        self.budget_s = budget_s
        self.done = done
        #: Identifies the suite run, also after it is resumed.
        self.name = "" if path is None else "/".join(path.parent.parts[-2:])
        self.interrupted = False
        #: The message about the full disk that interrupted the suite run, if one did.
        self.shortage: str | None = None
        self._began_s = time.monotonic() - (done[-1].at_s if done else 0.0)

    def spent_s(self) -> float:
        """Return the seconds for which the suite has run, including those before an interruption."""
        return time.monotonic() - self._began_s

    @staticmethod
    def begin(folder: Path, name: str, seed: int, budget_s: float | None = None) -> Journal:
        """Start a journal. If the store is not writable, return one that writes nothing; each run reports the error."""
        try:
            journal = Journal(layout.create(folder / FOLDER, name, link=False).path / "journal.jsonl", seed, budget_s)
        except layout.StoreError as problem:
            logger.warning("the suite's journal cannot be written: %s", problem)
            return Journal(None, seed, budget_s)
        journal._write({"suite": name, "seed": seed, "budget_s": budget_s, "harness": str(Harness.this())})
        return journal

    @staticmethod
    def resume(folder: Path, name: str) -> Journal:
        """Reopen the suite's latest journal. Raises UserError if there is none or it is complete."""
        found = sorted((folder / FOLDER / layout.folder_name(name)).glob("*/journal.jsonl"))
        lines = _lines(found[-1]) if found else []
        if not lines or "seed" not in lines[0] or "end" in lines[-1]:
            raise UserError(f"{folder}: the suite {name!r} has no interrupted run to resume; omit --resume")
        ended = [line for line in lines[1:] if "place" in line]
        # Earlier journals have no numbers and no budget.
        done: dict[object, FinishedRun] = {}
        for number, line in enumerate(ended, 1):
            run = FinishedRun(line.get("number", number), line["place"], line["at_s"], _entry(line, folder))
            done.setdefault(run.entry.folder or number, run)
        _end_line(found[-1])
        journal = Journal(found[-1], lines[0]["seed"], lines[0].get("budget_s"), tuple(done.values()))
        journal._write({"harness": str(Harness.this())})
        return journal

    def add(self, job: Job, at_s: float, entry: SuiteRun) -> None:
        known = {
            "file": str(entry.file),
            "scenario": entry.name,
            "status": str(entry.status),
            "message": entry.message,
            "seconds": entry.seconds,
            "disturbed": entry.disturbed,
            "planted": entry.planted,
            "folder": None if entry.folder is None else str(entry.folder),
        }
        self._write({"number": job.number, "place": job.place, "at_s": at_s, **known})

    def end(self, exit_code: int) -> None:
        """Mark the suite run as complete. An interrupted one stays open for `resume`."""
        self._write({_SETTLED if self.interrupted else "end": exit_code})

    def _write(self, line: Mapping[str, Any]) -> None:
        if self.path is None:
            return
        try:
            with self.path.open("a", encoding="utf-8", errors="backslashreplace") as file:
                file.write(masked_json(line) + "\n")
        except OSError as problem:  # the results so far still count
            logger.warning("the suite's journal cannot be written: %s: %s", self.path, problem)
            self.path = None


@dataclass(frozen=True, slots=True)
class PastSuiteRun:
    """A summary of an earlier suite run: how many of its finished runs passed, and what it left open."""

    name: str
    time: str
    passed: int
    runs: int
    result: Result


def last(folder: Path) -> PastSuiteRun | None:
    """Return the most recently started suite run in a store, if any."""
    found = max((folder / FOLDER).glob("*/*/journal.jsonl"), key=lambda path: path.parent.name, default=None)
    lines = [] if found is None else _lines(found)
    if found is None or not lines or "suite" not in lines[0]:
        return None
    runs = [line.get("status") for line in lines if "place" in line]
    reasons = last_suite.gaps(found.parent)
    code = lines[-1].get("end")
    if not reasons and code not in (Exit.VALID, Exit.VIOLATED):  # early releases stored only the exit code
        reasons = ("the suite has not finished" if code is None else "the suite has no verdict",)
    result = Result(gaps=[Gap(Kind.INCOMPLETE, reason) for reason in reasons])
    return PastSuiteRun(str(lines[0]["suite"]), found.parent.name, runs.count(Status.PASSED), len(runs), result)


@dataclass(frozen=True, slots=True)
class Abandoned:
    """The journal of a killed suite run, with the number of its finished `runs`."""

    path: Path
    runs: int

    @property
    def name(self) -> str:
        return Journal(self.path, 0).name

    @property
    def stamp(self) -> str:
        """The second in which it began, as in the name of a run's directory."""
        return "".join(self.path.parent.name.partition("Z")[:2])

    def settle(self) -> None:
        """Record that its violations have been filed. It can still be resumed."""
        with contextlib.suppress(OSError):
            _end_line(self.path)
            Journal(self.path, 0)._write({_SETTLED: None})


def abandoned(folder: Path) -> Iterator[Abandoned]:
    """Yield the killed suite runs of a store that have not been settled."""
    for path in sorted((folder / FOLDER).glob("*/*/journal.jsonl")):
        lines = _lines(path)
        if lines and not lines[-1].keys().isdisjoint(("end", _SETTLED)):
            continue
        harness = next((Harness.parse(str(line["harness"])) for line in reversed(lines) if "harness" in line), None)
        if harness is None:  # earlier releases settled nothing, so their older journals are history
            is_due = path == max(path.parent.parent.glob("*/journal.jsonl"))
        else:  # this process runs one suite at a time
            is_due = harness == Harness.this() or not harness.alive()
        if is_due:
            yield Abandoned(path, len({line.get("number", line["at_s"]) for line in lines if "place" in line}))


def listed_runs(folder: Path) -> set[tuple[str, ...]]:
    """Return the directories of the finished runs of all suite runs in a store, as their last two parts."""
    lines = (line for path in (folder / FOLDER).glob("*/*/journal.jsonl") for line in _lines(path))
    return {Path(line["folder"]).parts[-2:] for line in lines if line.get("folder")}


def _end_line(path: Path) -> None:
    """End a line that was cut off when the suite was killed."""
    if not path.read_bytes().endswith(b"\n"):
        with path.open("a") as file:
            file.write("\n")


def _lines(path: Path) -> list[dict[str, Any]]:
    """Parse a journal, skipping a line that was cut off when the suite was killed."""
    found: list[dict[str, Any]] = []
    for line in path.read_text(encoding="utf-8", errors="replace").splitlines():
        with contextlib.suppress(ValueError):
            if isinstance(parsed := json.loads(line), dict):
                found.append(parsed)
    return found


def _entry(line: Mapping[str, Any], store: Path) -> SuiteRun:
    """Rebuild an entry from a journal line. Its run is looked up in `store`, which may have been moved."""
    entry = SuiteRun(
        Path(line["file"]),
        line["scenario"],
        Status(line["status"]),
        line["message"],
        seconds=line["seconds"],
        disturbed=line["disturbed"],
        planted=line["planted"],
    )
    if not line["folder"]:
        return entry
    run = store.joinpath(*Path(line["folder"]).parts[-2:])
    if copy := read_ending(RunFolder(run)).get(COPY):
        run = store / copy["test"]
    results = read_content(RunFolder(run))
    return replace(
        entry, results={**results, "run": {**results.get("run", {}), "folder": str(run)}} if results else None
    )
