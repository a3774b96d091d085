"""Selects the few operations of a long history that `checker.chances` needs, so that only those are decoded.

The lock is exclusive, so a fault meets one grant of each key. The chances are in the calls around that grant.
"""

from __future__ import annotations

import numpy as np

from checker.chances.key_calls import GRANTS_AROUND
from checker.chances.occasions import Occasions
from checker.chances.promise_counts import RULE_CALLS
from checker.columns.table import ACQUIRE, NUMBER, OK, Columns, Ints
from checker.operations import Operation


def operations(columns: Columns, occasions: Occasions) -> list[Operation]:
    """Return the first operations, and those around the occasions, in the order of their invocation."""
    selected = np.arange(len(columns.f)) < RULE_CALLS
    moments = np.unique([position for one in occasions.all for position in (one.began, one.in_effect)])
    grants = np.flatnonzero((columns.f == ACQUIRE) & (columns.outcome == OK))
    if len(moments) and len(grants):
        answered = np.maximum(columns.index, columns.completion)
        selected |= np.searchsorted(moments, columns.index) < np.searchsorted(moments, answered)
        selected[_around(grants, np.searchsorted(columns.index[grants], moments))] = True  # for tokens across keys
        selected[_on_their_keys(columns, moments, answered)] = True
        tokens = columns.token[grants[selected[grants]]] * len(columns.keys) + columns.key[grants[selected[grants]]]
        selected |= (columns.has == NUMBER) & np.isin(columns.token * len(columns.keys) + columns.key, tokens)
    return columns.operations(np.flatnonzero(selected))


def _around(rows: Ints, places: Ints) -> Ints:
    near = places[:, None] + np.arange(-GRANTS_AROUND, GRANTS_AROUND)
    return np.take(rows, near.ravel(), mode="clip")


def _on_their_keys(columns: Columns, moments: Ints, answered: Ints) -> Ints:
    """Return the rows that begin or end within a few grants of a moment, on each key that is in use at that moment."""
    first, last = np.full(len(columns.keys), columns.events), np.zeros(len(columns.keys), np.int64)
    np.minimum.at(first, columns.key, columns.index)
    np.maximum.at(last, columns.key, answered)
    near = [np.zeros(0, np.int64)]
    for key in np.flatnonzero(np.searchsorted(moments, first) < np.searchsorted(moments, last)).tolist():
        rows = columns.by_key[columns.keys[key]]
        own = rows[(columns.f[rows] == ACQUIRE) & (columns.outcome[rows] == OK)]
        ends = np.sort(columns.end[own])
        is_near = np.zeros(len(own) + 1, bool)
        is_near[_around(np.arange(len(own) + 1), np.searchsorted(ends, moments))] = True
        near.append(rows[is_near[np.searchsorted(ends, columns.index[rows])]])
        near.append(rows[is_near[np.searchsorted(ends, answered[rows])]])
        answers = rows[columns.outcome[rows] == OK]
        near += [rows[:1], answers[-1:], rows[np.argmax(answered[rows])][None]]
        near += [_around(own, np.searchsorted(columns.index[own], moments))] if len(own) else []
    return np.concatenate(near)
