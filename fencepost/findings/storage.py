"""Findings on disk. Each directory is a self-contained bug report, and a regression test for `fencepost suite`.

findings/f7c1e02a/finding.json    bug IDs, entry, counts per suite run, state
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
from typing import NamedTuple

from fencepost import scenario as scenarios
from fencepost.atomic_files import document, write_json, write_text
from fencepost.findings import accepted
from fencepost.findings.example import Example
from fencepost.findings.filing import Filing, Seen
from fencepost.findings.finding import Finding, State, SuiteRunCounts
from fencepost.findings.sightings import Sighting, commit_of
from fencepost.findings.signature import Signature
from fencepost.findings.violations import Violation
from fencepost.report.bug_entry import escaped
from fencepost.run_folder import RunFolder
from fencepost.runs.results import bug_report
from fencepost.runs.results.result_entry import Entry
from nemesis.kinds import RANDOM


class Shown(NamedTuple):
    """A violation of `claim`, the ID of its finding, and the one of that finding's bug IDs that covers it."""

    finding: str
    claim: str
    bug_id: str


@dataclass
class Update:
    """The findings after a suite run. This is complete even if the findings directory could not be written."""

    #: All findings, by ID.
    known: dict[str, Finding]
    #: The violations of each entry, by its position.
    shown: dict[int, list[Shown]] = field(default_factory=dict)
    #: The IDs of the findings whose scenarios ran.
    counted: list[str] = field(default_factory=list)
    problem: str | None = None
    #: By finding: the bug IDs that make it new although it was known.
    news: dict[str, set[str]] = field(default_factory=dict)
    #: By bug ID: the IDs under which earlier releases would have counted its violations.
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
        others = [sighting for sighting in sightings if sighting.ran_scenario_of(finding)]
        if not seen and not others:
            continue
        changed, causes = _with_causes(finding, [violation for _, violation in seen])
        counts = replace(_counts(changed, seen, others, RunFolder(folder / finding.id)), causes=causes)
        counts = replace(counts, time=time, suite=suite, news=tuple(result.news.get(finding.id, ())))
        changed = _with_night(changed, counts, seen, announce=announce)
        if not any(night.seen for night in changed.nights):
            continue  # the run that showed it was deleted before the suite was resumed
        result.known[finding.id] = changed
        result.counted.append(finding.id)
        with result.writing(folder):
            save(folder, changed)
    return result


def _counts(finding: Finding, seen: Sequence[Seen], others: Sequence[Sighting], example: RunFolder) -> SuiteRunCounts:
    """Return how often a suite run showed a finding. The `others` are all its runs of the finding's scenarios."""
    showing = [sighting for sighting, _ in seen]
    trials = {sighting.trial for sighting in showing}
    able = [other for other in others if other.counts_for(finding, example)]
    witnesses = showing or others
    release, revision, server = accepted.newest([witness.run for witness in witnesses])
    build = witnesses[0].build
    passed = not seen and any(not other.may_not_have_drawn(example) for other in able)
    return SuiteRunCounts(
        "",
        len(trials | {other.trial for other in able}),
        len(trials),
        release,
        revision,
        server,
        ids=tuple(dict.fromkeys(finding.id_of(violation.signature) or finding.id for _, violation in seen)),
        build=build,
        commit=commit_of(witnesses[0].run) or "",
        fixed=passed and finding.always_shows and build != finding.last_seen.build,
    )


def _with_night(finding: Finding, counts: SuiteRunCounts, seen: Sequence[Seen], *, announce: bool) -> Finding:
    """Return the finding with the counts of a suite run. They replace those from before that run was resumed."""
    replaced = [night for night in finding.nights if counts.suite and night.suite == counts.suite]
    earlier = (night for night in finding.nights if night not in replaced)
    news = {*counts.news, *(name for night in replaced for name in night.news)}
    names = {*finding.scenarios, *(sighting.entry.name for sighting, _ in seen)}
    nights = (*earlier, replace(counts, news=tuple(sorted(news))))
    finding = replace(finding, nights=nights, scenarios=tuple(sorted(names)))
    announced_before = any(night.seen for night in replaced)
    if announce and counts.seen and finding.state is State.NEW and not announced_before:
        return replace(finding, unannounced=True)
    return finding


def has_example_of(violation: Violation, known: Iterable[Finding]) -> bool:
    """Return whether one of the findings covers the violation, or did so in the release that stored it."""
    return any(one.id_of(violation.signature) or any(map(one.signature.covers, violation.former)) for one in known)


