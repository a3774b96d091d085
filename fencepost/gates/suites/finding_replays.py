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
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from rich.console import Console

from checker.faults.known_limits import LIMITS
from fencepost import scenario as scenarios
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import replays, run_or_test
from fencepost.campaigns.replays import decision, edits, reports
from fencepost.campaigns.replays.terminal import Count
from fencepost.campaigns.replays.workers import ProcessWorkers, Workers
from fencepost.findings import damage, replay_record, storage
from fencepost.findings.finding import TrackedBug
from fencepost.findings.replay_record import Tally
from fencepost.findings.sightings import CONFIRMED, REPLAY, Replayed, Sighting
from fencepost.gates.suites import entry_tests, other_symptoms
from fencepost.gates.suites.entry_runner import entry_of, scenarios_of
from fencepost.gates.suites.renamed_scenarios import is_successor
from fencepost.results.evidence import SAMPLE, ReplayCounts, Risk
from fencepost.results.gap import Gap, Kind
from fencepost.runs.analysis import tables
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import layout
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.fixed_addresses import can_overlap
from fencepost.scenario.reproduces import Reproduces
from fencepost.scenario.suite_file import SuiteEntry

logger = logging.getLogger(__name__)

#: No replay starts after this share of a suite's time, so that known bugs leave time to find new ones.
TIME_SHARE = 0.5
#: The time for replays in a suite without a budget. A rare bug would otherwise take a hundred runs.
UNBUDGETED_S = 600
_NO_TIME = "its replay needs a longer --for"


@dataclass(frozen=True, slots=True, eq=False)
class _Job:
    """A finding's stored `story`, and what is `followed` of it in the suite's scenario `name`."""

    finding: TrackedBug
    file: Path
    story: Scenario
    evidence: ReplayCounts
    name: str
    followed: edits.Followed
    #: Whether another scenario found the example. A difference from that one is no edit.
    is_foreign: bool


class _Ran(NamedTuple):
    """The runs of a replay, and the seconds that they took."""

    replay: replays.Replay
    seconds: float


