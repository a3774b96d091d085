"""The bounds of the liveness claims, and the durations that a test needs in order to exceed them.

Each bound applies to undisturbed time (`checker.faults.disturbed_time`).
"""

from __future__ import annotations

from checker.timeline import NANOSECONDS

#: How long clients may take to reconnect, a reply to arrive, or the monitor to see a new leader.
SETTLE_NS = 2 * NANOSECONDS
#: No known failure detector reacts to a shorter silence: etcd's election timeout and portalocker's ping are 1 s.
DETECTION_NS = 9 * NANOSECONDS // 10
#: How long a service may take to notice an expiry, unless the scenario states a bound.
GRACE_NS = NANOSECONDS
#: A library may report a loss slightly early: some subtract the round trip and a margin for clock error.
EARLY_NS = NANOSECONDS // 10
#: A client pause up to this long, such as a garbage collection, exempts a delay of the same length and nothing more.
SHORT_PAUSE_NS = 2 * NANOSECONDS
#: How long a service and its clients may take to recover from a fault, unless the scenario states a bound.
RECOVERY_NS = 30 * NANOSECONDS
#: A client may back off after a fault, but not for this long once its node serves again.
BACKOFF_NS_MAX = 10 * NANOSECONDS
#: A failover that the history does not show may take this long: twice the longest common failure detector.
FAILOVER_NS_MAX = 120 * NANOSECONDS

#: How long a free key may be refused: waiters poll, and a busy service answers late.
FREE_NS = 3 * NANOSECONDS
#: A waiter that eventually got the lock was only slow, unless it waited this long for a free lock.
LONG_NS = 5 * NANOSECONDS
#: One refusal of a free key is enough if no other client asked within this time.
ISOLATED_NS = NANOSECONDS
#: Otherwise this many refusals are needed, each this long after the key became free: a release may be asynchronous.
REFUSALS_MIN = 3
RELEASED_NS = NANOSECONDS // 4
#: Fewer failures can be stale connections, each of which fails once.
FAILURES_MIN = 3
#: The final phase does not wait for leases of over ten minutes. One with this much left was meant to outlast the run.
LONG_LEASE_NS = 300 * NANOSECONDS

#: By how much an acquire may overrun its wait. Libraries poll, round timeouts up and compete for CPU. On a busy machine
#: without faults, redis-py's waiters were up to 0.4 s late, and kazoo's 2.1 s. Reported bugs missed by 5.4 s or more.
OVERRUN_NS = 5 * NANOSECONDS
#: A call is in the middle of its wait if this much has passed and at least as much remains.
MIDDLE_NS = 2 * NANOSECONDS
#: A call that is abandoned at the end of the workload was hanging if it had overrun its wait by this much.
HUNG_NS = 4 * NANOSECONDS

#: A normal loopback round trip takes less than SLOW_TRIP_NS. One that takes over BLOCKED_TRIP_NS waited in the server.
SLOW_TRIP_NS, BLOCKED_TRIP_NS = NANOSECONDS // 100, NANOSECONDS
#: Slow round trips can explain a call's outcome if there are SLOW_TRIPS_MIN or more, they are the majority, and they
#: take SLOW_SHARE_MIN of the call's time. That share is low because a proxy sees only a part of each round trip.
SLOW_TRIPS_MIN, SLOW_SHARE_MIN = 8, 0.1

#: More than a call may overrun its wait, or a waiter overlook a free lock.
LATE_S = (max(OVERRUN_NS, LONG_NS) + SETTLE_NS) / NANOSECONDS
#: Refusals for this long after an expiry show that a lock is stuck, even if the client polls only once a second.
STUCK_S = (GRACE_NS + FREE_NS) / NANOSECONDS + 1.5
#: What a call may take beyond its wait and the faults that delay it: enough to see that it was late.
CALL_S = LATE_S + 1
