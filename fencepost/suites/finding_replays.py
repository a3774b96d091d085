"""Starts a suite run by replaying the findings of its scenarios, on the code that the suite tests.

A test that passes says little about a bug: its case may not have run, or another node may have led. A replay knows
whether the bug's situation occurred, and how many clean runs are enough. So only a replay makes a finding fixed, and
the replay of a fixed finding stays as its regression test. One that violates nothing never fails the suite.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from rich.console import Console

from checker.faults.known_limits import LIMITS
from fencepost import replays, run_or_test
from fencepost import scenario as scenarios
from fencepost.exits import Exit, UserError
from fencepost.findings import storage
from fencepost.findings.finding import Finding
from fencepost.findings.replayed import Replayed
from fencepost.findings.sightings import CONFIRMED, REPLAY, Sighting
from fencepost.run_folder import RunFolder
from fencepost.runs.results import tables
from fencepost.runs.results.outcome import Outcome, Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.suites import lock_test_failures, other_symptoms
from fencepost.suites.entry_runner import entry_of

logger = logging.getLogger(__name__)

#: No replay starts after this share of a suite's time, so that known bugs leave time to find new ones.
TIME_SHARE = 0.5
#: The time for replays in a suite without a budget. A rare bug would otherwise take a hundred runs.
UNBUDGETED_S = 600
_NO_TIME = "its replay needs a longer --for"
#: The fields of a scenario that say which code runs, and how to reach it.
_CODE = ("path", "library", "version", "server_version", "mutant", "subject", "python", "deployment")
_ACCESS = ("servers", "hosts", "auth", "tls", "ready_timeout_ns")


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

    def run(self, planned: Sequence[SuiteEntry], shard: tuple[int, int], left_s: float | None) -> Iterator[Finding]:
        """Replay the findings of the shard's entries, yielding each in turn. The suite has `left_s` seconds."""
        until = time.monotonic() + (UNBUDGETED_S if left_s is None else TIME_SHARE * left_s)
        stored = sorted(storage.load(self.findings), key=_turn)
        loaded = _loaded(planned) if stored else {}
        for finding in stored:
            own = {place: scenario for place, scenario in loaded.items() if scenario.name in finding.scenarios}
            try:
                if own and (replayed := self._replay(finding, own, shard, until)) is not None:
                    self.by_finding[finding.id] = replayed
                    yield finding
            except KeyboardInterrupt:
                self.interrupted = True
            except Exception as problem:  # a damaged finding must not cost the suite its other runs
                if not isinstance(problem, ScenarioError | UserError):
                    logger.exception("the replay of %s failed", finding.id)
                self.by_finding[finding.id] = Replayed(reason=f"its replay cannot run: {problem}")
            if self.interrupted:
                return

    def _replay(
        self, finding: Finding, own: dict[int, Scenario], shard: tuple[int, int], until: float
    ) -> Replayed | None:
        """Return the result of a finding's replay; None if that is left to another shard."""
        file = RunFolder(self.findings / finding.id).repro
        story = scenarios.read(file)
        place = max(own, key=lambda place: likeness(story, own[place]))
        if place % shard[1] != shard[0] - 1:
            return None
        began_s = time.monotonic()
        if began_s + _length_s(story) >= until:
            return Replayed(reason=_NO_TIME)
        once = finding.gone or _allows_for_chance(story)
        story = replace(story, reproduces=replays.wanted(story, finding.entry))
        story = on_code_of(story, own[place])
        unfixed = (known for known in storage.load(self.findings) if not known.gone)
        of_lock = [known for known in unfixed if known.signature.library == finding.signature.library]
        explained = {claim for known in of_lock for claim in known.claims}
        replay = run_or_test.replay(story, self.store, until=until, once=once)
        if other_symptoms.unconfirmed(replay, explained) and not replay.seen:
            replay = _repeated(replay, story, self.store, until)
        self.console.print(tables.row("replay", f"{finding.id}  {replay.describe()}"), soft_wrap=True)
        self.interrupted = replay.signal is not None or replay.stopped == (Exit.UNKNOWN, "interrupted")

        def as_entry(outcome: Outcome) -> Entry:
            entry = entry_of(file, outcome, time.monotonic() - began_s)
            run = {**entry.run, REPLAY: finding.id, CONFIRMED: sorted(other_symptoms.confirmed(replay))}
            results = {**(entry.results or {}), "run": run}
            return replace(entry, name=own[place].name, results=results, variant=f"replay of {finding.id}")

        for other in other_symptoms.to_file(replay):
            parts = lock_test_failures.split(as_entry(other.outcome), self.store)
            self.entries += [part for part in parts if part.status is Status.VIOLATION]
        for claim, trial in other_symptoms.unconfirmed(replay, explained).items():
            self._doubt(as_entry(trial.outcome), claim)
        last = Sighting(-1, as_entry(replay.outcomes[-1]), replay.outcomes[-1].folder)
        if last.run.versions.exists() and finding.signature.library not in ("", last.lock[1]):
            return Replayed(reason="its replay ran on another lock")
        # Cases that replace the example's own can fail for any reason, so their failures are filed like a test's.
        reproduced = replay.seen > 0 and not replay.conclusion
        is_passed = passed(replay, [known for known in of_lock if known.id != finding.id])
        return Replayed(last, reproduced, is_passed, "" if is_passed else _reason(replay))

    def _doubt(self, entry: Entry, claim: str) -> None:
        """Report a symptom that was seen once. If it could fail the suite, that is left without a verdict."""
        message = f"violated {claim} in one run, which a slow machine may explain: {entry.folder}"
        if self.only_safety:
            self.console.print(tables.row("warning", f"the {entry.variant} {message}"), soft_wrap=True)
        else:
            self.entries.append(Entry(entry.file, entry.name, Status.UNKNOWN, message, variant=entry.variant))


def on_code_of(story: Scenario, current: Scenario) -> Scenario:
    """Return a stored scenario for the code that `current` tests, without the versions and variables of its report."""
    return replace(story, **{name: getattr(current, name) for name in (*_CODE, *_ACCESS)})


def passed(replay: replays.Replay, open_findings: Sequence[Finding] = ()) -> bool:
    """Return whether the replay is valid, and not because the lock has stopped promising what the bug violates.

    Other `open_findings` may show in it, at other checks. One that shows in every run would otherwise block each fix.
    """
    if replay.result is not replays.Result.NOT_REPRODUCED or _limits(replay):
        return False
    if replay.exit is Exit.VALID:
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


def _turn(finding: Finding) -> tuple[str, bool]:
    """Return a sort key: first the findings that have waited longest for a replay, and of those the open ones."""
    return max((night.time for night in finding.nights if night.replayed), default=""), finding.gone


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
        return scenario.path, scenario.library, files, *versions, scenario.place

    return [old == new for old, new in zip(traits(story), traits(current), strict=True)]


def _allows_for_chance(story: Scenario) -> bool:
    """Return whether one clean run is evidence: a reduction gives a story as many rounds as its bug's rate needs."""
    bug = story.reproduces
    return story.repeat > 1 and bug is not None and 0 < bug.seen == bug.runs


def _length_s(story: Scenario) -> float:
    """Return the least time of a clean run, in seconds. A search that is cut short would pass too easily."""
    if story.test is not None:
        return (story.test.budget_ns or 0) / 1e9
    return 0 if story.workload.steps or story.place == "sim" else story.time_limit_ns / 1e9