@dataclass
class FindingReplays:
    """The replays of one suite run, `width` runs at a time. `entries` are their runs that may show another bug."""

    findings: Path
    store: Path
    console: Console
    only_safety: bool = False
    width: int = 1
    #: The suite's name, as its journals have it.
    suite: str = ""
    by_finding: dict[str, Replayed] = field(default_factory=dict)
    entries: list[SuiteRun] = field(default_factory=list)
    interrupted: bool = False
    #: The findings whose replays ran out of time, with the seconds to keep for them at the end of the suite run.
    unfinished_s: dict[str, float] = field(default_factory=dict)
    #: Why each of these findings is not this suite run's to replay.
    foreign: dict[str, str] = field(default_factory=dict)
    #: When the suite's time ends, on `time.monotonic`.
    _deadline: float = math.inf
    #: By finding: the seconds of its replay's latest run, or else of the run that found it.
    _run_s: dict[str, float] = field(default_factory=dict)

    def run(
        self,
        planned: Sequence[SuiteEntry],
        shard: tuple[int, int],
        left_s: float | None,
        file: Callable[[Sequence[SuiteRun]], object] = lambda _: None,
    ) -> list[TrackedBug]:
        """Replay the findings of the shard's entries, and return them. The suite has `left_s` seconds.

        `file` gets the `entries` after each replay.
        """
        began_s = time.monotonic()
        until = began_s + (UNBUDGETED_S if left_s is None else TIME_SHARE * left_s)
        self._deadline = math.inf if left_s is None else began_s + left_s
        jobs = self._jobs(sorted(storage.load(self.findings), key=_turn), planned, shard)

        def replay(job: _Job, workers: Workers) -> _Ran | Replayed:
            is_short = left_s is None and job.evidence.is_deterministic and job.story.test is None
            return self._replay(job, math.inf if is_short else until, workers)

        def note(job: _Job, replayed: Replayed) -> None:
            self.by_finding[job.finding.id] = replayed
            file(self.entries)

        self._each(jobs, replay, note)
        if left_s is not None and any(entry.fuzz for entry in planned):  # a search leaves `finish` no time for this
            shown = [bug for bug in storage.load(self.findings) if self.by_finding.get(bug.id, Replayed()).reproduced]
            due = [] if self.interrupted else self._jobs(shown, planned, shard)
            self._each(due, lambda job, workers: self._measure(job, until, workers), lambda *_: file(self.entries))
        return [job.finding for job in jobs if job.finding.id in self.by_finding]

    def finish(self, planned: Sequence[SuiteEntry], entries: Sequence[SuiteRun], suite: str, left_s: float) -> None:
        """Spend the rest of the time: give each new replay `SAMPLE` chances, and continue the unfinished ones."""
        shown = [*entries, *self.entries]
        is_red = any(entry.status is Status.VIOLATION for entry in shown)
        if left_s <= 0 or not (is_red or self.by_finding):
            return
        if not any(scenario.test or decision.varies(scenario) for scenario in scenarios_of(planned).values()):
            return
        if math.isinf(left_s):  # they have had their time
            self.unfinished_s.clear()
        until = time.monotonic() + (UNBUDGETED_S if math.isinf(left_s) else left_s)
        now = time.strftime(storage.TIME_FORMAT, time.gmtime())
        filed = storage.update(self.findings, shown, now, suite, provisional=True, whole=True, replays=self.by_finding)
        if filed.problem is not None:
            return
        for place, violations in filed.shown.items():
            if place < len(entries) and not entry_tests.is_test(entries[place]):
                self._run_s = {violation.finding: entries[place].seconds for violation in violations} | self._run_s

        def replay(job: _Job, workers: Workers) -> _Ran | Replayed:
            return (self._measure if job.finding.id in filed.counted else self._replay)(job, until, workers)

        def note(job: _Job, replayed: Replayed) -> None:
            name = job.finding.id
            if name in filed.counted:
                # The suite may have had a milder symptom than the replay.
                supersedes = replayed.reproduced and name in self.by_finding
            else:
                supersedes = replayed.run is not None
            if supersedes:
                self.by_finding[name] = replayed

        names = dict.fromkeys([*filed.counted, *self.unfinished_s])
        due = [filed.known[name] for name in names if name in filed.known]
        self._each(self._jobs(due, planned, (1, 1)), replay, note)

    def _each(
        self,
        jobs: Sequence[_Job],
        replay: Callable[[_Job, Workers], _Ran | Replayed],
        note: Callable[[_Job, Replayed], object],
    ) -> None:
        """Make the runs of each job with `replay`, which may be called in a thread, and `note` its result."""

        def ended(job: _Job, result: Callable[[], _Ran | Replayed]) -> None:
            with self._guarded(job.finding):
                ran = result()
                note(job, self._filed(job, ran) if isinstance(ran, _Ran) else ran)

        parallel = [job for job in jobs if self.width > 1 and can_overlap(job.followed.scenario or job.story)]
        if parallel:
            pool = ProcessWorkers(self.width)
            pool.each(parallel, lambda job: replay(job, pool), ended)
            self.interrupted |= pool.interrupted
        for job in (job for job in jobs if job not in parallel):
            if self.interrupted:
                return
            try:
                with layout.keeping_latest():
                    ended(job, partial(replay, job, Workers()))
            except KeyboardInterrupt:
                self.interrupted = True

    @contextlib.contextmanager
    def _guarded(self, finding: TrackedBug) -> Iterator[None]:
        try:
            yield
        except Exception as problem:  # one finding must not cost the suite its other runs
            if not isinstance(problem, ScenarioError | UserError):
                logger.exception("the replay of %s failed", finding.id)
            self.by_finding.setdefault(finding.id, Replayed(reason=f"its replay cannot run: {problem}"))

    def _jobs(
        self, findings: Sequence[TrackedBug], planned: Sequence[SuiteEntry], shard: tuple[int, int]
    ) -> list[_Job]:
        loaded = scenarios_of(planned) if findings else {}
        jobs = []
        for finding in findings:
            own = {place: scenario for place, scenario in loaded.items() if scenario.name in finding.scenarios}
            if problem := next(damage.of_example(RunFolder(self.findings / finding.id)), ""):
                self._damaged(finding, problem, is_own=bool(own))
                continue
            with self._guarded(finding):
                if not (own := own or self._renamed(finding, loaded)):
                    self.foreign[finding.id] = f"this suite lacks its scenario {' and '.join(finding.scenarios)}"
                elif (job := self._job(finding, own, shard)) is None:
                    self.foreign[finding.id] = "another shard replays it"
                else:
                    jobs.append(job)
        return jobs

    def _damaged(self, finding: TrackedBug, problem: str, *, is_own: bool) -> None:
        """Report a file of a finding that cannot be read, once."""
        if finding.id in (*self.by_finding, *self.foreign):
            return
        file = RunFolder(self.findings / finding.id).repro
        self.entries.append(
            SuiteRun(file, finding.id, Status.BAD_FILE, f"{problem}; {damage.REMEDY}", variant="finding")
        )
        if is_own:
            self.by_finding[finding.id] = Replayed(reason="a file of its replay cannot be read", is_unfit=True)
        else:
            self.foreign[finding.id] = "a file of its replay cannot be read"

    def _renamed(self, finding: TrackedBug, loaded: dict[int, Scenario]) -> dict[int, Scenario]:
        """Return the entries of the scenario that the finding's own has been renamed to, and record that name."""
        file = RunFolder(self.findings / finding.id).repro
        story, origin = _story(file, finding), edits.origin_of(file)
        names = (now.name for now in loaded.values() if is_successor(now, finding, story, origin, self.suite))
        if (name := next(names, None)) is not None:
            storage.add_scenario(self.findings, finding.id, name)
        return {place: scenario for place, scenario in loaded.items() if scenario.name == name}

    def _job(self, finding: TrackedBug, own: dict[int, Scenario], shard: tuple[int, int]) -> _Job | None:
        """Return the replay of a finding on one of its `own` scenarios; None if that is left to another shard."""
        file = RunFolder(self.findings / finding.id).repro
        story = _story(file, finding)
        origin = edits.origin_of(file)
        name = (origin or story).name
        followed = {place: edits.follow(story, origin, scenario) for place, scenario in own.items()}

        def rank(place: int) -> list[bool]:
            return [own[place].name == name, *likeness(story, own[place]), not followed[place].edit]

        place = max(own, key=rank)
        if place % shard[1] != shard[0] - 1:
            return None
        is_foreign = name != own[place].name and name in finding.scenarios
        evidence = reports.evidence(story, story.reproduces or Reproduces())
        return _Job(finding, file, story, evidence, own[place].name, followed[place], is_foreign)

    def _replay(self, job: _Job, until: float, workers: Workers) -> _Ran | Replayed:
        story, edit = job.followed.scenario, job.followed.edit
        if edit and job.is_foreign:
            return Replayed(reason="its replay is that of a scenario which this suite lacks", is_unfit=True)
        if story is None:
            return Replayed(reason=edit, withdrawn=True, is_unfit=True)
        if not self._fits(job, story, until):
            self.unfinished_s[job.finding.id] = 0
            return Replayed(reason=_NO_TIME)
        # A regression test has nothing to prove.
        once = job.finding.gone or (bool(edit) and job.finding.is_closed)
        evidence = ReplayCounts() if edit else job.evidence
        ran = self._ran(job, story, until, workers, once=once, evidence=evidence, risk=Risk.NIGHTLY)
        replay = ran.replay
        if replay.stopped and replay.clean and not replay.doubt:
            # A race could take all the time that there is.
            runs = replay.needed - replay.clean + 1 if job.evidence.is_deterministic else 0
            self.unfinished_s[job.finding.id] = runs * ran.seconds / replay.clean
        return ran

    def _measure(self, job: _Job, until: float, workers: Workers) -> _Ran | Replayed:
        story = job.followed.scenario
        if story is None or job.followed.edit or not (decision.varies(story) or decision.is_search(story)):
            return Replayed()
        tried = replay_record.evidence(job.finding.record, replay_record.story_id(job.story), ReplayCounts())
        # Before its first run, the chances of a replay are those of the scenario that found the bug.
        times = SAMPLE - (job.evidence.chances if tried.chances else job.evidence.failures)
        if times <= 0 or not self._fits(job, story, until):
            return Replayed()
        return self._ran(job, story, until, workers, times=times, evidence=job.evidence)

    def _fits(self, job: _Job, story: Scenario, until: float) -> bool:
        """Return whether a run of the replay would end in time."""
        recorded_s = next((tally.run_s for tally in reversed(job.finding.record) if tally.run_s), 0.0)
        return time.monotonic() + max(_length_s(story), self._run_s.get(job.finding.id, recorded_s)) < until

    def _ran(self, job: _Job, story: Scenario, until: float, workers: Workers, **options: Any) -> _Ran:
        """Make the runs of a replay, and one more if they leave another symptom unconfirmed."""
        began_s = time.monotonic()
        story = _beside(self._unfixed(job.finding), job.finding, story)
        run = partial(run_or_test.replay, story, self.store, until=until, deadline=self._deadline, workers=workers)
        replay = run(display=Count(self.console, name=job.finding.id), **options)
        self._run_s[job.finding.id] = replay.run_s
        is_doubtful = other_symptoms.unconfirmed(replay, _claims(self._unfixed(job.finding))) and not replay.seen
        if is_doubtful and not (replay.signal or replay.stopped) and self._fits(job, story, until):
            replay = _repeated(replay, run)
        return _Ran(replay, time.monotonic() - began_s)

    def _unfixed(self, finding: TrackedBug) -> list[TrackedBug]:
        """Return the open findings of a finding's lock."""
        unfixed = (known for known in storage.load(self.findings) if not known.is_closed)
        return [known for known in unfixed if known.signature.library == finding.signature.library]

    def _filed(self, job: _Job, ran: _Ran) -> Replayed:
        """Return the result of a replay. Add its runs to the finding's record, and its other bugs to `entries`."""
        finding, replay = job.finding, ran.replay
        of_lock = self._unfixed(finding)
        explained = _claims(of_lock)
        self.interrupted |= replay.signal is not None or replay.stopped == Gap(Kind.INCOMPLETE, "interrupted")

        def as_entry(outcome: Outcome) -> SuiteRun:
            entry = entry_of(job.file, outcome, ran.seconds)
            run = {**entry.run, REPLAY: finding.id, CONFIRMED: sorted(other_symptoms.confirmed(replay))}
            results = {**(entry.results or {}), "run": run}
            return replace(entry, name=job.name, results=results, variant=f"replay of {finding.id}")

        others = (as_entry(other.outcome) for other in other_symptoms.to_file(replay))
        self.entries += [entry for entry in others if entry.status is Status.VIOLATION]
        for claim, trial in other_symptoms.unconfirmed(replay, explained).items():
            self._doubt(as_entry(trial.outcome), claim)
        outcome = min(reversed(replay.trials), key=lambda trial: trial.shown is not replays.Shown.SAME_BUG).outcome
        last = Sighting(-1, as_entry(outcome), outcome.folder)
        if last.run.versions.exists() and finding.signature.library not in ("", last.lock[1]):
            return Replayed(reason="its replay ran on another lock")
        return self._judged(job, replay, last, [known for known in of_lock if known.id != finding.id])

    def _judged(self, job: _Job, replay: replays.Replay, last: Sighting, others: Sequence[TrackedBug]) -> Replayed:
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
            replay = replace(replay, doubt=decision.same_code(last.run))
        replay = replace(replay, withdrawn=edit)
        self.console.print(tables.row("replay", f"{finding.id}  {replay.proof}"), soft_wrap=True)
        if edit:
            return Replayed(last, bool(failures), reason=edit, withdrawn=not failures, is_unfit=True)
        is_passed = passed(replay, others)
        if failures or (clean and not finding.gone):
            story = replay_record.story_id(job.story)
            tally = Tally(last.build, last.settings, has_bug, story, failures, failures + clean, is_passed)
            storage.add_tally(self.findings, finding.id, replace(tally, run_s=round(replay.run_s, 1)))
        if is_passed:
            return Replayed(last, passed=True, is_unfit=is_unfit, proof=replay.proof)
        return Replayed(last, bool(failures), reason=_reason(replay), is_unfit=is_unfit)

    def _doubt(self, entry: SuiteRun, claim: str) -> None:
        """Report a symptom that was seen once. If it could fail the suite, that is left without a verdict."""
        message = f"violated {vocabulary.check(claim)} in one run, which a slow machine may explain: {entry.folder}"
        if self.only_safety:
            self.console.print(tables.row("warning", f"the {entry.variant} {message}"), soft_wrap=True)
        else:
            self.entries.append(SuiteRun(entry.file, entry.name, Status.UNKNOWN, message, variant=entry.variant))


