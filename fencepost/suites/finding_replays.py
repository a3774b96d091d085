"""Starts a suite run by replaying the findings of its scenarios, on the code that the suite tests.

A test that passes says little about a bug: its case may not have run, or another node may have led. A replay knows
whether the bug's situation occurred, and how many clean runs are enough. So only a replay makes a finding fixed, and
the replay of a fixed finding stays as its regression test. One that violates nothing never fails the suite.

How many clean runs are enough depends on how often the replay fails, which can be measured only while the bug is there.
So a suite run ends by trying the new replays of the bugs that it has shown.
"""

from __future__ import annotations

import contextlib
import logging
import math
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from rich.console import Console

from checker.faults.known_limits import LIMITS
from fencepost import replays, run_or_test
from fencepost import scenario as scenarios
from fencepost.evidence import SAMPLE, Evidence, Risk
from fencepost.exits import Exit, UserError
from fencepost.findings import replay_record, storage
from fencepost.findings.finding import Finding
from fencepost.findings.replay_record import Tally
from fencepost.findings.replayed import Replayed
from fencepost.findings.sightings import CONFIRMED, REPLAY, Sighting
from fencepost.replays import decision, edits, reports
from fencepost.run_folder import RunFolder
from fencepost.runs.results import tables
from fencepost.runs.results.outcome import Outcome, Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.reproduces import Reproduces
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.store import layout
from fencepost.suites import lock_test_failures, other_symptoms
from fencepost.suites.entry_runner import entry_of

logger = logging.getLogger(__name__)

#: No replay starts after this share of a suite's time, so that known bugs leave time to find new ones.
TIME_SHARE = 0.5
#: The time for replays in a suite without a budget. A rare bug would otherwise take a hundred runs.
UNBUDGETED_S = 600
_NO_TIME = "its replay needs a longer --for"


@dataclass(frozen=True, slots=True)
class _Job:
    """A finding's stored `story`, and what is `followed` of it in the suite's scenario `name`."""

    finding: Finding
    file: Path
    story: Scenario
    evidence: Evidence
    name: str
    followed: edits.Followed
    #: Whether another scenario found the example. A difference from that one is no edit.
    is_foreign: bool


