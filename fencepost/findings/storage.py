"""Findings on disk. Each directory is a self-contained bug report, and a regression test for `fencepost suite`.

findings/f7c1e02a/finding.json    bug IDs, entry, counts per suite run, state
                  finding.md      the same, as Markdown
                  picture.svg     a diagram of the best example so far
                  history.jsonl   the part of its history that shows the violation
                  issue.md        the text for an issue tracker
                  repro.yaml, versions.json, requirements.txt, code/, nodes/*/*.log    copied from its run
                  repro.origin    the scenario that found it, to tell what has been edited since
                  first/          the first example, if a later suite run has replaced it

A suite run files each bug at once, with *provisional* counts, and all of them again at its end. Provisional counts that
the final filing does not replace come from a run that was killed or met a full disk. They are reported as they are.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from checker.claims import asserted
from checker.history import Event
from fencepost.basics.atomic_files import write_json, write_text
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import accepted, passed_stories, replay_record, ties
from fencepost.findings.example import ORIGIN, Example, keep_first
from fencepost.findings.filing import Filing, Seen
from fencepost.findings.finding import State, SuiteRunCounts, TrackedBug
from fencepost.findings.replay_record import Tally
from fencepost.findings.sightings import REPLAY, Replayed, Sighting, commit_of
from fencepost.results.bugs import expectations, needs, own_steps
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.same_bug import gravity
from fencepost.results.bugs.signature import Signature
from fencepost.results.entries.bug_entry import escaped
from fencepost.runs.analysis import bug_report, stored_bugs
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario.reader import read_if_intact

FILE = "finding.json"
TIME_FORMAT = "%Y-%m-%dT%H:%M:%SZ"


class Shown(NamedTuple):
    """A violation of `claim`, the ID of its finding, and the one of that finding's bug IDs that covers it."""

    finding: str
    claim: str
    bug_id: str


@dataclass
class Update:
    """The findings after a suite run. This is complete even if the findings directory could not be written."""

    #: All findings, by ID.
    known: dict[str, TrackedBug]
    #: The violations of each entry, by its position.
    shown: dict[int, list[Shown]] = field(default_factory=dict)
    #: By finding: its first violation that could be its example.
    first: dict[str, Bug] = field(default_factory=dict)
    #: The IDs of the findings whose scenarios ran.
    counted: list[str] = field(default_factory=list)
    problem: str | None = None
    #: By finding: the bug IDs that make it new although it was known.
    news: dict[str, set[str]] = field(default_factory=dict)
    #: By bug ID: the IDs under which earlier releases would have counted its violations.
    once_part_of: dict[str, set[str]] = field(default_factory=dict)
    #: By finding: the bug IDs that only its replay or an unfinished run has shown.
    recovered: dict[str, list[str]] = field(default_factory=dict)

    @contextlib.contextmanager
    def writing(self, folder: Path) -> Iterator[None]:
        try:
            yield
        except OSError as problem:
            self.problem = f"bugs cannot be saved in {folder}: {problem.strerror or problem}"


class DamagedError(Exception):
    """A finding's file cannot be read; the message says why."""


def read(file: Path) -> TrackedBug:
    """Return the finding in a `finding.json`. Raises DamagedError."""
    try:
        content = file.read_bytes()
        if re.search(rb"^<{7} ", content, re.MULTILINE):
            raise DamagedError("it has a merge conflict")
        finding = TrackedBug.parse(json.loads(content))
    except OSError as problem:
        raise DamagedError(problem.strerror or str(problem)) from problem
    except (KeyError, TypeError, ValueError, RecursionError) as problem:
        raise DamagedError(str(problem)) from problem
    if not any(night.seen for night in finding.nights):
        raise DamagedError("it lists no suite run that showed the bug")
    return finding


def load(folder: Path) -> list[TrackedBug]:
    """Return the readable findings, sorted by ID. `damage` reports the others."""
    found = []
    for path in sorted(folder.glob(f"*/{FILE}")):
        with contextlib.suppress(DamagedError):
            found.append(read(path))
    return found


