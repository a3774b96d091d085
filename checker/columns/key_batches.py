"""Checks many short keys in one batch, because numpy takes as long for ten operations as for ten thousand.

The keys are concatenated, as if each began after the previous one had ended and tokens had kept increasing. A property
of the concatenated history then holds for each key in it. If the batch fails, it is bisected to find the keys that need
a separate check.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

import numpy as np

from checker.columns.table import NUMBER, Columns, Ints, stable_order
from checker.operations import OPEN

#: Fewer or longer keys are checked one by one, which avoids copying the columns.
KEYS_MIN = 32
LENGTH_MAX = 256

#: The operations in one batch, and the size below which a batch is not bisected further.
ROW_MAX = 1 << 15
ROW_MIN = 1 << 6

#: The Python engine is faster for keys with fewer operations.
SHORT = 1 << 7

#: Numbers must stay smaller than OPEN.
LARGEST = 1 << 60


def suspects(columns: Columns, clear: Callable[[Columns, Ints], bool]) -> Iterator[tuple[str, Ints]]:
    """Yield (key, rows) for each key that a batch check could not prove correct, so that it is checked alone.

    `clear` is the batch check. It receives several keys concatenated into one, and returns True if they pass.
    """
    count = len(columns.keys)
    order = stable_order(columns.key)
    bounds = np.searchsorted(columns.key[order], np.arange(count + 1)).tolist()
    laid = _end_to_end(columns) if count >= KEYS_MIN and len(order) <= LENGTH_MAX * count else None
    size = count if laid is None else max(1, ROW_MAX * count // len(order))
    waiting = [(first, min(first + size, count)) for first in range(0, count, size)][::-1]
    while waiting:
        first, end = waiting.pop()
        if laid is not None and end - first > 1 and clear(laid, order[bounds[first] : bounds[end]]):
            continue
        if laid is None or bounds[end] - bounds[first] <= ROW_MIN or end - first == 1:
            yield from ((columns.keys[key], order[bounds[key] : bounds[key + 1]]) for key in range(first, end))
        else:
            middle = (first + end) // 2
            waiting += [(middle, end), (first, middle)]


def _end_to_end(columns: Columns) -> Columns | None:
    """Return the columns with each key shifted after the previous one, in time and in tokens; None on overflow."""
    key = columns.key.astype(np.int64)
    times = np.concatenate((columns.invoked, columns.completed))
    earliest = int(columns.invoked.min())
    lasts = int(times.max()) - earliest + max(0, int(columns.lease.max())) + 1
    token = np.where(columns.has == NUMBER, columns.token, 0)
    least = int(token.min())
    tokens = int(token.max()) - least + 1
    if max(lasts, tokens, columns.events + 1) * len(columns.keys) > LARGEST:
        return None
    places = key * (columns.events + 1)
    return replace(
        columns,
        index=columns.index + places,
        end=np.where(columns.end == OPEN, OPEN, columns.end + places),
        token=token - least + key * tokens,
        invoked=columns.invoked - earliest + key * lasts,
        completed=np.where(columns.completion < 0, 0, columns.completed - earliest + key * lasts),
        over=places + columns.events,
    )