def page(finding: Finding) -> str:
    """Return the text of `finding.md`."""
    first, last = (
        f"{night.time} in {escaped(night.label)}" if night.label else night.time
        for night in (finding.first, finding.last_seen)
    )
    seen, runs = sum(night.seen for night in finding.nights), sum(night.runs for night in finding.nights)
    also = f"\n- also violates: {escaped(', '.join(finding.also))}" if finding.also else ""
    entry = finding.on_page
    story = f"![What happened](picture.svg)\n\n{bug_report.steps(finding.steps)}\n\n" if finding.needs_steps else ""
    return f"""# {escaped(entry.title)}

    fencepost repro {finding.id}/repro.yaml{times_option(finding)}

{entry.markdown()}
{story}## History

- bug IDs: {", ".join(finding.latest_ids)}{also}
- first seen {first}
- last seen {last}
- seen in {seen} of {runs} runs of {escaped(", ".join(finding.scenarios))}

{bug_report.logs(finding.logs)}"""


def times_option(finding: Finding) -> str:
    """Return what to append to `fencepost repro` for a finding that one run may miss."""
    # The replay of a search goes on until the bug shows.
    searched = any(RANDOM in one.faults and one.id == finding.shown.id for one in finding.signatures)
    return "" if finding.repeatable or searched else " --times 20"


def _file(result: Update, seen: Sequence[Seen]) -> dict[str, list[Seen]]:
    """Assign each violation to its finding, adding the new ones to `result`. Return the violations by finding."""
    filed: defaultdict[str, list[Seen]] = defaultdict(list)
    filing = Filing(result.known)
    names = filing.assign(seen)
    result.known = filing.known
    result.news = filing.news
    for number, (sighting, violation) in enumerate(seen):
        shown = result.shown.setdefault(sighting.place, [])
        if number in names:
            filed[names[number]].append((sighting, violation))
            bug_id = result.known[names[number]].id_of(violation.signature) or names[number]
            shown.append(Shown(names[number], violation.signature.claim, bug_id))
            result.once_part_of.setdefault(bug_id, set()).update(violation.once_part_of)
        elif name := next((one.finding for one in shown if one.claim == violation.follows), None):
            also = {*result.known[name].also, violation.signature.claim}
            result.known[name] = replace(result.known[name], also=tuple(sorted(also)))
    return filed


def _faults(violation: Violation) -> int:
    return len(violation.signature.faults)


def _with_causes(finding: Finding, violations: Sequence[Violation]) -> tuple[Finding, tuple[str, ...]]:
    """Return the finding with what its latest violations say about IDs, and the narrower IDs that they showed."""
    if not violations:
        return finding, ()
    if not finding.signature.broad:
        own = (one for one in violations if finding.signature.covers(one.signature))
        former_ids = tuple(dict.fromkeys(name for one in own for name in one.former_ids))
        return replace(finding, former_ids=former_ids or finding.former_ids), ()
    narrower: list[Signature] = list(finding.narrower)
    causes = []
    for violation in sorted(violations, key=_faults):
        cause = next((one for one in narrower if one.covers(violation.signature)), None)
        if cause is None and not violation.repeat:
            narrower.append(cause := violation.signature)
        causes += [] if cause is None else [cause.id]
    return replace(finding, narrower=tuple(narrower)), tuple(dict.fromkeys(causes))


def _offers(result: Update, filed: dict[str, list[Seen]]) -> dict[tuple[int, str], Seen]:
    """Return the first violation in each run that could be a finding's example, by the run's place and the finding."""
    offers: dict[tuple[int, str], Seen] = {}
    for name, seen in filed.items():
        finding = result.known[name]
        claims = {signature.claim for signature in finding.signatures}
        for sighting, violation in seen:
            wanted = name not in result.news or finding.id_of(violation.signature) in result.news[name]
            if wanted and violation.signature.claim in claims and not violation.repeat:
                offers.setdefault((sighting.place, name), (sighting, violation))
    return offers


def _keep_examples(result: Update, folder: Path, filed: dict[str, list[Seen]]) -> None:
    """Give each finding the best of the examples that it has and is offered. Each history is read once."""
    offers = _offers(result, filed)
    current: set[str] = set()
    for _, keys in groupby(sorted(offers), key=lambda key: key[0]):
        events = None
        for key in keys:
            sighting, violation = offers[key]
            finding = result.known[key[1]]
            events = sighting.events() if events is None else events
            repeatable = sighting.failure is not None and sighting.failure.repeatable
            example = Example(violation, sighting.run, events, repeatable=repeatable)
            target = RunFolder(folder / finding.id)
            # What is reported as new needs an example of what is new.
            is_new = not finding.nights or finding.gone or finding.id in result.news
            outdated = is_new and finding.id not in current
            with result.writing(folder):
                if outdated or example.beats(finding, current=finding.id in current) or not target.versions.exists():
                    result.known[finding.id] = example.describing(finding)
                    current.add(finding.id)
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