def save(folder: Path, finding: TrackedBug) -> None:
    """Write a finding's finding.json and finding.md. Raises OSError."""
    write_json(folder / finding.id / FILE, finding.to_dict())
    write_text(folder / finding.id / "finding.md", page(finding))


def add_tally(folder: Path, name: str, tally: Tally) -> None:
    """Add the runs of a replay to a stored finding's record."""
    _change(folder, name, lambda finding: replace(finding, record=replay_record.added(finding.record, tally)))


def add_scenario(folder: Path, name: str, scenario: str) -> None:
    """Record the new name of a scenario that has shown a stored finding."""
    _change(folder, name, lambda finding: replace(finding, scenarios=tuple(sorted({*finding.scenarios, scenario}))))


def _change(folder: Path, name: str, change: Callable[[TrackedBug], TrackedBug]) -> None:
    # The filing reports a directory that cannot be written.
    with _locked(folder, create=False), contextlib.suppress(OSError, DamagedError):
        save(folder, change(read(folder / name / FILE)))


def update(
    folder: Path,
    entries: Sequence[SuiteRun],
    time: str,
    suite: str = "",
    *,
    announce: bool = False,
    provisional: bool = False,
    whole: bool = False,
    replays: Mapping[str, Replayed] | None = None,
) -> Update:
    """Update the stored findings with a suite run's results: those that occurred, and those that did not recur.

    If the suite run `suite` was resumed, its earlier counts are replaced. `announce` marks new findings for `--on-new`.
    A `provisional` update has only some of the suite run's entries, so it records only what they show. If it has the
    `whole` suite run, it groups the bugs and chooses their examples as the final one will. `replays` are by finding.
    """
    sightings = [Sighting(place, entry, RunFolder(entry.folder)) for place, entry in enumerate(entries) if entry.folder]
    seen = [shown for sighting in sightings for shown in sighting.seen()]
    stamp = SuiteRunCounts(time, 0, 0, suite=suite, provisional=provisional)
    with _locked(folder, create=bool(seen)):
        night = _Night(folder, sightings, defaultdict(Replayed, replays or {}), stamp, whole or not provisional)
        return night.update(seen, announce=announce)


