"""Refutes a long register history from a small window of its calls.

A search that meets a contradiction near the end backtracks through all orders of the earlier calls. That is wasted if
the last calls contradict each other from any starting state. So they are searched separately, from an arbitrary state:
calls that lie within the window must take effect in it, and calls that extend beyond it may. Every valid order of the
whole history contains a valid order of the window, so refuting a window refutes the history.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checker.search.calls import OPEN, Call
from checker.search.models import CasRegister, Model, Register
from checker.search.wgl import Search

#: The window sizes to try, in calls.
SIZES = (2, 4, 8, 16, 32, 64)

#: The step limit per window. A window that needs more is as hard as the history.
STEPS = 1_000


def refutes(calls: Sequence[Call], model: Model, stuck: int) -> bool:
    """Return whether some window that ends with the call `stuck` has no valid order. False is inconclusive.

    `calls` belong to one key and are sorted by start.
    """
    if type(model) not in (Register, CasRegister) or calls[stuck].end == OPEN:
        return False
    assert isinstance(model, Register)
    end = calls[stuck].end
    within = [call.start for call in calls[: stuck + 1] if call.end <= end]
    for size in SIZES:
        start = within[max(0, len(within) - size)]
        found = Search(_window(calls, start, end), model.from_anywhere()).resume(STEPS)
        if found.fits is not True or size >= len(within):
            return found.fits is False
    return False


def _window(calls: Sequence[Call], start: int, end: int) -> list[Call]:
    return [
        call if start <= call.start and call.end <= end else replace(call, end=OPEN)
        for call in calls
        if call.start < end and call.end > start
    ]
