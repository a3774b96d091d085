"""Follows the fixed leases that a story's clients hold, so that its final phase need not wait for them.

A long lease is how a story rules out expiry. A brief one costs little, and one whose release got no answer or whose
holder took the step `die` is there to expire. Those are still awaited.
"""

from __future__ import annotations

from checker.history import Event
from cluster.quantities import NS_PER_MS
from workloads import step_results
from workloads.behaviours.final_generator import PATIENCE_MS


class RunningLeases:
    """`refuses` is set if an acquire is known to keep its wait limit. Otherwise the steps must have shown that."""

    def __init__(self, *, refuses: bool) -> None:
        self._refuses = refuses
        self._now_ns = 0
        #: When (ns) the lease would end that each process is asking for, and when that of each key ends.
        self._asked: dict[int | str, int] = {}
        self._ends: dict[str, int] = {}

    def see(self, event: Event) -> None:
        self._now_ns = event.time
        if event.key is None:
            return
        if event.type == "invoke":
            self._asked[event.process] = event.time + (event.value or {}).get("lease_ms", 0) * NS_PER_MS
        elif event.f in ("acquire", "renew") and event.type == "ok":
            self._ends[event.key] = self._asked[event.process]
        elif event.f == "release" and event.type != "fail":
            self._ends.pop(event.key, None)
        elif event.f == "acquire":
            self._refuses |= step_results.of(event) == step_results.REFUSED

    def is_held(self, key: str) -> bool:
        """Return whether the key stays held for long, and an acquire of it would return before that."""
        return self._refuses and self._ends.get(key, 0) > self._now_ns + PATIENCE_MS * NS_PER_MS
