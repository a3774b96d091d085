"""Findings on disk. Each directory is a self-contained bug report, and a regression test for `fencepost suite`.

findings/f7c1e02a/finding.json    signature, counts per suite run, state
                  finding.md      the same, as Markdown
                  picture.svg     a diagram of the best example so far
                  history.jsonl   the part of its history that shows the violation
                  issue.md        the text for an issue tracker
                  repro.yaml, versions.json, requirements.txt, code/    copied from its run
"""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from checker.history import NEMESIS, Event, HistoryError, read
from fencepost import scenario as scenarios
from fencepost.atomic_files import document, write_json, write_text
from fencepost.findings import accepted, history_excerpt
from fencepost.findings.finding import Finding, Size, State, SuiteRunCounts
from fencepost.findings.signature import Signature, separate_bugs
from fencepost.report import explanation, timeline_drawing
from fencepost.run_folder import RunFolder
from fencepost.runs.results import bug_report
from fencepost.runs.results.bug_report import escaped
from fencepost.runs.results.caveats import below_floor
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario.reader import clock_error_of

#: Runs with these statuses are evidence of whether a bug still exists.
_VERDICTS = frozenset({Status.PASSED, Status.VIOLATION, Status.COVERAGE})


@dataclass
class Update:
    """The findings after a suite run. This is complete even if the findings directory could not be written."""

    #: All findings, by ID.
    known: dict[str, Finding]
    #: The IDs of the findings that each violating entry shows, by the entry's position.
    shown: dict[int, list[str]] = field(default_factory=dict)
    #: The IDs of the findings whose scenarios ran.
    counted: list[str] = field(default_factory=list)
    problem: str | None = None

    @contextlib.contextmanager
    def writing(self, folder: Path) -> Iterator[None]:
        try:
            yield
        except OSError as problem:
            self.problem = f"findings cannot be saved in {folder}: {problem.strerror or problem}"


def load(folder: Path) -> list[Finding]:
    """Return the stored findings, sorted by ID."""
    found = []
    for path in sorted(folder.glob("*/finding.json")):
        with contextlib.suppress(KeyError, TypeError, ValueError):  # an unrelated file with that name
            found.append(Finding.parse(document(path)))
    return found


def save(folder: Path, finding: Finding) -> None:
    """Write a finding's finding.json and finding.md. Raises OSError."""
    write_json(folder / finding.id / "finding.json", finding.to_dict())
    write_text(folder / finding.id / "finding.md", page(finding))


def update(folder: Path, entries: Sequence[Entry], time: str, suite: str = "", *, announce: bool = False) -> Update:
    """Update the stored findings with a suite run's results: those that occurred, and those that did not recur.

    If the suite run `suite` was resumed, its earlier counts are replaced. `announce` marks new findings for `--on-new`.
    """
    runs = {place: RunFolder(entry.folder) for place, entry in enumerate(entries) if entry.folder is not None}
    libraries = {place: _library(run) for place, run in runs.items()}
    result = Update({one.id: _migrated(one, folder, entries) for one in load(folder)})
    bugs = [
        (place, signature, replace(entries[place], results=part))
        for place, run in runs.items()
        if entries[place].status is Status.VIOLATION
        for part in separate_bugs(entries[place].results or {})
        if (signature := Signature.of(part, str(run.section("system").get("name", "")), libraries[place]))
    ]
    # Signatures with fewer faults come first, because they cover the others.
    for place, signature, entry in sorted(bugs, key=lambda bug: (len(bug[1].faults), bug[0])):
        result.shown.setdefault(place, []).append(_add(result, folder, signature, entry, runs[place]))
    for finding in result.known.values():
        seen = [place for place, names in result.shown.items() if finding.id in names]
        same_lock = (place for place in runs if libraries[place] == finding.signature.library and place not in seen)
        places = [*seen, *(place for place in same_lock if _could_show(entries[place], finding))]
        if not places:
            continue
        release, revision, server = _newest([runs[place] for place in seen or places])
        replaced = [night for night in finding.nights if suite and night.suite == suite]
        earlier = (night for night in finding.nights if night not in replaced)
        counts = SuiteRunCounts(time, len(places), len(seen), release, revision, server, suite)
        changed = replace(finding, nights=(*earlier, counts))
        if not any(night.seen for night in changed.nights):
            continue  # the run that showed it was deleted before the suite was resumed
        if announce and changed.state is State.NEW and not any(night.seen for night in replaced):
            changed = replace(changed, unannounced=True)
        result.known[finding.id] = changed
        result.counted.append(finding.id)
        with result.writing(folder):
            save(folder, changed)
    return result


