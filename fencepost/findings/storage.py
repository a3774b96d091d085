"""Findings on disk. Each directory is a self-contained bug report, and a regression test for `fencepost suite`.

findings/f7c1e02a/finding.json    signature, counts per suite run, state
                  finding.md      the same, as Markdown
                  picture.svg     a diagram of the best example so far
                  history.jsonl   the part of its history that shows the violation
                  issue.md        the text for an issue tracker
                  repro.yaml, versions.json, requirements.txt, code/, nodes/*/*.log    copied from its run
"""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from pathlib import Path

from fencepost import scenario as scenarios
from fencepost.atomic_files import document, write_json, write_text
from fencepost.findings import accepted
from fencepost.findings.example import Example
from fencepost.findings.finding import Finding, Size, State, SuiteRunCounts
from fencepost.findings.sightings import Sighting
from fencepost.findings.signature import Signature
from fencepost.findings.violations import Violation
from fencepost.report.bug_entry import escaped
from fencepost.run_folder import RunFolder
from fencepost.runs.results import bug_report
from fencepost.runs.results.result_entry import Entry

#: A violation, and the run that showed it.
_Seen = tuple[Sighting, Violation]


@dataclass
class Update:
    """The findings after a suite run. This is complete even if the findings directory could not be written."""

    #: All findings, by ID.
    known: dict[str, Finding]
    #: The finding's ID and the claim of each violation, by the position of its entry.
    shown: dict[int, list[tuple[str, str]]] = field(default_factory=dict)
    #: The IDs of the findings whose scenarios ran.
    counted: list[str] = field(default_factory=list)
    problem: str | None = None
    #: By finding: the IDs under which earlier releases would have counted its violations.
    once_part_of: dict[str, set[str]] = field(default_factory=dict)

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
    sightings = [Sighting(place, one, RunFolder(one.folder)) for place, one in enumerate(entries) if one.folder]
    result = Update({one.id: _migrated(one, folder, sightings) for one in load(folder)})
    filed = _file(result, [(sighting, one) for sighting in sightings for one in sighting.violations()])
    _keep_examples(result, folder, filed)
    for finding in result.known.values():
        seen = filed.get(finding.id, [])
        showing, others = [one for one, _ in seen], [one for one in sightings if one.ran_scenario_of(finding)]
        if not showing and not others:
            continue
        trials = {one.trial for one in showing}
        example = RunFolder(folder / finding.id)
        runs = trials | {one.trial for one in others if one.would_show(finding) and not one.left_out(example)}
        release, revision, server = accepted.newest([one.run for one in showing or others])
        changed, causes = _with_causes(finding, [violation for _, violation in seen])
        replaced = [night for night in finding.nights if suite and night.suite == suite]
        earlier = (night for night in finding.nights if night not in replaced)
        counts = SuiteRunCounts(time, len(runs), len(trials), release, revision, server, suite, causes)
        scenario_names = tuple(sorted({*finding.scenarios, *(one.entry.name for one in showing)}))
        changed = replace(changed, nights=(*earlier, counts), scenarios=scenario_names)
        if not any(night.seen for night in changed.nights):
            continue  # the run that showed it was deleted before the suite was resumed
        if announce and changed.state is State.NEW and not any(night.seen for night in replaced):
            changed = replace(changed, unannounced=True)
        result.known[finding.id] = changed
        result.counted.append(finding.id)
        with result.writing(folder):
            save(folder, changed)
    return result


def has_example_of(violation: Violation, known: Iterable[Finding]) -> bool:
    """Return whether one of the findings covers the violation, or did so in the release that stored it."""
    return any(one.signature.covers(other) for one in known for other in (violation.signature, *violation.former))


def page(finding: Finding) -> str:
    """Return the text of `finding.md`."""
    first, last = (
        f"{night.time} in {escaped(night.label)}" if night.label else night.time
        for night in (finding.first, finding.last_seen)
    )
    seen, runs = sum(night.seen for night in finding.nights), sum(night.runs for night in finding.nights)
    also = f"\n- also violates: {escaped(', '.join(finding.also))}" if finding.also else ""
    return f"""# {escaped(finding.headline)}

![What happened](picture.svg)

{bug_report.steps(finding.steps)}

- signature: {escaped(finding.signature.describe())}{also}
- first seen {first}
- last seen {last}
- seen in {seen} of {runs} runs of {escaped(", ".join(finding.scenarios))}
- this example: {finding.smallest.describe()}

{bug_report.logs(finding.logs)}To reproduce it:

    fencepost repro {finding.id}/repro.yaml --times 20
"""


