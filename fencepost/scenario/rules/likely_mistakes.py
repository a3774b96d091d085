"""Warns of what a valid scenario says, and its author probably does not mean."""

from __future__ import annotations

from collections.abc import Iterator

from cluster import log_patterns
from fencepost.scenario import adapters, story, story_order
from fencepost.scenario.model import Scenario
from fencepost.scenario.rules import dead_ends


def warnings(scenario: Scenario) -> Iterator[str]:
    """Yield each warning, which starts with its field."""
    patterns = [("fail_on_log", pattern) for pattern in adapters.log_patterns(scenario)]
    patterns += [(f"{path}.when", part.when.log or "") for path, part in story.parts(scenario).items() if part.when]
    for field, pattern in patterns:
        if warning := log_patterns.warning(pattern):
            yield f"{field}: {warning}"
    for path, _, _ in dead_ends.without_grant(scenario):
        yield f"{path}: this step never runs, because the acquire of its lock must not be granted"
    if waiting := ", ".join(story_order.deadlock(scenario)):
        yield f"workload.steps: {waiting} wait for one another, because a client's steps run in order; reorder them"
    for path, node, fault in dead_ends.unanswered(scenario):
        yield f"{path}: `{fault}` keeps {node} down until this step ends, so it gets no answer unless it fails over"
    for position, step in enumerate(scenario.workload.steps or ()):
        path = f"workload.steps[{position}]"
        if step.borrows_key:
            yield f"{path}: this step has no `key`, so it uses a later step's, {step.key!r}; name its key"
        if step.must_serve and not (step.id and step.do == "acquire"):
            yield f"{path}: `must_serve` has an effect only on an acquire with an `id`"