@contextlib.contextmanager
def _locked(folder: Path, *, create: bool) -> Iterator[None]:
    """Exclude the parallel runs of a suite from the findings directory, where the platform allows it."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError, ImportError):  # the writes report an unusable directory
            import fcntl  # POSIX only

            if create:
                folder.mkdir(parents=True, exist_ok=True)
            handle = os.open(folder, os.O_RDONLY)
            stack.callback(os.close, handle)
            fcntl.flock(handle, fcntl.LOCK_EX)
            stack.callback(fcntl.flock, handle, fcntl.LOCK_UN)  # a forked process may share the handle
        yield


@dataclass
class _Night:
    """One update of the findings. `_stamp` has the fields that the counts of all findings share."""

    _folder: Path
    _sightings: Sequence[Sighting]
    _replays: defaultdict[str, Replayed]
    _stamp: SuiteRunCounts
    _whole: bool

    def __post_init__(self) -> None:
        stored = (_with_needs(_by_content(finding, self._folder), self._folder) for finding in load(self._folder))
        self._stored = {finding.id: _migrated(finding, self._folder, self._sightings) for finding in stored}

    def update(self, seen: Sequence[Seen], *, announce: bool) -> Update:
        stored = list(self._stored.values())
        seen = [(run, passed_stories.with_own_id(violation, run, stored)) for run, violation in seen]
        before = {name: self._before(finding) for name, finding in self._stored.items()}
        drafts = {name for name, finding in before.items() if self._is_filed_again(finding, seen)}
        result = Update({name: finding for name, finding in before.items() if name not in drafts})
        passed = [name for name in result.known if self._replays[name].fixes(self._stored[name])]
        missed = [name for name, replay in self._replays.items() if replay.run and not replay.reproduced]
        filed = _file(result, seen, Filing(result.known, passed, missed))
        for name in filed:
            for night in self._replaced(name):
                if night.news:
                    result.news.setdefault(name, set()).update(night.news)
        for name in drafts & result.known.keys():
            result.known[name] = replace(result.known[name], record=self._stored[name].record)
        self._keep_examples(result, filed)
        for name, finding in result.known.items():
            changed, causes = _with_causes(finding, [violation for _, violation in filed.get(name, ())])
            if (counts := self._counts(changed, filed.get(name, []), result)) is None:
                self._store(self._stored[name], (), result)
                continue
            counts = replace(counts, causes=causes or counts.causes)
            if self._stamp.provisional and changed.nights:  # the final filing compares with what was known before
                changed = replace(changed, marks=self._stored[name].marks)
            changed = self._with_night(changed, counts, filed.get(name, ()), announce=announce)
            result.counted.append(name)
            self._store(changed, filed.get(name, ()), result)
        if result.problem is None:
            for name in drafts - result.known.keys():  # the whole test has made them part of another finding
                shutil.rmtree(self._folder / name, ignore_errors=True)
        return result

    def _store(self, finding: TrackedBug, seen: Sequence[Seen], result: Update) -> None:
        """Save a finding that was counted, or beside which a further story has passed, perhaps in another suite."""
        result.known[finding.id] = noted = passed_stories.noted(finding, (run for run, _ in seen), self._sightings)
        if finding.id in result.counted or noted.stories != finding.stories:
            with result.writing(self._folder):
                save(self._folder, noted)

    def _replaced(self, name: str) -> list[SuiteRunCounts]:
        """Return a finding's counts that are provisional, or from before this suite run was resumed."""
        suite = self._stamp.suite
        nights = self._stored[name].nights if name in self._stored else ()
        return [night for night in nights if night.provisional or (suite and night.suite == suite)]

    def _unreported(self, name: str) -> SuiteRunCounts | None:
        """Return the counts of a sighting that this suite run must report: its own, or a killed one's new bug."""
        for night in self._replaced(name):
            if night.seen and (night.suite == self._stamp.suite or self._stored[name].state is State.NEW):
                return night
        return None

    def _before(self, finding: TrackedBug) -> TrackedBug:
        replaced = self._replaced(finding.id)
        return replace(finding, nights=tuple(night for night in finding.nights if night not in replaced))

    def _is_filed_again(self, finding: TrackedBug, seen: Sequence[Seen]) -> bool:
        """Return whether a finding is only this suite run's draft. A whole test groups and names its bugs better."""
        stamp = self._stamp
        is_draft = all(night.provisional and night.suite == stamp.suite for night in self._stored[finding.id].nights)
        shown = [violation for _, violation in seen if not violation.repeat]
        if finding.signature.needs:  # a story may have given it another ID since
            is_shown = any(bug.needs.move in finding.moves[:1] or bug.id == finding.id for bug in shown)
        else:
            # After a resume, the runs may have only a milder symptom.
            worst = max(map(gravity, finding.claims))
            again = (bug.signature.by_symptom for bug in shown if gravity(bug.claim) >= worst)
            is_shown = any(map(finding.id_of, again))
        return is_draft and self._whole and is_shown

    def _counts(self, finding: TrackedBug, seen: Sequence[Seen], result: Update) -> SuiteRunCounts | None:
        """Return the finding's counts in this suite run; None if the suite run says nothing about it."""
        stamp = self._stamp
        replay = self._replays[finding.id]
        is_shown = bool(seen) or replay.reproduced
        if stamp.provisional and not is_shown:
            return None
        others = [sighting for sighting in self._sightings if sighting.ran_scenario_of(finding)]
        is_of_suite = bool(seen or others or replay.run or replay.reason)
        earlier = self._unreported(finding.id)
        if not is_of_suite and (earlier is None or earlier.suite_name != stamp.suite_name):
            return None
        counts = _counts(finding, seen, others, replay)
        if unshown := self._unshown_ids(finding, counts.ids, result):
            result.recovered[finding.id] = unshown
        ids = (*counts.ids, *unshown)
        if not seen and earlier is not None:
            return replace(earlier, ids=ids, provisional=stamp.provisional and earlier.provisional)
        if not is_shown:
            is_fixed = replay.fixes(self._stored[finding.id])
            counts = replace(counts, fixed=is_fixed, withdrawn=replay.withdrawn, proof=replay.proof * is_fixed)
        # Until a killed run's bug is reported, its counts keep that run's name: they are no draft of this one.
        suite = earlier.suite if stamp.provisional and earlier is not None else stamp.suite
        news = tuple(sorted(result.news.get(finding.id, ())))
        return replace(counts, time=stamp.time, suite=suite, provisional=stamp.provisional, news=news, ids=ids)

    def _unshown_ids(self, finding: TrackedBug, shown: Sequence[str], result: Update) -> list[str]:
        """Return the bug IDs that the finding's replay or an unfinished run has shown, and no entry has."""
        ids: list[str] = []
        if self._replays[finding.id].reproduced and finding.id in self._stored:
            ids.append(finding.id_of(self._stored[finding.id].example_signature) or finding.id)
        if (earlier := self._unreported(finding.id)) is not None:
            # A whole test may rename or regroup what it has filed early, but that never makes a bug milder.
            is_own = self._whole and earlier.suite == self._stamp.suite and bool(shown)
            worst = max(gravity(finding.claim_of(name)) for name in shown) if is_own else -1
            filed = {other.bug_id for of_run in result.shown.values() for other in of_run if is_own}
            known = (name for name in earlier.ids or (finding.id,) if name not in filed)
            ids += (name for name in known if gravity(finding.claim_of(name)) > worst)
        renamed = {name for other in finding.further if other.signature.id in shown for name in other.former_ids}
        return [name for name in dict.fromkeys(ids) if name not in {*shown, *renamed}]

    def _with_night(
        self, finding: TrackedBug, counts: SuiteRunCounts, seen: Sequence[Seen], *, announce: bool
    ) -> TrackedBug:
        names = {*finding.scenarios, *(sighting.entry.name for sighting, _ in seen)}
        was_reported = any(night.seen and not night.provisional for night in self._replaced(finding.id))
        counts = replace(counts, provisional=counts.provisional and not was_reported)
        finding = replace(finding, nights=(*finding.nights, counts), scenarios=tuple(sorted(names)))
        if seen:
            sighted = Tally(counts.build, counts.settings, has_bug=True)
            finding = replace(finding, record=replay_record.added(finding.record, sighted))
        if announce and finding.state is State.NEW and not was_reported:
            return replace(finding, unannounced=True)
        return finding

    def _keep_examples(self, result: Update, filed: dict[str, list[Seen]]) -> None:
        """Give each finding the best of the examples that it has and is offered. Each history is read once."""
        offers = _offers(result, filed)
        if not self._whole:  # the final filing chooses among a known bug's examples
            wanting = {name for name, finding in result.known.items() if not finding.scenarios or name in result.news}
            offers = {(place, name): offer for (place, name), offer in offers.items() if name in wanting}
        current: set[str] = set()
        for _, grouped in groupby(sorted(offers), key=lambda key: key[0]):
            keys = list(grouped)
            events = stored_bugs.history_of(offers[keys[0]][0].run).events
            for place, name in keys:
                finding, violation = result.known[name], offers[place, name][1]
                if not ties.may_replace_replay(finding, violation, is_unfit=self._replays[name].is_unfit):
                    continue
                example = _example(*offers[place, name], events, self._folder)
                target = RunFolder(self._folder / name)
                with result.writing(self._folder):
                    is_due = name not in current and (name in result.news or self._needs_example(finding, target))
                    if is_due or example.beats(finding, target, current=name in current):
                        described = example.describing(finding)
                        # A running test may yet give it a better example.
                        result.known[name] = replace(described, run=None) if self._stamp.provisional else described
                        current.add(name)
                        if finding.nights:
                            keep_first(target)
                        example.write(target)

    def _needs_example(self, finding: TrackedBug, stored: RunFolder) -> bool:
        """Return whether a finding that has shown has no example, or one whose replay would wrongly call it fixed."""
        replay = self._replays[finding.id]
        if not finding.scenarios or not stored.versions.exists():
            return True
        return replay.is_unfit or replay.passed or (finding.gone and not replay.reproduced)


