"""The mutants of the kill matrix in two halves. Tune the search on one, and only report the other."""

from __future__ import annotations

import json
from pathlib import Path

CORRECT = "correct"

_MATRIX = json.loads((Path(__file__).parents[1] / "kill-matrix.json").read_text())
_NAMES = sorted(row["mutant"] for row in _MATRIX["rows"])
HALVES = {"tuning": _NAMES[::2], "held-out": _NAMES[1::2]}

#: Why no client of the black box can observe a mutant. This follows from its description, not from a search.
UNOBSERVABLE = {
    "counts-votes-twice": "TCP duplicates no message",
    "forwarded-twice": "TCP duplicates no message",
    "cuts-at-damage": "a search corrupts no synced data",
    "overlapping-changes": "the black box has no membership commands",
    "removed-before-commit": "the black box has no membership commands",
    "reads-without-quorum": "an adapter cannot inspect a key",
    "last-waiter-first": "the adapter does not promise fairness",
    "no-pre-vote": "a needless election breaks no promise",
    "lease-restarted-by-leader": "a new leader may restart leases, as etcd's does",
}


def observable(half: str) -> list[str]:
    return [name for name in HALVES[half] if name not in UNOBSERVABLE]