def page(finding: Finding) -> str:
    """Return the text of `finding.md`."""
    first, last = (
        f"{night.time} in {escaped(night.label)}" if night.label else night.time
        for night in (finding.first, finding.last_seen)
    )
    seen, runs = sum(night.seen for night in finding.nights), sum(night.runs for night in finding.nights)
    return f"""# {escaped(finding.headline)}

![What happened](picture.svg)

{bug_report.steps(finding.steps)}

- signature: {escaped(finding.signature.describe())}
- first seen {first}
- last seen {last}
- seen in {seen} of {runs} runs of {escaped(", ".join(finding.scenarios))}
- this example: {finding.smallest.describe()}

To reproduce it:

    fencepost repro {finding.id}/repro.yaml --times 20
"""


def _newest(runs: Sequence[RunFolder]) -> tuple[str, str, str]:
    """Return the newest tested release, its revision and the newest server version among the runs.

    These determine whether a finding's acceptance has expired.
    """
    server = max((str(run.section("system").get("version", "")) for run in runs), key=accepted.version_key)
    subjects = filter(None, (run.subject() for run in runs))
    subject = max(subjects, key=lambda one: accepted.version_key(one.release), default=None)
    return (server, "", server) if subject is None else (subject.release, subject.revision or "", server)


def _could_show(entry: Entry, finding: Finding) -> bool:
    exercised = entry.status in _VERDICTS and not below_floor(entry.results)
    return entry.name in finding.scenarios and exercised and not entry.planted


def _library(run: RunFolder) -> str:
    library, subject = run.section("library"), run.subject()
    adapter = str(library.get("adapter") or library.get("name") or "")
    if subject is None or subject.kind in ("file", "server") or not (adapter or subject.kind == "image"):
        return adapter
    return f"{subject.name} via {adapter}" if adapter else subject.name


def _migrated(finding: Finding, folder: Path, entries: Sequence[Entry]) -> Finding:
    """Return the finding with the library added to its signature, if it was stored before signatures had one.

    The library is taken from a run of the same adapter. The finding keeps its ID.
    """
    stored = RunFolder(folder / finding.id)
    if finding.signature.library or stored.versions.exists():
        return finding
    try:
        adapter = scenarios.read(stored.repro).library
    except scenarios.ScenarioError:
        adapter = None
    for entry in entries:
        if entry.folder is not None and (library := _library(run := RunFolder(entry.folder))):
            same = entry.name in finding.scenarios if adapter is None else run.section("library").get("name") == adapter
            if same:
                return replace(finding, signature=replace(finding.signature, library=library), legacy_id=finding.id)
    return finding


def _add(result: Update, folder: Path, signature: Signature, entry: Entry, run: RunFolder) -> str:
    """Add a violating run to its finding, as the example if it is the best so far. Return the finding's ID."""
    violation = explanation.first_violation(entry.results or {})
    assert violation is not None
    try:
        events: Sequence[Event] = read(run.history).events
    except (HistoryError, OSError):
        events = ()
    told = explanation.explain_finding(*violation, events, clock_error_of(run))
    nodes = len({event.node for event in events if event.node is not None})
    faults = len({(event.value or {}).get("fault") for event in events if event.process == NEMESIS} - {None})
    size = Size(nodes, faults, len(told.cited))
    covering = (one for one in result.known.values() if one.signature.covers(signature))
    finding = next(covering, Finding(signature, told.headline, (), (), size))
    target = RunFolder(folder / finding.id)
    # An explanation that names a cause cites one more operation, but is worth more than a shorter one.
    better = (not told.has_cause, size.weight) < (not finding.has_cause, finding.smallest.weight)
    with result.writing(folder):
        if not finding.scenarios or better or not target.versions.exists():
            finding = replace(
                finding,
                smallest=size,
                headline=told.headline,
                steps=told.steps,
                meaning=tuple(told.meaning),
                run=f"{run.path.parent.name}/{run.path.name}",
                has_cause=told.has_cause,
            )
            _keep(run, entry.results or {}, events, told, target)
    result.known[finding.id] = replace(finding, scenarios=tuple(sorted({*finding.scenarios, entry.name})))
    return finding.id


def _keep(
    run: RunFolder,
    results: Mapping[str, Any],
    events: Sequence[Event],
    told: explanation.Explanation,
    target: RunFolder,
) -> None:
    """Replace a finding's example run. The files are staged first, so that a full disk leaves the old ones intact."""
    target.path.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.path, prefix=".draft-") as name:
        draft = RunFolder(Path(name))
        for file in filter(Path.is_file, (run.repro, run.versions, run.requirements, run.wire)):
            shutil.copy(file, draft.path)
        if run.code.is_dir():
            shutil.copytree(run.code, draft.code)
        if draft.repro.exists():  # the run's own text may be about its other violation
            bug_report.write(draft, results, events, clock_error_of(run))
        write_text(draft.path / "picture.svg", timeline_drawing.svg(told, alone=True))
        if events:
            history_excerpt.write(run, events, told, draft)
        for old in (target.code, target.path / "nodes"):
            shutil.rmtree(old, ignore_errors=True)
        for path in list(draft.path.iterdir()):
            path.replace(target.path / path.name)