def _example(sighting: Sighting, violation: Bug, events: Sequence[Event], findings: Path) -> Example:
    origin = findings / sighting.entry.run[REPLAY] / ORIGIN if sighting.is_replay else sighting.run.scenario
    if (story := sighting.story_of(violation)) is not None:
        sighting, violation = story
        events = stored_bugs.history_of(sighting.run).events
    return Example(violation, sighting.run, events, origin=None if sighting.bug else origin)


def _counts(finding: TrackedBug, seen: Sequence[Seen], others: Sequence[Sighting], replay: Replayed) -> SuiteRunCounts:
    """Return how often a suite run showed a finding. The `others` are all its runs of the finding's scenarios."""
    showing = [sighting for sighting, _ in seen]
    able = [other for other in others if other.would_show(finding)]
    ids = tuple(dict.fromkeys(finding.id_of(violation.signature) or finding.id for _, violation in seen))
    causes: tuple[str, ...] = ()
    replayed = [] if replay.run is None else [replay.run]
    # A replay counts as a run only where it decides, since the rate is that of the suite's own runs.
    if replay.reproduced and not seen:
        showing = replayed
        causes = next((night.causes for night in reversed(finding.nights) if night.seen), ())
    elif replay.passed and not seen:
        able = able or replayed
    trials = {sighting.place for sighting in showing}
    runs = len(trials | {other.place for other in able})
    counts = SuiteRunCounts("", runs, len(trials), causes=causes, ids=ids, replayed=bool(replayed))
    if not (witnesses := showing or others or replayed):
        return counts
    release, revision, server = accepted.newest([witness.run for witness in witnesses])
    counts = replace(counts, version=release, revision=revision, server=server)
    first = witnesses[0]
    return replace(
        counts, build=first.build, content=first.content, settings=first.settings, commit=commit_of(first.run) or ""
    )


