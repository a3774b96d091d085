"""Rules out an outage in columns. Any series that `checker.service.outages` might report is left to that module."""

from __future__ import annotations

import numpy as np

from checker.bounds import FAILURES_MIN
from checker.columns.table import ACQUIRE, HELD, INSPECT, NOT_HELD, OK, RELEASE, RENEW, Columns, Ints
from checker.options import Options
from checker.timeline import NANOSECONDS


def may_have_outage(columns: Columns, clients: int | None, options: Options) -> bool:
    """Return whether any series has enough unsuccessful calls, which last for a bound or end the history in errors."""
    bound_s = options.recovery_s_max
    if options.fails_over is False:
        bound_s = min(bound_s, options.progress_s_max)
    for function in (ACQUIRE, RELEASE, RENEW, INSPECT):
        rows = np.flatnonzero(columns.f == function)
        if np.count_nonzero(columns.outcome[rows] != OK) < FAILURES_MIN:
            continue
        if not clients:  # any success may have gone to another client
            rows = rows[columns.outcome[rows] != OK]
        client, key = columns.process[rows] % (clients or 1), columns.key[rows].astype(np.int64)
        owners = np.zeros_like(client), columns.node[rows].astype(np.int64), client, key, key * (clients or 1) + client
        if any(_has_series(columns, rows, owner, bound_s * NANOSECONDS) for owner in owners):
            return True
    return False


def _has_series(columns: Columns, rows: Ints, owner: Ints, bound_ns: float) -> bool:
    order = np.argsort(owner, kind="stable")
    rows, owner = rows[order], owner[order]
    is_served = columns.outcome[rows] == OK
    is_owners_last = np.append(owner[1:] != owner[:-1], True)
    series = np.cumsum(is_served | np.roll(is_owners_last, 1))[~is_served]
    rows, is_owners_last = rows[~is_served], is_owners_last[~is_served]
    starts = np.flatnonzero(np.diff(series, prepend=-1))
    counts = np.diff(starts, append=len(rows))
    lasted_ns = np.maximum.reduceat(columns.completed[rows], starts) - columns.invoked[rows[starts]]
    errors = np.add.reduceat(np.isin(columns.error[rows], (HELD, NOT_HELD), invert=True).astype(np.int64), starts)
    ends_in_errors = is_owners_last[starts + counts - 1] & (errors >= FAILURES_MIN)
    return bool((((counts >= FAILURES_MIN) & (lasted_ns >= bound_ns)) | ends_in_errors).any())
