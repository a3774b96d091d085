"""Decides which violations in a finding's replay, other than its own bug, are filed.

A slow machine can explain one outage, so a symptom that does not prove itself must recur. A simulation always would.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator

from checker.claims.catalog import OF_NODES
from checker.severity import proves_itself
from fencepost.basics.exits import Exit
from fencepost.campaigns.replays import Replay, Shown, Trial
from fencepost.campaigns.replays.decision import varies
from fencepost.results.bugs.same_bug import gravity


def confirmed(replay: Replay) -> set[str]:
    """Return the violated claims that need no further run."""
    runs = Counter(claim for trial in replay.trials for claim in {entry.claim for entry in trial.others})
    return {
        claim
        for trial in replay.trials
        for claim in _claims(trial)
        if proves_itself(claim) or runs[claim] > 1 or not varies(trial.outcome.scenario)
    }


def unconfirmed(replay: Replay, explained: Collection[str]) -> dict[str, Trial]:
    """Return each other claim that one run violated, with that run. Open findings have the `explained` claims."""
    settled = {*confirmed(replay), *explained}
    return {claim: trial for trial in replay.trials for claim in sorted(_claims(trial) - settled)}


def to_file(replay: Replay) -> Iterator[Trial]:
    """Yield the first run of each confirmed claim, or a failed test, which may have found several bugs."""
    left = confirmed(replay)
    for trial in replay.trials:
        if trial.outcome.scenario.test is not None and trial.outcome.exit is Exit.VIOLATED:
            yield trial
            return
        if left & _claims(trial):
            left -= _claims(trial)
            yield trial


def _claims(trial: Trial) -> set[str]:
    """Return what a run violated apart from its own bug. Beside that bug, a milder violation is its aftermath."""
    claims = {entry.claim for entry in trial.others}
    bug, results = trial.outcome.scenario.reproduces, trial.outcome.results
    if trial.shown is not Shown.SAME_BUG:
        return claims
    if bug is None or not bug.checks or results is None:
        return set()
    own = min(map(gravity, bug.checks))
    return {claim for claim in results.violated if gravity(claim) > own} | (claims & set(OF_NODES))
