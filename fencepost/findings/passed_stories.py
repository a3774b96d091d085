"""Keeps a known bug from explaining the failure of a story that has passed beside it.

Most bugs end in the same few symptoms, so two can have one ID. But a story makes the same calls every night. If it
passed on code with the known bug and fails on other code, it shows a new one. On the same code, it was only lucky.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from fencepost.findings.finding import TrackedBug
from fencepost.findings.sightings import Sighting
from fencepost.results.bugs.bug import Bug
from fencepost.runs.analysis.outcome import Status


def noted(finding: TrackedBug, showing: Iterable[Sighting], runs: Iterable[Sighting]) -> TrackedBug:
    """Return the finding with the stories that are `showing` it, and those of the `runs` that passed beside it."""
    stories = {story.digest: story for story in finding.stories}
    stories |= {run.story.digest: replace(run.story, showed=True) for run in showing if run.story}
    # Earlier releases stored only the names of the scenarios that showed it.
    unsure = set(finding.scenarios) - {story.name for story in stories.values() if story.showed}
    for run in runs:
        has_passed = run.entry.status is Status.PASSED and not run.entry.planted and run.entry.name not in unsure
        if has_passed and run.has_code_that_showed(finding) and run.story:
            stories.setdefault(run.story.digest, run.story)
    return replace(finding, stories=tuple(stories.values()))


def rule_out(finding: TrackedBug, run: Sighting) -> bool:
    """Return whether a run's story has passed beside the finding, on other code. It may be renamed or edited since."""
    if not finding.stories or run.story is None:
        return False
    same = [story for story in finding.stories if story.digest == run.story.digest]
    earlier = same or [story for story in finding.stories if story.name == run.story.name]
    return bool(earlier) and not any(story.showed or run.has_code(story.build, story.settings) for story in earlier)


def with_own_id(violation: Bug, run: Sighting, findings: Sequence[TrackedBug]) -> Bug:
    """Return the violation with its story in its ID, if a finding that is ruled out would otherwise have that ID."""
    others = [finding for finding in findings if rule_out(finding, run)]
    while run.story and any(finding.id_of(violation.signature) for finding in others):
        # A renamed story keeps the name under which it passed.
        names = (story.name for story in others[0].stories if story.digest == run.story.digest)
        situation = f"{violation.signature.situation}, in {next(names, run.story.name)}"
        violation = replace(violation, signature=replace(violation.signature, situation=situation), former=(), run=None)
    return violation