def _file(result: Update, seen: Sequence[_Seen]) -> dict[str, list[_Seen]]:
    """Assign each violation to its finding, adding the new ones to `result`. Return the violations by finding."""
    filed: defaultdict[str, list[_Seen]] = defaultdict(list)
    names: dict[int, str] = {}
    # Signatures with fewer faults come first, because they cover the others.
    for number, (_, violation) in sorted(enumerate(seen), key=lambda one: (one[1][1].repeat, _faults(one[1][1]))):
        finding = _finding_of(violation, result.known.values())
        if finding is None and not violation.repeat:
            finding = Finding(violation.signature, "", (), (), Size(0, 0, 0))
            result.known[finding.id] = finding
        if finding is not None:
            names[number] = finding.id
    for number, (sighting, violation) in enumerate(seen):
        shown = result.shown.setdefault(sighting.place, [])
        if number in names:
            filed[names[number]].append((sighting, violation))
            shown.append((names[number], violation.signature.claim))
            result.once_part_of.setdefault(names[number], set()).update(violation.once_part_of)
        elif name := next((name for name, claim in shown if claim == violation.follows), None):
            also = {*result.known[name].also, violation.signature.claim}
            result.known[name] = replace(result.known[name], also=tuple(sorted(also)))
    return filed


def _faults(violation: Violation) -> int:
    return len(violation.signature.faults)


def _finding_of(violation: Violation, known: Iterable[Finding]) -> Finding | None:
    """Return the finding that covers a violation, or else an earlier one that would have and is not narrowed yet."""
    known = list(known)
    covering = (
        one for one in known if any(cause.covers(violation.signature) for cause in (one.signature, *one.narrower))
    )
    unnarrowed = [one for one in known if not one.narrower]
    # A consequence says nothing about the finding of its cause, which has the cause's own violation.
    former = violation.former[:1] if violation.repeat else violation.former
    spanning = (one for old in former for one in unnarrowed if one.signature.covers(old))
    return next(covering, None) or next(spanning, None)


def _with_causes(finding: Finding, violations: Sequence[Violation]) -> tuple[Finding, tuple[str, ...]]:
    """Return the finding with what its latest violations say about IDs, and the narrower IDs that they showed."""
    if not violations:
        return finding, ()
    if not finding.signature.broad:
        return replace(finding, former_ids=tuple(dict.fromkeys(n for one in violations for n in one.former_ids))), ()
    narrower: list[Signature] = list(finding.narrower)
    causes = []
    for violation in sorted(violations, key=_faults):
        cause = next((one for one in narrower if one.covers(violation.signature)), None)
        if cause is None and not violation.repeat:
            narrower.append(cause := violation.signature)
        causes += [] if cause is None else [cause.id]
    return replace(finding, narrower=tuple(narrower)), tuple(dict.fromkeys(causes))


def _keep_examples(result: Update, folder: Path, filed: dict[str, list[_Seen]]) -> None:
    """Offer each finding the first violation of its claim in each run, as its example. Each history is read once."""
    offers: dict[tuple[int, str], _Seen] = {}
    for name, seen in filed.items():
        for sighting, violation in seen:
            if violation.signature.claim == result.known[name].signature.claim and not violation.repeat:
                offers.setdefault((sighting.place, name), (sighting, violation))
    for _, keys in groupby(sorted(offers), key=lambda key: key[0]):
        events = None
        for key in keys:
            (sighting, violation), finding = offers[key], result.known[key[1]]
            events = sighting.events() if events is None else events
            example, target = Example(violation, sighting.run, events), RunFolder(folder / finding.id)
            with result.writing(folder):
                if not finding.headline or example.beats(finding) or not target.versions.exists():
                    result.known[finding.id] = example.describing(finding)
                    example.write(target)


def _migrated(finding: Finding, folder: Path, sightings: Sequence[Sighting]) -> Finding:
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
    for one in sightings:
        if library := one.lock[1]:
            name = one.run.section("library").get("name")
            if one.entry.name in finding.scenarios if adapter is None else name == adapter:
                return replace(finding, signature=replace(finding.signature, library=library), legacy_id=finding.id)
    return finding
