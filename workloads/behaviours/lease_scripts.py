"""Short scripts around the end of one lease, which random turns would hardly ever meet.

Two clients race for a fresh key. The winner releases it early, at its deadline, or late, and in that case may renew it
at the deadline. Meanwhile a waiter queues, and keeps the lock for most of its own lease. A rival queues behind it, and
would be granted the lock too if the late release, the expiry or the time in the queue had cost the waiter its grant.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable

from cluster.quantities import NS_PER_MS
from workloads.behaviours.steady_client import Hold, Request

#: The name of the waiter's call.
WAITER = "waiter"
#: The clients that one script occupies.
CAST = 3
#: How long after the waiter the rival queues, and after its deadline a late holder releases.
GAP_NS, LATE_NS = 300 * NS_PER_MS, 700 * NS_PER_MS


class LeaseScripts:
    """`send` hands a request to an idle rival."""

    def __init__(self, lease_ms: int, draws: random.Random, send: Callable[[Request], object], *, renews: bool) -> None:
        self._lease_ms = lease_ms
        self._lease_ns = lease_ms * NS_PER_MS
        self._draws = draws
        self._send = send
        self._lateness_ns = itertools.cycle((LATE_NS, 0, -self._lease_ns // 2, 0))
        self._renews = itertools.cycle((renews, False))

    def start(self, key: str) -> Request:
        """Send one of the racing requests, and return the other."""
        request = Request(key, on_grant=self._won)
        self._send(request)
        return request

    def _won(self, hold: Hold) -> None:
        # The server's lease began at some moment of the call, and a release takes about as long to get there.
        deadline_ns = self._draws.randint(hold.asked_ns, hold.granted_ns) + self._lease_ns
        if next(self._renews):
            # The server takes about as long to store the expiry, and a renewal may meet either end of that.
            hold.renew_ns = deadline_ns + self._draws.randint(0, 3 * (hold.granted_ns - hold.asked_ns) // 2)
            hold.release_ns = hold.renew_ns + LATE_NS
        else:
            hold.release_ns = deadline_ns + next(self._lateness_ns)
        free_ms = max(1, (min(hold.release_ns, deadline_ns) - hold.granted_ns) // NS_PER_MS)
        gives_up_as_it_is_freed = self._draws.random() < 0.2
        wait_ms = free_ms if gives_up_as_it_is_freed else free_ms + 1000
        self._send(Request(hold.key, wait_ms, on_grant=self._inherited, step=WAITER))
        self._send(Request(hold.key, 2 * self._lease_ms, hold.granted_ns + GAP_NS))

    def _inherited(self, hold: Hold) -> None:
        hold.release_ns = hold.granted_ns + self._lease_ns * 3 // 4
