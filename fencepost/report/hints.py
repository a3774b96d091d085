"""Says what to look for in a bug that matches no known mistake. A hint follows from the situation, not from proof."""

from __future__ import annotations

import re

from checker.claims.catalog import EXCLUSION

#: The violated claims, a pattern of the bug's description, and the hint. The first match wins.
_HINTS = (
    (
        (*EXCLUSION, "answers"),
        r"lease ended early|before it expired",
        "the lease may be rounded down, or in the wrong unit",
    ),
    (
        (*EXCLUSION, "answers"),
        r"asks for another lock",
        "threads that share a connection may read each other's replies",
    ),
    (EXCLUSION, r"removed the file", "never delete a lock file: a waiter may have opened it already"),
    (EXCLUSION, r"went on after acquire returned", "raise, or keep waiting, when the acquire is refused"),
    (EXCLUSION, r"had failed; the acquire then", "after an error, the lock is yours only if it stores your owner"),
    (EXCLUSION, r"clock.* jumps", "measure leases on a monotonic clock, or declare the promise clock: wall"),
    (EXCLUSION, r"power|disk|restart", "sync each acquire and renewal before confirming it, and restore it at a start"),
    (EXCLUSION, r"^cluster\.", "confirm an acquire or renewal only once a majority of the servers has stored it"),
    (EXCLUSION, r"second release", "a release must free only the acquire that it belongs to, and only once"),
    (EXCLUSION, r"holding the lock: ", "a background renewal must survive an error, or tell the holder of the loss"),
    (EXCLUSION, r"acquires again", "use a new owner for each acquire, and compare and delete in one server step"),
    (EXCLUSION, r"lock that stays held", "a wait that runs out must fail, and never take the lock"),
    (EXCLUSION, r"at once", "seeing that the lock is free and taking it must be one atomic step"),
    (EXCLUSION, r"", "look for a step that frees, shortens or takes the lock without an atomic owner check"),
    (("fencing",), r"", "a token must come from the step that grants the lock, and its counter must survive"),
    (("told",), r"", "answer no once a renewal is refused, or a local monotonic deadline has passed"),
    (("answers",), r"", "return what the server did for this owner, and raise if that is unknown"),
    (("available",), r"^cluster\.", "see in `fencepost explain` whether the nodes or the clients failed to recover"),
    (("available",), r": raised ", "replace a connection that has failed, and reset the client's state with it"),
    (("available",), r"renewals may add up", "a renewal must set the expiry to one lease, and never add to it"),
    (("available",), r"cancelled", "release the lock if the acquire is cancelled after it has taken it"),
    (
        ("available",),
        r"acquire waiting|SUBSCRIBE|LISTEN",
        "a waiter must try again after subscribing, and when the holder's lease ends",
    ),
    (
        ("available",),
        r"killed|EXPIRE in acquire|grant did not end",
        "set the expiry in the step that takes the lock, and never in a refused acquire",
    ),
    (
        ("available",),
        r"acquire.* is (lost|delayed|answered)",
        "an acquire that fails must remove what it may have written, or that must expire",
    ),
    (("available",), r"", "look for a lock that is left behind, or a waiter that misses its wake-up"),
    (("timely",), r"ignoring wait_s", 'wait for up to wait_s; if the lock never waits, list "timely" in `unpromised`'),
    (("timely",), r"", "compute one deadline, and bound every sleep and request by what is left of it"),
    (("crashes",), r"", "`fencepost explain` shows what the process logged last"),
)


def hint(claim: str, *facts: str | None) -> str | None:
    """Return the hint for a violation of `claim`. `facts` are its case's name, request, title, message and line."""
    text = " | ".join(filter(None, facts))
    return next((hint for claims, pattern, hint in _HINTS if claim in claims and re.search(pattern, text)), None)
