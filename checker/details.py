"""The typed form of a finding's `data`, for the code that explains it. No reader needs to parse a message.

`data` keeps its released keys, and each field here is one of them. A finding fills those of its kind.
"""

from __future__ import annotations

import re
from typing import Any

import msgspec

_ELECTION = re.compile(r" led term (\d+)")
_CRASH = re.compile(r" failed at (\d+\.\d+) s")


class Witness(msgspec.Struct, frozen=True):
    """The proof that the first of two holders still had its grant or session. `events` are history indexes."""

    evidence: str = ""
    granted_by: tuple[str, ...] = ()
    refused_by: tuple[str, ...] = ()
    events: tuple[int, ...] = ()


class AppliedEntry(msgspec.Struct, frozen=True):
    """An entry of a node's replicated log, and when that node applied it."""

    at_ns: int | None = None


class Details(msgspec.Struct, frozen=True):
    """Calls are given by the history index of their invocation, and times in seconds since the history began."""

    kind: str = ""
    #: The event that shows the violation. For `agreement`, it is an index of the nodes' replicated log.
    index: int | None = None
    tokens: tuple[int | None, ...] = ()
    nodes: tuple[str, ...] = ()

    # Several holders. The last two `operations` overlap, and the grants `beside` them hold the other permits.
    holder: int | None = None
    rival: int | None = None
    operations: tuple[int, ...] = ()
    beside: tuple[int, ...] = ()
    #: Whether grants last until they are released, and whether the holders did not overlap but their tokens decreased.
    endless: bool = False
    stale_token: bool = False
    lease_left_s: float | None = None
    renewals: tuple[int, ...] = ()
    #: A renewal that succeeded although its lease had ended.
    late_renewal: int | None = None
    #: A renewal that was under way at the rival's grant. Either of the two may have come first at the server.
    crossed_renewal: int | None = None
    lease_ended_s: float | None = None
    witness: Witness = Witness()

    # An outage. It has `clients` if their nodes served others.
    clients: tuple[int | str, ...] | None = None
    #: What was only late, "expiry" or "recovery"; by how much; and what to declare if that is intended.
    slow: str = ""
    measured: str = ""
    advice: str = ""

    # A process that ended, or a line that a node logged.
    node: str | None = None
    exited_s: float | None = None
    text: str = ""
    read_s: float | None = None

    # Nodes that disagree. Their states differed at `position`, and last agreed at the first event of `between`.
    position: int | None = None
    between: tuple[int, int] | None = None
    entries: tuple[AppliedEntry, ...] = ()
    #: The term of a wrong election, and the time at which a node's own invariant failed.
    term: int | None = None
    failed_s: float | None = None


def of_failure(line: str) -> dict[str, Any]:
    """Return the `data` of a line of `failures.jsonl`, whose released form is plain text."""
    data: dict[str, Any] = {"kind": "failure"}
    if election := _ELECTION.search(line):
        data["term"] = int(election[1])
    if crash := _CRASH.search(line):
        data["failed_s"] = float(crash[1])
    return data