def has_example_of(violation: Bug, known: Iterable[TrackedBug]) -> bool:
    """Return whether one of the findings covers the violation, or did so in the release that stored it."""
    return any(one.id_of(violation.signature) or any(map(one.signature.covers, violation.former)) for one in known)


def page(finding: TrackedBug) -> str:
    """Return the text of `finding.md`."""
    first, last = (
        f"{night.time} in {escaped(night.label)}" if night.label else night.time
        for night in (finding.first, finding.last_seen)
    )
    seen, runs = sum(night.seen for night in finding.nights), sum(night.runs for night in finding.nights)
    also = f"\n- also violates: {escaped(', '.join(finding.also))}" if finding.also else ""
    broken = replay_record.on_broken_code(finding.record)
    failures, chances = sum(tally.failures for tally in broken), sum(tally.chances for tally in broken)
    replayed = f"\n- reproduced in {failures} of {chances} runs of its replay on code with the bug" if chances else ""
    fixed = f"\n- fixed: {escaped(finding.proof)}" if finding.proof else ""
    entry = finding.on_page
    story = f"![What happened](picture.svg)\n\n{bug_report.steps(finding.steps)}\n\n" if finding.needs_steps else ""
    return f"""# {escaped(entry.title)}

    fencepost repro {finding.id}/repro.yaml

{entry.markdown()}
{story}## History

- bug IDs: {", ".join(finding.latest_ids)}{also}
- first seen {first}
- last seen {last}
- seen in {seen} of {runs} runs of {escaped(", ".join(finding.scenarios))}{replayed}{fixed}

{bug_report.logs(finding.logs)}"""


def _file(result: Update, seen: Sequence[Seen], filing: Filing) -> dict[str, list[Seen]]:
    """Assign each violation to its finding, adding the new ones to `result`. Return the violations by finding."""
    filed: defaultdict[str, list[Seen]] = defaultdict(list)
    names = filing.assign(seen)
    result.known = filing.known
    result.news = filing.news
    for number, (sighting, violation) in enumerate(seen):
        shown = result.shown.setdefault(sighting.place, [])
        if number in names:
            owner, as_filed = names[number], filing.as_filed[number]
            filed[owner].append((sighting, as_filed))
            if not as_filed.repeat:
                result.first.setdefault(owner, replace(as_filed, also=()))
            bug_id = result.known[owner].id_of(as_filed.signature) or owner
            shown.append(Shown(owner, violation.signature.claim, bug_id))
            result.once_part_of.setdefault(bug_id, set()).update(violation.once_part_of)
        elif name := next((one.finding for one in shown if one.claim == violation.follows), None):
            also = {*result.known[name].also, violation.signature.claim}
            result.known[name] = replace(result.known[name], also=tuple(sorted(also)))
    return filed


