"""Runs a new replay on the builds that first showed the known bugs, to see whether a later change has caused its bug.

A finding stores its Compose project with the IDs of its images. The build is *at hand* if Docker still has those, the
project needs no secret, and the client's code is unchanged, since today's client makes the calls. A run counts only if
its own record shows that it had the earlier code.
"""

from __future__ import annotations

import itertools
import shutil
import tempfile
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

import yaml

from cluster.plurals import counted
from fencepost.basics.atomic_files import write_text
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import unsafe_moves
from fencepost.campaigns.replays.reduction.trials import Attempt
from fencepost.campaigns.replays.trial import Shown
from fencepost.findings.sightings import have_same_code
from fencepost.results.bugs.needs import Needs
from fencepost.results.evidence import ReplayCounts, Risk
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.interrupts import SIGNALS, terminable
from fencepost.runs.provenance import containers
from fencepost.runs.store import layout
from fencepost.scenario import Scenario, container_replay
from fencepost.scenario.replay_code_lookup import stored_compose_file
from fencepost.scenario.reproduces import Reproduces
from nemesis.kinds import REPEATED

#: A race without a story often needs several runs, and only one that fails is evidence.
RUNS_MAX = 10


def at_hand(examples: Mapping[str, Path], now: RunFolder) -> dict[str, RunFolder]:
    """Return those first examples of bugs whose build differs from that of the run `now`, and can still run."""
    from cluster.places.docker.compose import recorded_project  # the Docker SDK is slow to import

    found = {}
    for name, path in examples.items():
        example = RunFolder(path)
        file = stored_compose_file(example)
        if have_same_code(example, now) or not _has_same_client(example, now):
            continue
        if container_replay.is_complete(file) and recorded_project.has_images(file):
            found[name] = example
    return found


def _has_same_client(example: RunFolder, now: RunFolder) -> bool:
    files = (part for part in example.components() if part.kind == "file")
    return all(any(map(part.same_code, now.components())) for part in files)


@dataclass(frozen=True, slots=True)
class Comparison:
    """The runs of the `replay` of a `bug`, in the directory `scratch`, until a time on `time.monotonic`."""

    replay: Scenario
    bug: Reproduces
    scratch: Path
    until: float
    say: Callable[[str], object]

    def added_to(self, needs: Needs, builds: Mapping[str, RunFolder]) -> Needs:
        """Return the needs with the replay's result on each build. Raises KeyboardInterrupt, OSError."""
        shown: dict[str, ReplayCounts] = {}
        for name, example in builds.items():
            twin = next((other for other in shown if have_same_code(builds[other], example)), None)
            shown[name] = shown[twin] if twin else self._on(example)
            self.say(f"on the build that first showed {name}: {self._describe(shown[name])}")
        fails = tuple(name for name in shown if shown[name].failures)
        # Too few clean runs count too: a new bug that is reported in error costs less than one that is hidden.
        passes = tuple(name for name in shown if shown[name].clean)
        return replace(needs, fails_beside=fails, passes_beside=passes)

    @property
    def _runs_needed(self) -> int:
        """The clean runs that are no luck, given how often the replay has failed."""
        return ReplayCounts(self.bug.seen, self.bug.runs).runs_left(Risk.ONCE) or RUNS_MAX

    def _describe(self, runs: ReplayCounts) -> str:
        if runs.failures:
            return "it fails there too"
        if not runs.clean:
            return "no evidence either way"
        passed = f"it passed {counted(runs.clean, 'run')} there"
        if runs.clean < self._runs_needed:
            return f"{passed}, of the {self._runs_needed} that would rule out luck; it counts as another bug"
        return f"{passed}, so this is another bug"

    def _on(self, example: RunFolder) -> ReplayCounts:
        """Return one failure if a run shows the bug, and otherwise the clean runs of a story."""
        clean = 0
        with tempfile.TemporaryDirectory(prefix=".trials-", dir=self.scratch, ignore_cleanup_errors=True) as store:
            earlier = _on_build_of(example, self.replay, Path(store, "project").absolute())
            run_s = 0.0
            # Only the last move is evidence. Alone it has the most chances, but it may need those before it.
            variants = itertools.cycle((_with_last_move(earlier), earlier))
            for seed in range(earlier.seed, earlier.seed + min(RUNS_MAX, self._runs_needed)):
                if time.monotonic() + run_s >= self.until:
                    break
                with terminable(SIGNALS), layout.keeping_latest():
                    ran = Attempt(self.bug, Path(store), self.until).run(replace(next(variants), seed=seed))
                if isinstance(ran, str):
                    self.say(f"the earlier build cannot run ({ran})")
                    break
                trial, run_s = ran
                if trial.outcome.signal is not None:
                    raise KeyboardInterrupt(trial.outcome.signal)
                if not have_same_code(example, trial.outcome.folder):
                    self.say("the earlier build could not be restored exactly")
                    break
                if trial.shown is Shown.SAME_BUG and _is_in_own_move(self.replay, trial.outcome):
                    return ReplayCounts(failures=1, chances=clean + 1)
                if trial.shown is Shown.NOTHING and self.bug.seen:  # one that has never failed may be unable to
                    clean += 1
        return ReplayCounts(clean=clean)


def _with_last_move(replay: Scenario) -> Scenario:
    """Return a replay that repeats only the last of its moves. A story stays as it is."""
    faults = []
    for fault in replay.nemesis:
        options = tuple((name, fault.listed(name)[-1:] if name == REPEATED else value) for name, value in fault.options)
        faults.append(replace(fault, options=options))
    return replace(replay, nemesis=tuple(faults))


def _is_in_own_move(replay: Scenario, run: Outcome) -> bool:
    """Return whether a replay was unsafe during the move that it is about. A known bug may break those before it."""
    moves = [move for fault in replay.nemesis for move in fault.listed(REPEATED)]
    return not moves or moves[-1] in unsafe_moves.of(run)


def _on_build_of(example: RunFolder, replay: Scenario, folder: Path) -> Scenario:
    """Return the replay on a copy of the stored project in `folder`. A tag may have moved, so IDs name the images."""
    assert replay.deployment is not None
    stored = stored_compose_file(example)
    shutil.copytree(stored.parent, folder)
    project = yaml.safe_load(stored.read_bytes())
    for service in project["services"].values():
        service.setdefault("build", {})  # `recorded_project` then runs the recorded image, and never pulls
    write_text(folder / stored.name, containers.dump(project))
    files = (str(folder / stored.name),)
    return replace(replay, deployment=replace(replay.deployment, files=files, is_recorded=True, substitute=None))
