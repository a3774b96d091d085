"""The cases of `fencepost test` that test each promise of a lock. A test plans only those that apply to its lock."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase

from checker.promise_list import Promise

#: Patterns of whole names.
CASES: Mapping[Promise, tuple[str, ...]] = {
    Promise.EXCLUSION: ("refused", "contend-free"),
    Promise.LEASE_LASTS: ("overrun", "long-lease", "wait-past-lease", "mixed-leases"),
    Promise.STAYS_HELD: ("hold", "overrun", "wait-past-lease"),
    Promise.EXPIRY: ("acquire-expired", "holder-killed", "contend-expired"),
    Promise.RENEWAL: ("renew", "renewals", "long-renewal"),
    Promise.RELEASE: ("release", "acquire-released"),
    Promise.WAITING: ("wait", "give-up", "contend-waiting", "contend-release"),
    Promise.LATE_RELEASE: ("late-release", "at-expiry.release", "holder-paused"),
    Promise.LATE_RENEWAL: ("late-renew", "at-expiry.renew", "holder-paused"),
    Promise.OLD_EXPIRY: ("at-expiry.reacquire",),
    Promise.LOSS_NOTICED: ("late-renew", "at-expiry.check", "holder-paused"),
    Promise.TOKENS: ("acquire-released",),
    Promise.MINORITY: ("cluster.split.*",),
    Promise.KILLS: ("cluster.kill.*", "server-restart"),
    Promise.PARTITIONS: ("cluster.isolate.*",),
    Promise.PAUSES: ("cluster.pause.*",),
    Promise.FAILOVERS: ("cluster.kill.leader", "cluster.kill.primary"),
    Promise.FULL_CRASHES: ("cluster.restart-all",),
    Promise.CLOCKS: ("cluster.clock-forward.*", "server-clock"),
    Promise.POWER: ("cluster.power-all", "server-power"),
    Promise.STORE_CRASHES: ("cluster.store-crash.*",),
    Promise.STORE_POWER: ("cluster.store-power.*",),
    Promise.STORE_OUTAGES: ("cluster.service-cut.*", "cluster.store-pause.*"),
    Promise.STORE_CLOCKS: ("cluster.store-clock.*",),
    Promise.STOPS: ("cluster.stop.*",),
    Promise.CLIENT_KILLS: ("holder-killed", "waiter-killed"),
    Promise.CLIENT_PAUSES: ("holder-paused",),
    Promise.REQUESTS: (
        "acquire.*.drop-reply",
        "acquire.*.hold-request",
        "release.*.hold-request",
        "renew.*.hold-request",
    ),
}
#: The basic checks correct a wrong declaration, on which all cases depend. No count of chances shows a race, a short
#: lease or wait that is off by half, a deadline that a restart has changed, a released token that it has forgotten,
#: or a loss that a node's cache hides. An upgrade is planned only if the user has named a previous release.
ALWAYS = (
    "basic-checks",
    "contend-free",
    "contend-release",
    "long-lease",
    "wait-11s",
    "server-restart-lease",
    "server-restart-tokens",
    "cluster.slow.leader",
    "cluster.upgrade",
    "cluster.store-crash.*",
    "cluster.store-power.*",
)


def is_always_run(case: str) -> bool:
    return any(fnmatchcase(case, pattern) for pattern in ALWAYS)


def covers(promises: Iterable[Promise], case: str) -> bool:
    """Return whether a case tests one of the promises. One with a `+` has a further fault, and is about that."""
    patterns = (pattern for promise in promises for pattern in CASES[promise])
    return "+" not in case and any(fnmatchcase(case, pattern) for pattern in patterns)
