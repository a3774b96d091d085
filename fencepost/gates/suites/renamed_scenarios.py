"""Recognizes a finding's scenario under another name, so that renaming a file does not drop an open bug.

Suites may share a store, so a scenario that merely tests the same lock is not taken for it.
"""

from __future__ import annotations

from pathlib import Path

from fencepost.campaigns.replays import edits
from fencepost.findings.finding import TrackedBug
from fencepost.results.bugs.signature import TEST_KINDS
from fencepost.scenario import Scenario


def is_successor(current: Scenario, finding: TrackedBug, story: Scenario, origin: Scenario | None, suite: str) -> bool:
    """Return whether the suite's scenario `current` is the one that found a finding, whose replay is `story`."""
    if _lock(current) != _lock(origin or story):
        return False
    if finding.example_signature.kind in TEST_KINDS or current.test is not None:
        return finding.example_signature.kind in TEST_KINDS and current.test is not None
    if finding.nights[-1].suite_name == suite:  # the suite has lost the scenario, and may have edited it too
        return not edits.follow(story, origin, current).edit
    return origin is not None and (edits.plot(origin), _build(origin)) == (edits.plot(current), _build(current))


def _lock(scenario: Scenario) -> tuple[object, ...]:
    files = [Path(file).name for file in scenario.deployment.files] if scenario.deployment else []
    return scenario.library, scenario.system, scenario.place, files


def _build(scenario: Scenario) -> tuple[object, ...]:
    return scenario.version, scenario.server_version, scenario.mutant
