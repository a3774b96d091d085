"""Decides when a replay has run often enough, and with which result.

1. One run that shows the bug reproduces it.
2. A clean run is evidence only if the bug's situation occurred. Any other run is repeated, within a limit.
3. The bug is not reproduced after as many clean runs as `fencepost.results.evidence` asks for.
4. If it is not known which node had which role, runs take turns with the assignments, and each must have had its turn.
5. A number of runs that the user gives replaces rule 3, and rule 4 if it is too small for that.
6. Clean runs prove nothing if the replay has never failed, or if they ran on the very code that showed the bug.
7. Nor do they if the story was edited, or the lock promises less than when it failed: the bug is no longer checked.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from cluster import places
from cluster.plurals import counted
from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays.trial import Shown, Trial
from fencepost.output.summary import Summary
from fencepost.results import result as results
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.evidence import SAMPLE, ReplayCounts, ruled_out
from fencepost.results.gap import Gap, Kind
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.violation_rate import Repetition
from fencepost.scenario import Scenario
from fencepost.scenario.reproduces import Reproduces

#: The most clean runs of one replay. A rarer bug needs a better scenario, or several suite runs.
RUNS_MAX = 100
NEVER_FAILED = "this replay has never shown the bug"
EDITED = "the replay's file was edited after it failed"
TIME_UP = "it would not have ended in time"


class Reproduction(StrEnum):
    REPRODUCED = "reproduced"
    NOT_REPRODUCED = "not reproduced"
    #: Too few runs had the bug's situation and a verdict.
    DID_NOT_HAPPEN = "did not happen"


def varies(scenario: Scenario) -> bool:
    """Return whether another run adds evidence. A simulation repeats itself; a test or search allows for chance."""
    return scenario.test is None and (places.loop_factory(scenario.place) is None or varies_by_seed(scenario))


def varies_by_seed(scenario: Scenario) -> bool:
    """Return whether it is a simulated story whose rate was measured over several seeds, so that one is no proof."""
    is_measured = scenario.reproduces is not None and scenario.reproduces.runs > 1
    return is_measured and bool(scenario.workload.steps) and places.loop_factory(scenario.place) is not None


def is_search(scenario: Scenario) -> bool:
    return scenario.test is not None and scenario.test.search is not None


@dataclass(frozen=True, slots=True)
class Replay:
    """The runs of a replay so far. `bug` is None for a scenario that is not known to show one."""

    bug: Reproduces | None
    #: The clean runs that are enough, and the runs that may be tried for each of them.
    needed: int = 1
    tries: int = 1
    #: The number of runs, if the user gave one.
    times: int | None = None
    trials: tuple[Trial, ...] = ()
    #: Why a further run could not start.
    stopped: Gap | None = None
    #: The last line, if other cases took the scenario's place.
    conclusion: str = ""
    #: In how many ways the nodes can have the roles, if the report does not say which is the right one.
    situations: int = 1
    #: What was known before these runs; None if one run decides.
    evidence: ReplayCounts | None = None
    #: Why no number of clean runs would show that the bug is gone.
    doubt: str = ""
    #: What has changed, so that these runs are not the test that failed.
    withdrawn: str = ""
    #: How long the latest run took, in seconds.
    run_s: float = 0.0

    @property
    def outcomes(self) -> tuple[Outcome, ...]:
        return tuple(trial.outcome for trial in self.trials)

    @property
    def seen(self) -> int:
        return self._count(Shown.SAME_BUG)

    @property
    def clean(self) -> int:
        return sum(trial.is_clean for trial in self.trials)

    @property
    def entry(self) -> BugEntry | None:
        """The bug, with the evidence of the first run that showed it."""
        return next((trial.entry for trial in self.trials if trial.entry is not None), None)

    @property
    def others(self) -> list[BugEntry]:
        """The first entry of each other bug."""
        first: dict[str, BugEntry] = {}
        for trial in self.trials:
            for entry in trial.others:
                first.setdefault(entry.diagnosis or entry.claim, entry)
        return list(first.values())

    @property
    def known_limits(self) -> list[str]:
        """The exemptions that the bug's own checks applied in clean runs. They may be why it did not show."""
        checks = () if self.bug is None else self.bug.checks
        clean = [trial.outcome.results for trial in self.trials if trial.is_clean]
        judged = [run.claims[check] for run in clean if run for check in checks if check in run.claims]
        return sorted({why for result in judged for why in result.exempted})

    @property
    def signal(self) -> str | None:
        return next((outcome.signal for outcome in self.outcomes if outcome.signal), None)

    @property
    def is_over(self) -> bool:
        if self.signal or self.stopped:
            return True
        if self.times is not None:
            return len(self.trials) >= self.times
        if self.seen or self._is_enough or self.clean >= RUNS_MAX:
            return True
        if self.withdrawn and self.clean >= SAMPLE:  # further runs could only reproduce it
            return True
        if any(outcome.failure for outcome in self.outcomes):
            return True
        return len(self.trials) >= self.tries * min(self.clean + 1, self.needed) + self.situations - 1

    @property
    def runs_wanted(self) -> int:
        """How many further runs take place unless one shows the bug."""
        if self.times is not None:
            return self.times - len(self.trials)
        return max(1, min(self.needed, SAMPLE if self.withdrawn else RUNS_MAX) - self.clean)

    @property
    def result(self) -> Reproduction:
        if self.seen:
            return Reproduction.REPRODUCED
        if self.doubt or self.withdrawn:  # rules 6 and 7
            return Reproduction.DID_NOT_HAPPEN
        return Reproduction.NOT_REPRODUCED if self._is_enough else Reproduction.DID_NOT_HAPPEN

    @property
    def _is_enough(self) -> bool:
        if self.clean < self.needed or len(self.trials) < (self.times or 0):
            return False
        if self.times is not None and self.times < self.situations:  # rule 5
            return True
        return not self.untried

    @property
    def as_result(self) -> results.Result:
        """Another bug fails a replay too. A run without the bug's situation is no gap if enough others had it."""
        failed = (trial for trial in self.trials if trial.shown in (Shown.SAME_BUG, Shown.OTHER_BUG))
        bugs = [Bug(trial.entry or BugEntry("", trial.shown)) for trial in failed]
        gaps = [Gap(Kind.FAILED, outcome.failure) for outcome in self.outcomes if outcome.failure]
        if self.result is Reproduction.DID_NOT_HAPPEN and not bugs:
            is_undecided = self.signal or self._count(Shown.NO_VERDICT)
            gaps.append(Gap(Kind.UNDECIDED if is_undecided else Kind.TOO_LITTLE, self.reason))
            if self.stopped is not None:
                gaps.append(self.stopped)
        return results.Result(bugs, gaps)

    @property
    def exit(self) -> Exit:
        return self.as_result.exit

    @property
    def repetition(self) -> Repetition:
        error = self.stopped.reason if self.stopped and self.stopped.exit is Exit.HARNESS else None
        return Repetition(self.times or len(self.trials), self.outcomes, error)

    def describe(self) -> str:
        """Return the verdict and its reason, in one line."""
        parts = [self.reason]
        if other := self._count(Shown.OTHER_BUG):
            parts.append(f"{counted(other, 'run')} showed another bug")
        elif self.result is Reproduction.NOT_REPRODUCED and self.evidence is not None and self.evidence.chances > 1:
            parts.append(f"it showed in {self.evidence.failures} of {self.evidence.chances} before")
        if self.stopped is not None:
            parts.append(f"no further run could start: {self.stopped.reason}")
        return self.conclusion or Summary(self.as_result, "; ".join(parts)).headline

    def to_dict(self) -> dict[str, Any]:
        return self.repetition.to_dict() | {
            "exit_code": int(self.exit),
            "result": str(self.result),
            "summary": self.describe(),
            "reproduced": self.seen,
            "shown": [str(trial.shown) for trial in self.trials],
            "other_bugs": [entry.sentence for entry in self.others],
        }

    @property
    def untried(self) -> int:
        """The number of situations without a clean run. A story says by its `needs` whether one was the wrong one."""
        judged = (
            trial
            for trial in self.trials
            if trial.is_clean or (trial.shown is Shown.DID_NOT_HAPPEN and trial.outcome.scenario.roles)
        )
        return self.situations - len({trial.situation for trial in judged} - {None})

    @property
    def reason(self) -> str:
        earlier = 0 if self.evidence is None else self.evidence.clean
        clean = counted(earlier + self.clean, "run")
        if self.seen and self.times is None:
            return f"reproduced in run {len(self.trials)}"
        if self.seen:
            return f"reproduced in {self.seen} of {counted(len(self.trials), 'run')}"
        if self.withdrawn:
            return f"no longer checked: {self.withdrawn}"
        if self.result is Reproduction.NOT_REPRODUCED:
            return f"not reproduced in {clean}, {self._ruled_out(earlier + self.clean)}"
        if self.clean and self.doubt:
            return f"not seen in {clean}, but {self.doubt}"
        reasons = [trial.reason for trial in self.trials if trial.reason]
        if reasons and not (self.trials[-1].is_clean and self.times is None):
            return reasons[-1]
        if self.untried:
            return self.untried_assignments
        return f"not seen in {clean}, but a verdict needs {earlier + max(self.needed, self.times or 0)}"

    @property
    def proof(self) -> str:
        """What the runs have shown, without the verdict."""
        return self.describe().partition(": ")[2].removeprefix("fixed: ")

    def _ruled_out(self, clean: int) -> str:
        scenario = self.outcomes[-1].scenario
        repeats_itself = scenario.test is None and not varies(scenario)
        return "which rules it out for this seed only" if repeats_itself else ruled_out(clean)

    @property
    def untried_assignments(self) -> str:
        return f"the bug may need certain nodes, and {self.untried} of {self.situations} choices of nodes did not run"

    def _count(self, shown: Shown) -> int:
        return sum(trial.shown is shown for trial in self.trials)


def same_code(run: RunFolder) -> str:
    """Return the doubt about a clean run whose code has shown the bug before."""
    if compared := run.section("hosts").get("compared"):
        return f"this code has shown the bug (compared on the hosts: {compared}; list more in `release_files`)"
    return "this code has shown the bug"


Result = Reproduction  # its released name