def passed(replay: replays.Replay, open_findings: Sequence[TrackedBug] = ()) -> bool:
    """Return whether the replay has had enough clean runs, and they tell of a fix."""
    if any(outcome.failure for outcome in replay.outcomes):  # the bug may be what broke that run
        return False
    return replay.result is replays.Reproduction.NOT_REPRODUCED and _is_telling(replay, open_findings)


def _is_telling(replay: replays.Replay, open_findings: Sequence[TrackedBug]) -> bool:
    """Return whether clean runs are evidence: no unknown bug showed, and the lock still promises what this violates.

    Other `open_findings` may show in them, at other checks. One that shows in every run would otherwise block each fix.
    """
    if _limits(replay):
        return False
    if replay.exit is not Exit.VIOLATED:
        return True
    if any(outcome.scenario.test for outcome in replay.outcomes):  # a search ends at the other bug
        return False
    shown = {entry.claim for trial in replay.trials for entry in trial.others}
    return bool(shown) and shown <= _claims(open_findings)


def _limits(replay: replays.Replay) -> list[str]:
    return [limit for limit in replay.known_limits if limit in LIMITS and not LIMITS[limit].usual]


def _reason(replay: replays.Replay) -> str:
    if limits := _limits(replay):
        return f"now a known limit ({', '.join(limits)})"
    if failure := next((outcome.failure for outcome in replay.outcomes if outcome.failure), None):
        return f"Fencepost failed: {failure}"
    if replay.result is replays.Reproduction.DID_NOT_HAPPEN and not replay.conclusion:
        return replay.reason
    return f"its replay is {replay.describe()}"


