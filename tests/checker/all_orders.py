"""What the search is compared with: trying every order."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checker.search.calls import OPEN, Call
from checker.search.models import Model


def try_everything(calls: Sequence[Call], model: Model) -> bool:
    """Event by event, with all configurations that can be reached; no order of trying, no memory, no short cuts."""
    steps = sorted(
        [(call.start, True, i) for i, call in enumerate(calls)]
        + [(c.end, False, i) for i, c in enumerate(calls) if c.end < OPEN]
    )
    reached: set[tuple[Any, frozenset[int]]] = {(model.initial, frozenset())}
    for _, starts, number in steps:
        if starts:
            reached = {(state, waiting | {number}) for state, waiting in reached}
        else:
            reached = {(state, waiting) for state, waiting in reached if number not in waiting}
        frontier = list(reached)
        while frontier:
            state, waiting = frontier.pop()
            for one in waiting:
                for after in model.step(state, calls[one]):
                    configuration = (after, waiting - {one})
                    if configuration not in reached:
                        reached.add(configuration)
                        frontier.append(configuration)
    return bool(reached)
