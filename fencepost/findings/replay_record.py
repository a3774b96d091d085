"""Adds up the runs of a finding's replay over suite runs, as evidence for `fencepost.results.evidence`.

The record only grows. Unlike a suite run's counts, it is not replaced after a kill: each run in it has taken place.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, replace

from fencepost.basics.run_folder import RunFolder
from fencepost.results.evidence import ReplayCounts
from fencepost.scenario import Scenario
from fencepost.scenario.reader import read_if_intact
from fencepost.scenario.writer import to_plain

#: The fields of a scenario file that decide how often it shows a bug.
_PLOT = ("nodes", "roles", "repeat", "workload", "nemesis", "test")


@dataclass(frozen=True, slots=True)
class Tally:
    """The runs of one `story` on one build. Without a story, it says only that another run showed the bug there."""

    build: str
    settings: str
    has_bug: bool = False
    story: str = ""
    failures: int = 0
    chances: int = 0
    #: Whether these runs completed the proof of a fix.
    fixed: bool = False
    #: How long one of them took, in seconds.
    run_s: float = 0.0

    @property
    def code(self) -> tuple[str, str]:
        return self.build, self.settings


def story_id(story: Scenario) -> str:
    """Return a digest of what a replay does, whichever code it runs on."""
    fields = to_plain(story)
    if fields.get("workload", {}).get("keepers") == 0:  # stored digests are older than this field
        del fields["workload"]["keepers"]
    plot = json.dumps([fields.get(name) for name in _PLOT], sort_keys=True, default=str)
    return hashlib.sha256(plot.encode()).hexdigest()[:12]


def story_of(run: RunFolder) -> str:
    """Return the `story_id` of a stored run; empty if it has no steps."""
    scenario = read_if_intact(run.scenario)
    return story_id(scenario) if scenario and scenario.workload.steps else ""


def added(record: Sequence[Tally], tally: Tally) -> tuple[Tally, ...]:
    """Return the record with a further tally. Consecutive ones of one story and build are merged."""
    if not record or (record[-1].code, record[-1].has_bug) != (tally.code, tally.has_bug):
        return *record, tally
    *earlier, last = record
    if not tally.story:
        return tuple(record)
    if last.story not in ("", tally.story):
        return *record, tally
    return *earlier, replace(tally, failures=last.failures + tally.failures, chances=last.chances + tally.chances)


def on_broken_code(record: Sequence[Tally]) -> list[Tally]:
    """Return the tallies of the builds that have shown the bug. Only their passes are misses."""
    broken = {tally.code for tally in record if tally.has_bug}
    return [tally for tally in record if tally.code in broken]


def evidence(record: Sequence[Tally], story: str, start: ReplayCounts) -> ReplayCounts:
    """Return the evidence of a story, given what was known about it before the record began."""
    broken = on_broken_code(record)
    total = start
    for tally in record:
        failures, chances = (tally.failures, tally.chances) if tally.story == story else (0, 0)
        if tally in broken:
            total = total.with_bug(failures, chances)
        elif tally.fixed:  # if the bug returns, the clean runs of its fix were no misses
            total = replace(total, clean=0)
        else:
            total = total.with_clean(chances)
    return total