def _with_causes(finding: TrackedBug, violations: Sequence[Bug]) -> tuple[TrackedBug, tuple[str, ...]]:
    """Return the finding with what its latest violations say about IDs, and the narrower IDs that they showed."""
    if not violations:
        return finding, ()
    if finding.signature.claim == asserted.CLAIM and finding.former_ids and not finding.signature.broad:
        return finding, ()  # they have the number that its step had when it first failed
    if not finding.signature.broad:
        own = (
            one
            for one in violations
            if finding.signature.covers(one.signature) and one.claim == finding.signature.claim
        )
        former_ids = tuple(dict.fromkeys(name for one in own for name in one.former_ids))
        return replace(finding, former_ids=former_ids or finding.former_ids), ()
    narrower: list[Signature] = list(finding.narrower)
    causes = []
    for violation in sorted(violations, key=lambda violation: len(violation.signature.faults)):
        cause = next((one for one in narrower if one.covers(violation.signature)), None)
        if cause is None and not violation.repeat:
            narrower.append(cause := violation.signature)
        causes += [] if cause is None else [cause.id]
    return replace(finding, narrower=tuple(narrower)), tuple(dict.fromkeys(causes))


def _offers(result: Update, filed: dict[str, list[Seen]]) -> dict[tuple[tuple[int, int], str], Seen]:
    """Return the first violation in each run that could be a finding's example, by the run's place and the finding."""
    offers: dict[tuple[tuple[int, int], str], Seen] = {}
    for name, seen in filed.items():
        finding = result.known[name]
        for sighting, violation in seen:
            wanted = name not in result.news or finding.id_of(violation.signature) in result.news[name]
            if wanted and violation.signature.claim in finding.claims and not violation.repeat:
                offers.setdefault(((sighting.place, sighting.part), name), (sighting, violation))
    return offers


def _with_needs(finding: TrackedBug, folder: Path) -> TrackedBug:
    """Return a cluster's finding with what its replay needs, whichever command or release has shrunk that."""
    if not ties.applies_to(finding):
        return finding
    return replace(finding, needs=needs.of_story(read_if_intact(RunFolder(folder / finding.id).repro)))


def _by_content(finding: TrackedBug, folder: Path) -> TrackedBug:
    """Return the finding of a failed `expect` with what its step demands. Earlier releases stored only the step's name.

    The finding keeps its ID.
    """
    if finding.signature.claim != asserted.CLAIM or finding.expectation:
        return finding
    repro = read_if_intact(RunFolder(folder / finding.id).repro)
    if repro is None or (content := expectations.by_name(repro.workload.steps).get(finding.own_step)) is None:
        return finding
    signature = finding.signature
    _, by_name, story = signature.situation.partition(f"{own_steps.phrase(finding.own_step)} of ")
    if not by_name:
        return replace(finding, expectation=content)
    signature = replace(signature, situation=expectations.situation(content, story))
    return replace(finding, expectation=content, signature=signature, legacy_id=finding.id)


def _migrated(finding: TrackedBug, folder: Path, sightings: Sequence[Sighting]) -> TrackedBug:
    """Return the finding with the library added to its signature, if it was stored before signatures had one.

    The library is taken from a run of the same adapter. The finding keeps its ID.
    """
    stored = RunFolder(folder / finding.id)
    if finding.signature.library or stored.versions.exists():
        return finding
    repro = read_if_intact(stored.repro)
    adapter = repro and repro.library
    for one in sightings:
        if library := one.lock[1]:
            name = one.run.section("library").get("name")
            if one.entry.name in finding.scenarios if adapter is None else name == adapter:
                return replace(finding, signature=replace(finding.signature, library=library), legacy_id=finding.id)
    return finding
