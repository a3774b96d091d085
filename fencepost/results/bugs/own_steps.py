"""Finds the step of a story at which a bug showed. A run that ends before it says nothing about that bug."""

from __future__ import annotations

import re
from collections.abc import Sequence

from checker import Finding, story
from checker.claims import asserted
from checker.history import Event


def last_of(violation: Finding, events: Sequence[Event]) -> str:
    """Return the name of the step that completed a violation; empty if none did."""
    if violation.claim == asserted.CLAIM:
        return str(violation.data.get("step") or "")
    end = max((call.end or call.index for call in violation.operations), default=None)
    steps = (event.value or {} for round in story.rounds(events) for event in round.events if event.f == story.STEP)
    return next((str(step["name"]) for step in steps if end is not None and step.get("call") == end), "")


def named_in(message: str) -> str:
    """Return the step that the message of a failed `expect` names. Earlier releases stored it nowhere else."""
    found = re.search(r"(?i)\bthe step (\S+) expects|\b(step \d+) expects", message)
    return "" if found is None else found[1] or found[2].lower()


def ended_early(events: Sequence[Event], own: set[str]) -> str:
    """Return the step whose failed `expect` ended the story before its `own` steps; empty if none did."""
    ending = ""
    for round in story.rounds(events):
        steps = [event.value or {} for event in round.events if event.f == story.STEP]
        wrong = next((position for position, step in enumerate(steps) if "wrong" in step), None)
        if wrong is None:
            continue
        if own <= {step["name"] for step in steps[: wrong + 1]}:
            return ""
        ending = str(steps[wrong]["name"])
    return ending


def phrase(name: str) -> str:
    return name if name.startswith("step ") else f"the step {name}"