@dataclass
class FindingReplays:
    """The replays of one suite run. `entries` are their runs that may show another bug."""

    findings: Path
    store: Path
    console: Console
    only_safety: bool = False
    by_finding: dict[str, Replayed] = field(default_factory=dict)
    entries: list[Entry] = field(default_factory=list)
    interrupted: bool = False
    #: The findings whose replays ran out of time, with the seconds to keep for them at the end of the suite run.
    unfinished_s: dict[str, float] = field(default_factory=dict)

    def run(self, planned: Sequence[SuiteEntry], shard: tuple[int, int], left_s: float | None) -> Iterator[Finding]:
        """Replay the findings of the shard's entries, yielding each in turn. The suite has `left_s` seconds."""
        until = time.monotonic() + (UNBUDGETED_S if left_s is None else TIME_SHARE * left_s)

        def replay(job: _Job) -> None:
            is_short = left_s is None and job.evidence.is_deterministic and job.story.test is None
            self.by_finding[job.finding.id] = self._replay(job, math.inf if is_short else until)

        yield from self._each(sorted(storage.load(self.findings), key=_turn), planned, shard, replay)

    def finish(self, planned: Sequence[SuiteEntry], entries: Sequence[Entry], suite: str, left_s: float) -> None:
        """Spend the rest of the time: give each new replay `SAMPLE` chances, and continue the unfinished ones."""
        shown = [*entries, *self.entries]
        is_red = any(entry.status is Status.VIOLATION for entry in shown)
        if left_s <= 0 or not (is_red or self.by_finding):
            return
        if not any(scenario.test or decision.varies(scenario) for scenario in _loaded(planned).values()):
            return
        if math.isinf(left_s):  # they have had their time
            self.unfinished_s.clear()
        until = time.monotonic() + (UNBUDGETED_S if math.isinf(left_s) else left_s)
        now = time.strftime(storage.TIME_FORMAT, time.gmtime())
        filed = storage.update(self.findings, shown, now, suite, provisional=True, whole=True, replays=self.by_finding)

        def finish(job: _Job) -> None:
            if job.finding.id in filed.counted:
                self._measure(job, until)
            elif (replayed := self._replay(job, until)).run is not None:
                self.by_finding[job.finding.id] = replayed

        if filed.problem is None:
            names = dict.fromkeys([*filed.counted, *self.unfinished_s])
            list(self._each([filed.known[name] for name in names if name in filed.known], planned, (1, 1), finish))

    def _each(
        self,
        findings: Sequence[Finding],
        planned: Sequence[SuiteEntry],
        shard: tuple[int, int],
        do: Callable[[_Job], None],
    ) -> Iterator[Finding]:
        loaded = _loaded(planned) if findings else {}
        for finding in findings:
            own = {place: scenario for place, scenario in loaded.items() if scenario.name in finding.scenarios}
            try:
                if own and (job := self._job(finding, own, shard)) is not None:
                    with layout.keeping_latest():
                        do(job)
                    yield finding
            except KeyboardInterrupt:
                self.interrupted = True
            except Exception as problem:  # a damaged finding must not cost the suite its other runs
                if not isinstance(problem, ScenarioError | UserError):
                    logger.exception("the replay of %s failed", finding.id)
                self.by_finding.setdefault(finding.id, Replayed(reason=f"its replay cannot run: {problem}"))
            if self.interrupted:
                return

    def _job(self, finding: Finding, own: dict[int, Scenario], shard: tuple[int, int]) -> _Job | None:
        """Return the replay of a finding on one of its `own` scenarios; None if that is left to another shard."""
        file = RunFolder(self.findings / finding.id).repro
        story = scenarios.read(file)
        bug = replays.wanted(story, finding.entry) or Reproduces()
        story = replace(story, reproduces=bug)
        origin = edits.origin_of(file)
        name = (origin or story).name
        followed = {place: edits.follow(story, origin, scenario) for place, scenario in own.items()}

        def rank(place: int) -> list[bool]:
            return [own[place].name == name, *likeness(story, own[place]), not followed[place].edit]

        place = max(own, key=rank)
        if place % shard[1] != shard[0] - 1:
            return None
        is_foreign = name != own[place].name and name in finding.scenarios
        return _Job(finding, file, story, reports.evidence(story, bug), own[place].name, followed[place], is_foreign)

    def _replay(self, job: _Job, until: float) -> Replayed:
        story, edit = job.followed.scenario, job.followed.edit
        if edit and job.is_foreign:
            return Replayed(reason="its replay is that of a scenario which this suite lacks", is_unfit=True)
        if story is None:
            return Replayed(reason=edit, withdrawn=True, is_unfit=True)
        began_s = time.monotonic()
        if began_s + _length_s(story) >= until:
            self.unfinished_s[job.finding.id] = 0
            return Replayed(reason=_NO_TIME)
        # A regression test has nothing to prove.
        once = job.finding.gone or (bool(edit) and job.finding.is_closed)
        evidence = Evidence() if edit else job.evidence
        replay = run_or_test.replay(story, self.store, until=until, once=once, evidence=evidence, risk=Risk.NIGHTLY)
        if replay.stopped and replay.clean and not replay.doubt:
            run_s = (time.monotonic() - began_s) / replay.clean
            # A race could take all the time that there is.
            runs = replay.needed - replay.clean + 1 if job.evidence.is_deterministic else 0
            self.unfinished_s[job.finding.id] = runs * run_s
        return self._filed(job, story, replay, began_s, until)

    def _measure(self, job: _Job, until: float) -> None:
        story, began_s = job.followed.scenario, time.monotonic()
        if story is None or job.followed.edit or not (decision.varies(story) or decision.is_search(story)):
            return
        tried = replay_record.evidence(job.finding.record, replay_record.story_id(job.story), Evidence())
        # Before its first run, the chances of a replay are those of the scenario that found the bug.
        times = SAMPLE - (job.evidence.chances if tried.chances else job.evidence.failures)
        if times > 0 and began_s + _length_s(story) < until:
            replay = run_or_test.replay(story, self.store, times=times, until=until, evidence=job.evidence)
            replayed = self._filed(job, story, replay, began_s, until)
            if replayed.reproduced and job.finding.id in self.by_finding:  # the suite may have had a milder symptom
                self.by_finding[job.finding.id] = replayed

    def _filed(self, job: _Job, story: Scenario, replay: replays.Replay, began_s: float, until: float) -> Replayed:
        """Return the result of a replay. Add its runs to the finding's record, and its other bugs to `entries`."""
        finding = job.finding
        unfixed = (known for known in storage.load(self.findings) if not known.is_closed)
        of_lock = [known for known in unfixed if known.signature.library == finding.signature.library]
        explained = {claim for known in of_lock for claim in known.claims}
        if other_symptoms.unconfirmed(replay, explained) and not replay.seen:
            replay = _repeated(replay, story, self.store, until)
        self.interrupted = replay.signal is not None or replay.stopped == (Exit.UNKNOWN, "interrupted")

        def as_entry(outcome: Outcome) -> Entry:
            entry = entry_of(job.file, outcome, time.monotonic() - began_s)
            run = {**entry.run, REPLAY: finding.id, CONFIRMED: sorted(other_symptoms.confirmed(replay))}
            results = {**(entry.results or {}), "run": run}
            return replace(entry, name=job.name, results=results, variant=f"replay of {finding.id}")

        for other in other_symptoms.to_file(replay):
            parts = lock_test_failures.split(as_entry(other.outcome), self.store)
            self.entries += [part for part in parts if part.status is Status.VIOLATION]
        for claim, trial in other_symptoms.unconfirmed(replay, explained).items():
            self._doubt(as_entry(trial.outcome), claim)
        outcome = min(reversed(replay.trials), key=lambda trial: trial.shown is not replays.Shown.SAME_BUG).outcome
        last = Sighting(-1, as_entry(outcome), outcome.folder)
        if last.run.versions.exists() and finding.signature.library not in ("", last.lock[1]):
            return Replayed(reason="its replay ran on another lock")
        return self._judged(job, replay, last, [known for known in of_lock if known.id != finding.id])

    def _judged(self, job: _Job, replay: replays.Replay, last: Sighting, others: Sequence[Finding]) -> Replayed:
        finding, edit = job.finding, job.followed.edit or replay.withdrawn
        # Cases that replace the example's own can fail for any reason, so their failures are filed like a test's.
        failures = 0 if replay.conclusion else replay.seen
        clean = replay.clean if failures or _is_telling(replay, others) else 0
        has_bug = bool(failures) or last.has_code_that_showed(finding)
        # A race that has merely been missed keeps its example, whose rate is known.
        is_unfit = not failures and (passed(replay, others) or not clean or not job.evidence.failures)
        if finding.gone:
            replay = replace(replay, doubt="")
        elif has_bug:
            replay = replace(replay, doubt=decision.SAME_CODE)
        replay = replace(replay, withdrawn=edit)
        self.console.print(tables.row("replay", f"{finding.id}  {replay.describe()}"), soft_wrap=True)
        if edit:
            return Replayed(last, bool(failures), reason=edit, withdrawn=not failures, is_unfit=True)
        is_passed = passed(replay, others)
        if failures or (clean and not finding.gone):
            story = replay_record.story_id(job.story)
            tally = Tally(last.build, last.settings, has_bug, story, failures, failures + clean, is_passed)
            with contextlib.suppress(OSError):  # the filing reports a directory that cannot be written
                storage.add_tally(self.findings, finding.id, tally)
        if is_passed:
            return Replayed(last, passed=True, is_unfit=is_unfit, proof=replay.proof)
        return Replayed(last, bool(failures), reason=_reason(replay), is_unfit=is_unfit)

    def _doubt(self, entry: Entry, claim: str) -> None:
        """Report a symptom that was seen once. If it could fail the suite, that is left without a verdict."""
        message = f"violated {claim} in one run, which a slow machine may explain: {entry.folder}"
        if self.only_safety:
            self.console.print(tables.row("warning", f"the {entry.variant} {message}"), soft_wrap=True)
        else:
            self.entries.append(Entry(entry.file, entry.name, Status.UNKNOWN, message, variant=entry.variant))


