"""Makes one step of `git bisect run` test the commit that is checked out, often enough to tell good from bad.

A wrong answer at a single step blames an innocent commit, and nothing shows it. There are two ways to give one: to test
an image that was built from another commit, and to call a commit good after fewer runs than its bug needs.

A `repro.yaml` aims its faults at fixed nodes, but which node leads is chance. So if the finding's fault hit the leader,
a clean run in which none did is no evidence, and is not counted.
"""

from __future__ import annotations

import math
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import checker
from checker.history import HistoryError
from checker.timeline import Timeline
from cluster.code_identity import git, repository_of
from fencepost.atomic_files import document
from fencepost.exits import Exit, UserError
from fencepost.findings.finding import CONFIDENCE, Finding
from fencepost.report import isolation
from fencepost.run_folder import RunFolder
from fencepost.runs.results.outcome import Outcome
from fencepost.scenario import Scenario, prebuilt_images

#: A rarer finding needs a better scenario, not more runs.
RUNS_MAX = 100
#: How many runs a step may try for each one that counts. A fault hits the leader of five nodes in one run of five.
TRIES_MAX = 10
#: What a shell exits with if it cannot start the command.
_NOT_STARTED = (126, 127)


def build(command: str) -> bool:
    """Run the user's build command, and return whether it succeeded. Raises UserError if it cannot be started."""
    code = subprocess.run(command, shell=True, stdout=sys.__stderr__, check=False).returncode
    if code in _NOT_STARTED:
        raise UserError(f"--build: the shell could not start {command!r}")
    return code == 0


def expect_current_images(scenario: Scenario, warn: Callable[[str], object], *, built: bool) -> None:
    """Raise UserError if the project's own image is older than the checkout. `warn` of any other that is.

    With `built`, the user's build command has just run. It may have had no reason to touch the image.
    """
    repository = repository_of(Path.cwd())
    if repository is None or scenario.deployment is None:
        return
    state = repository / git(repository, "rev-parse", "--git-dir")
    # Where references are kept in a reftable, the file HEAD never changes.
    checkout_s = max(file.stat().st_mtime for file in (state / "HEAD", *state.glob("reftable/tables.list")))
    old = [one for one in prebuilt_images.of(scenario, repository) if not one.is_newer_than(checkout_s)]
    if own := [one for one in old if one.own]:
        stale = f"the image {own[0].name} was not built after this commit was checked out"
        if not built:
            raise UserError(
                f"--bisect: {stale}, so every step would test the same code. Rebuild it at each step with"
                f" --build {own[0].build_command(Path.cwd()) or 'COMMAND'!r}, or give its service a `build` in the"
                " Compose file. If the image does not depend on this repository, pass --build true"
            )
        warn(f"{stale}, although --build ran; check that the command sets this tag")
    elif old and not built:
        warn(f"every step tests the same {', '.join(one.name for one in old)}; to rebuild at each step, use --build")


class Step:
    """Decides how many runs one step of a bisection gets. `times` is the number planned so far."""

    def __init__(self, file: Path, warn: Callable[[str], object]) -> None:
        self._needed = self.times = runs_needed(file, warn)
        self._needs_leader = _hit_leader(RunFolder(file.parent)) is True
        self._runs = self._counted = 0

    def add(self, outcome: Outcome) -> None:
        self._runs += 1
        if outcome.exit is Exit.VIOLATED:
            self.times = self._runs
        elif self._needs_leader and _hit_leader(outcome.folder) is False:
            self.times = min(self.times + 1, TRIES_MAX * self._needed)
        else:
            self._counted += 1

    @property
    def has_enough_evidence(self) -> bool:
        """Whether enough runs have counted to call the commit good, if none showed a violation."""
        return self._counted >= self._needed


def _hit_leader(run: RunFolder) -> bool | None:
    """Return whether a fault of the run hit the node that led when it began; None if the run knew no leader."""
    try:
        timeline = Timeline.of(checker.read(run.history).events)
    except (OSError, HistoryError):
        return None
    for fault in timeline.faults:
        leading = [one.node for one in timeline.leaders if one.index < fault.start][-1:]
        hit = isolation.isolated(fault, timeline) if fault.kind == "partition" else fault.targets
        if fault.took_effect and set(leading) & set(hit):
            return True
    return False if timeline.leaders else None


def runs_needed(file: Path, warn: Callable[[str], object]) -> int:
    """Return how many clean runs of a scenario show a commit to be good, at the rate of the finding beside it."""
    try:
        rate = Finding.parse(document(file.with_name("finding.json"))).rate
    except (KeyError, TypeError, ValueError, StopIteration):
        warn("one run decides each step; if the violation is intermittent, use --times or a finding's repro.yaml")
        return 1
    needed = math.ceil(math.log(1 - CONFIDENCE) / math.log(1 - rate))
    if needed > RUNS_MAX:
        missed = (1 - rate) ** RUNS_MAX
        warn(f"{RUNS_MAX} runs miss this finding with a probability of {missed:.0%}; it needs --times {needed}")
    return min(needed, RUNS_MAX)
