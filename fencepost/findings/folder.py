"""Findings on disk, a folder each, which can be committed: `fencepost suite FOLDER` then keeps each bug dead.

findings/7c1e02ab/finding.json    signature, nights, rates
                  finding.md      headline, steps, commands
                  picture.svg     the drawing
                  repro.yaml      the smallest run so far that showed it
                  history.jsonl   its operations in question
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import msgspec

from checker.history import NEMESIS, Event, HistoryError, read
from fencepost.files import document, write_json, write_text
from fencepost.findings.finding import Finding, Night, Size
from fencepost.findings.signature import Signature
from fencepost.report import picture, story
from fencepost.run_folder import RunFolder
from fencepost.runs.entry import Entry
from fencepost.runs.outcome import Status
from fencepost.scenario.reader import clock_error_of

#: What says something about whether a bug is still there.
_VERDICTS = frozenset({Status.PASSED, Status.VIOLATION, Status.COVERAGE})


def load(folder: Path) -> list[Finding]:
    """All that are there, by their names."""
    found = []
    for path in sorted(folder.glob("*/finding.json")):
        with contextlib.suppress(KeyError, TypeError, ValueError):  # somebody else's file of that name
            found.append(Finding.parse(document(path)))
    return found


def update(folder: Path, entries: Sequence[Entry], time: str) -> dict[int, Finding]:
    """Write down what a suite has found, and what it has not found again. The findings that its entries show, by their
    places. Raises OSError."""
    known = {finding.id: finding for finding in load(folder)}
    shown: dict[int, str] = {}
    signatures = {place: found for place, entry in enumerate(entries) if (found := _signature(entry)) is not None}
    # Those under the fewest faults first: they cover the others.
    for place, signature in sorted(signatures.items(), key=lambda item: (len(item[1].faults), item[0])):
        same = next((one for one in known.values() if one.signature.covers(signature)), None)
        told, size = _story(entries[place])
        if same is None:
            known[signature.id] = same = Finding(signature, told.headline, (), (), size)
        if not same.scenarios or size.weight < same.smallest.weight:
            run = entries[place].folder
            assert run is not None
            same = replace(
                same,
                smallest=size,
                headline=told.headline,
                steps=told.steps,
                meaning=tuple(told.meaning),
                run=f"{run.parent.name}/{run.name}",
            )
            _keep(folder / same.id, entries[place], told)
        names = tuple(sorted({*same.scenarios, entries[place].name}))
        known[same.id] = replace(same, scenarios=names)
        shown[place] = same.id
    for finding in known.values():
        runs = [
            place
            for place, entry in enumerate(entries)
            if entry.name in finding.scenarios and entry.status in _VERDICTS and not entry.planted
        ]
        if runs:
            seen = sum(shown.get(place) == finding.id for place in runs)
            night = Night(time, len(runs), seen, _version(entries[runs[0]]))
            known[finding.id] = changed = replace(finding, nights=(*finding.nights, night))
            write_json(folder / finding.id / "finding.json", changed.to_dict())
            write_text(folder / finding.id / "finding.md", page(changed))
    return {place: known[name] for place, name in shown.items()}


def page(finding: Finding) -> str:
    """`finding.md`: what a reader of the repository needs."""
    first, last = finding.first, finding.last_seen
    steps = "\n".join(
        f"{number}. {step.time / 1e9:.3f} s: **{step.what}**{step.more}" for number, step in enumerate(finding.steps, 1)
    )
    return f"""# {finding.headline}

![What happened](picture.svg)

{steps}

`{finding.signature.words()}`

- first seen {first.time}{f" in {first.version}" if first.version else ""}, last {last.time}
- in {sum(night.seen for night in finding.nights)} of {sum(night.runs for night in finding.nights)} runs of \
{", ".join(finding.scenarios)}
- the smallest run that showed it: {finding.smallest.words()}

See it again, twenty times:

    fencepost repro {finding.id}/repro.yaml --times 20
"""


def _signature(entry: Entry) -> Signature | None:
    if entry.status is not Status.VIOLATION or entry.results is None or entry.folder is None:
        return None
    return Signature.of(entry.results, str(_system(entry).get("name", "")))


def _system(entry: Entry) -> Mapping[str, object]:
    found = {} if entry.folder is None else RunFolder(entry.folder).recorded().get("system")
    return found if isinstance(found, Mapping) else {}


def _version(entry: Entry) -> str:
    return str(_system(entry).get("version", ""))


def _story(entry: Entry) -> tuple[story.Story, Size]:
    assert entry.results is not None
    assert entry.folder is not None
    found = story.chosen(entry.results)
    assert found is not None
    try:
        events: Sequence[Event] = read(RunFolder(entry.folder).history).events
    except (HistoryError, OSError):
        events = ()
    told = story.tell(*found, events, clock_error_of(RunFolder(entry.folder)))
    nodes = len({event.node for event in events if event.node is not None})
    faults = len({(event.value or {}).get("fault") for event in events if event.process == NEMESIS} - {None})
    return told, Size(nodes, faults, len(told.cited))


def _keep(folder: Path, entry: Entry, told: story.Story) -> None:
    """What shows it, from the run that does so with the least."""
    assert entry.folder is not None
    folder.mkdir(parents=True, exist_ok=True)
    run = RunFolder(entry.folder)
    if run.repro.is_file():
        shutil.copyfile(run.repro, folder / "repro.yaml")
    write_text(folder / "picture.svg", picture.svg(told, alone=True))
    with contextlib.suppress(HistoryError, OSError):
        events = _in_question(read(run.history).events, told)
        (folder / "history.jsonl").write_bytes(b"".join(msgspec.json.encode(event) + b"\n" for event in events))


def _in_question(events: Sequence[Event], told: story.Story) -> list[Event]:
    """The operations that the story cites, and what the nemesis did meanwhile."""
    cited, kept, open_processes = set(told.cited), [], set()
    for event in events:
        if event.process == NEMESIS:
            if event.time <= told.end:
                kept.append(event)
        elif event.type == "invoke":
            if event.index in cited:
                open_processes.add(event.process)
                kept.append(event)
        elif event.process in open_processes:
            open_processes.discard(event.process)
            kept.append(event)
    return [msgspec.structs.replace(event, index=index) for index, event in enumerate(kept)]