def passed(replay: replays.Replay, open_findings: Sequence[Finding] = ()) -> bool:
    """Return whether the replay has had enough clean runs, and they tell of a fix."""
    return replay.result is replays.Result.NOT_REPRODUCED and _is_telling(replay, open_findings)


def _is_telling(replay: replays.Replay, open_findings: Sequence[Finding]) -> bool:
    """Return whether clean runs are evidence: no unknown bug showed, and the lock still promises what this violates.

    Other `open_findings` may show in them, at other checks. One that shows in every run would otherwise block each fix.
    """
    if _limits(replay):
        return False
    if replay.exit is not Exit.VIOLATED:
        return True
    if any(outcome.scenario.test for outcome in replay.outcomes):  # a search ends at the other bug
        return False
    explained = {claim for finding in open_findings for claim in finding.claims}
    shown = {entry.claim for trial in replay.trials for entry in trial.others}
    return bool(shown) and shown <= explained


def _limits(replay: replays.Replay) -> list[str]:
    return [limit for limit in replay.known_limits if limit in LIMITS and not LIMITS[limit].usual]


def _reason(replay: replays.Replay) -> str:
    if limits := _limits(replay):
        return f"now a known limit ({', '.join(limits)})"
    if replay.result is replays.Result.DID_NOT_HAPPEN and not replay.conclusion:
        return replay.reason
    return f"its replay is {replay.describe()}"


