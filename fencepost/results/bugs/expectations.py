"""Identifies a failed `expect` by what it demands, so that inserting a step neither renames nor hides a bug."""

from __future__ import annotations

from collections.abc import Sequence

from fencepost.scenario.story import step_name
from workloads.spec import Step


def by_name(steps: Sequence[Step] | None) -> dict[str, str]:
    """Return the content of each step that has an `expect`, by the step's name in a run.

    Steps with the same content are told apart by their `id`, or else by their order among each other.
    """
    numbered = [(position, step) for position, step in enumerate(steps or ()) if step.expect]
    contents = {}
    for position, step in numbered:
        content = _content(step)
        alike = [place for place, other in numbered if _content(other) == content]
        if len(alike) > 1:
            content += f" ({step.id or f'{alike.index(position) + 1} of {len(alike)}'})"
        contents[step_name(step, position)] = content
    return contents


def counterpart(name: str, before: Sequence[Step] | None, now: Sequence[Step] | None) -> str | None:
    """Return the present name of an earlier step with an `expect`; None if no step demands the same."""
    content = by_name(before).get(name)
    return next((other for other, same in by_name(now).items() if same == content), None)


def situation(content: str, scenario: str) -> str:
    """Return the `situation` of an expectation's signature."""
    return f"{content} in {scenario}"


def _content(step: Step) -> str:
    return f"client {step.client}'s {step.do} of {step.key} expects {' or '.join(sorted(step.expect))}"
