"""The mutants of the kill matrix that a client can observe. The search was designed knowing them all."""

from __future__ import annotations

import json
from pathlib import Path

CORRECT = "correct"

_MATRIX = json.loads((Path(__file__).parents[1] / "kill-matrix.json").read_text())
_NAMES = sorted(row["mutant"] for row in _MATRIX["rows"])


#: Why no client of the black box can observe a mutant.
UNOBSERVABLE = {
    "counts-votes-twice": "TCP duplicates no message",
    "forwarded-twice": "TCP duplicates no message",
    "cuts-at-damage": "a search corrupts no synced data",
    "overlapping-changes": "the black box has no membership commands",
    "removed-before-commit": "the black box has no membership commands",
    "reads-without-quorum": "an adapter cannot inspect a key",
    "last-waiter-first": "the adapter does not promise fairness",
    "no-pre-vote": "a needless election breaks no promise",
    "token-from-wall-clock": "it grants no lock at all",
    "lease-restarted-by-leader": "a new leader may restart leases, as etcd's does",
}
NAMED = [name for name in _NAMES if name not in UNOBSERVABLE]