def _repeated(replay: replays.Replay, story: Scenario, store: Path, until: float) -> replays.Replay:
    """Return the replay with a further run, if one can start."""
    if replay.signal or replay.stopped or time.monotonic() + _length_s(story) >= until:
        return replay
    try:
        again = run_or_test.replay(story, store, until=until, once=True)
    except UserError as problem:
        return replace(replay, stopped=(Exit.HARNESS, str(problem)))
    if again.conclusion:  # other cases ran in its place
        return replay
    return replace(replay, trials=(*replay.trials, *again.trials), stopped=again.stopped)


def _turn(finding: Finding) -> tuple[str, bool, bool]:
    """Return a sort key: first the findings that have waited longest, and last the races, which take many runs."""
    is_race = not finding.gone and any(tally.has_bug and tally.failures < tally.chances for tally in finding.record)
    return max((night.time for night in finding.nights if night.replayed), default=""), is_race, finding.gone


def _loaded(planned: Sequence[SuiteEntry]) -> dict[int, Scenario]:
    """Return the scenarios of the entries by index, each only once for all of its seeds."""
    first: dict[SuiteEntry, int] = {}
    for place, entry in enumerate(planned):
        first.setdefault(replace(entry, seed=None), place)
    loaded = {}
    for entry, place in first.items():
        with contextlib.suppress(ScenarioError):  # its own run reports that
            loaded[place] = entry.load()
    return loaded


def likeness(story: Scenario, current: Scenario) -> list[bool]:
    """Return a key that ranks the entries of one name. A pass on another server of a matrix is no fix."""

    def traits(scenario: Scenario) -> tuple[object, ...]:
        files = [Path(file).name for file in scenario.deployment.files] if scenario.deployment else []
        versions = scenario.server_version, scenario.version, scenario.mutant
        return scenario.path, scenario.library, files, *versions, scenario.place, scenario.nodes

    return [old == new for old, new in zip(traits(story), traits(current), strict=True)]


def _length_s(story: Scenario) -> float:
    """Return the least time of a clean run, in seconds. A search that is cut short would pass too easily."""
    if story.test is not None:
        return (story.test.budget_ns or 0) / 1e9
    return 0 if story.workload.steps or story.place == "sim" else story.time_limit_ns / 1e9