def _claims(findings: Sequence[TrackedBug]) -> set[str]:
    return {claim for finding in findings for claim in finding.claims}


def _beside(unfixed: Sequence[TrackedBug], finding: TrackedBug, story: Scenario) -> Scenario:
    """Return a finding's replay with the moves of the other open bugs, which must not count as its own failures."""
    foreign = frozenset(move for other in unfixed for move in other.moves) - set(finding.moves)
    return replace(story, reproduces=story.reproduces and replace(story.reproduces, foreign_moves=foreign))


def _story(file: Path, finding: TrackedBug) -> Scenario:
    """Return a finding's stored replay, with the bug that it looks for. Raises ScenarioError."""
    story = scenarios.read(file)
    return replace(story, reproduces=replays.wanted(story, finding.entry) or Reproduces())


def _repeated(replay: replays.Replay, run: Callable[..., replays.Replay]) -> replays.Replay:
    """Return the replay with a further run."""
    try:
        again = run(once=True)
    except UserError as problem:
        return replace(replay, stopped=Gap(Kind.FAILED, str(problem)))
    if again.conclusion:  # other cases ran in its place
        return replay
    return replace(replay, trials=(*replay.trials, *again.trials), stopped=again.stopped)


def _turn(finding: TrackedBug) -> tuple[str, bool, bool]:
    """Return a sort key: first the findings that have waited longest, and last the races, which take many runs."""
    is_race = not finding.gone and any(tally.has_bug and tally.failures < tally.chances for tally in finding.record)
    return max((night.time for night in finding.nights if night.replayed), default=""), is_race, finding.gone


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
    if story.workload.steps or story.place == "sim":
        return 0
    return next((fault.for_ns for fault in story.nemesis if fault.is_walk), story.time_limit_ns) / 1e9
