"""What `fencepost repro` prints: a line for each run, the entry once, and the result."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from rich.console import Console

from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.basics.terminal_escaping import indented
from fencepost.campaigns.replays import reports
from fencepost.campaigns.replays.decision import EDITED, NEVER_FAILED, RUNS_MAX, Replay, Reproduction
from fencepost.campaigns.replays.trial import Shown, Trial
from fencepost.output import terminal
from fencepost.output.summary import Summary
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries import bug_entry
from fencepost.results.evidence import Risk
from fencepost.results.gap import Gap, Kind
from fencepost.runs.analysis import summary, tables
from fencepost.scenario import Scenario

#: A longer script would bury the result. `-v` shows it.
STEPS_MAX = 30


@dataclass(frozen=True, slots=True)
class Display:
    """Shows a replay. With `verbose`, or if it is not known what to look for, each run is shown as `run` shows it."""

    console: Console
    verbose: bool = False
    #: Whether the entry should name the source line, which may take another run.
    wants_line: bool = False

    def begin(self, scenario: Scenario, replay: Replay) -> None:
        if not self._is_brief(scenario, replay):
            return
        if replay.times is None:
            enough = min(max(replay.needed, replay.situations), RUNS_MAX)
            self.say(f"Replaying {scenario.name} until its bug shows, or for {counted(enough, 'passing run')}")
        else:
            self.say(f"Replaying {scenario.name}: {counted(replay.times, 'run')}")

    def next_run(self, scenario: Scenario, replay: Replay) -> Console:
        """Announce the next run, and return its console."""
        if self._is_brief(scenario, replay):
            return Console(quiet=True)
        if (replay.times or replay.needed) > 1:
            self.console.rule(f"run {len(replay.trials) + 1}", style="dim")
        return self.console

    def ran(self, replay: Replay) -> None:
        trial = replay.trials[-1]
        outcome = trial.outcome
        if self._is_brief(outcome.scenario, replay):
            self.say(f"run {len(replay.trials)}: {_what_showed(trial)}  {outcome.folder.path}")
        elif outcome.scenario.test is None:  # a test prints its own summary
            terminal.show(summary.of(outcome, verbose=self.verbose), self.console, verbose=self.verbose)

    def end(self, replay: Replay) -> None:
        if replay.doubt == NEVER_FAILED and not replay.seen:
            self.say("If it fails on the code with the bug, record that in its file, as `reproduces: {seen: 1 of 1}`")
        if replay.withdrawn == EDITED:
            self.say("If it still fails on the code with the bug, use the repro.yaml of that run")
        if self._is_brief(replay.outcomes[0].scenario, replay):
            terminal.show(_summary(replay), self.console)
        elif replay.bug is not None or replay.conclusion:
            self.say(replay.describe())
        elif (replay.times or 1) > 1:
            self.say(f"rate        {replay.repetition.describe()}")

    def say(self, line: str) -> None:
        bug_entry.show([indented(line)], self.console)

    def _is_brief(self, scenario: Scenario, replay: Replay) -> bool:
        return replay.bug is not None and not self.verbose and scenario.test is None


@dataclass(frozen=True, slots=True)
class Count(Display):
    """Shows only the progress of a replay that a suite makes beside others. `name` is its finding's ID."""

    name: str = ""

    def begin(self, scenario: Scenario, replay: Replay) -> None:
        goal = f"until it shows, or for {counted(min(replay.needed, RUNS_MAX), 'passing run')}"
        self.say(goal if replay.times is None else f"for {counted(replay.times, 'run')}, to see how often it shows")

    def next_run(self, scenario: Scenario, replay: Replay) -> Console:
        return Console(quiet=True)

    def ran(self, replay: Replay) -> None:
        if not replay.is_over:  # the suite prints the result
            total = len(replay.trials) + replay.runs_wanted
            self.say(f"run {len(replay.trials)} of {total}: {_what_showed(replay.trials[-1])}")

    def end(self, replay: Replay) -> None:
        pass

    def say(self, line: str) -> None:
        self.console.print(tables.row("replaying", f"{self.name}  {line}"), soft_wrap=True)


def caveats(replay: Replay) -> Iterator[str]:
    """Yield what weakens the result "not reproduced"."""
    if replay.bug is None or replay.result is not Reproduction.NOT_REPRODUCED:
        return
    if replay.evidence is not None and replay.clean < (needed := replay.evidence.runs_left(Risk.ONCE) or 0):
        yield f"so few runs may miss this bug; it needs --times {max(needed, replay.situations)}"
    if not reports.evidence(replay.outcomes[0].scenario, replay.bug).failures:
        yield "this file records no failed replay; a pass shows a fix only if the file fails on the code with the bug"
    if replay.untried:
        yield f"{replay.untried_assignments}; without --times, each does"
    for limit in replay.known_limits:
        yield f"a known limit applied to this bug's check: {limit}"


def _what_showed(trial: Trial) -> str:
    if trial.shown is Shown.SAME_BUG and trial.entry is not None:
        return trial.entry.diagnosis or trial.entry.kind
    if trial.shown is Shown.OTHER_BUG and trial.others:
        return f"{trial.shown} ({trial.others[0].diagnosis or trial.others[0].kind})"
    return str(trial.shown)


def _example(replay: Replay) -> Trial:
    """Return the run that best explains the result."""
    failed = [trial for shown in (Shown.SAME_BUG, Shown.OTHER_BUG) for trial in replay.trials if trial.shown is shown]
    is_valid = replay.result is Reproduction.NOT_REPRODUCED
    telling = [trial for trial in reversed(replay.trials) if trial.is_clean == is_valid]
    return (*failed, *telling, *replay.trials)[0]


def _summary(replay: Replay) -> Summary:
    """Return the summary of the most telling run, with the verdict and the bugs of the whole replay."""
    example = _example(replay)
    run = summary.of(example.outcome)
    bugs = [] if replay.entry is None else [Bug(replay.entry)]
    # Beside the bug, a check's bare finding is its aftermath.
    bugs += (Bug(entry, label="Also failed:") for entry in example.others if replay.seen and entry.is_diagnosed)
    without_bug = tuple(trial for trial in replay.trials if trial.shown is Shown.OTHER_BUG)
    bugs += (Bug(entry, label="Another bug:") for entry in replace(replay, trials=without_bug).others)
    gaps = [gap for gap in run.result.gaps if not gap.blocks]
    gaps += (Gap(Kind.NOTE, vocabulary.plain(caveat)) for caveat in caveats(replay))
    return Summary(
        replace(replay.as_result, gaps=[*replay.as_result.gaps, *gaps]),
        replay.describe().partition(": ")[2],
        facts=run.facts,
        text=run.text if len(run.text) <= STEPS_MAX else (),
        bugs=bugs,
        footer=[row for row in run.footer if row[0] != "Replay"],
    )
