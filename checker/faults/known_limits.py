"""The table of known limits: what a lock may do wrong because of a promise that it does not make.

A row has the fault, the promise that withdraws the limit, and the symptoms that the fault explains. Each symptom says
when it is no longer explained. What is not listed is never excused: failing or hanging calls, a cluster that does not
serve after healing, replicas that disagree, or a segmentation fault.

`checker.faults.exemptions` finds the faults in a history, and `checker.excuses` applies the table to its findings.
"""

from __future__ import annotations

from enum import Flag, auto
from typing import NamedTuple

from checker.faults.client_contact import CUT_OFF, NO_QUORUM, SERVER_OUT
from checker.promises import Promises


class Symptom(Flag):
    #: A grant ends early. It was requested before the fault was over, and not seen in force a lease after that.
    #: A clock's shift must also have used up the rest of its lease (`checker.faults.clock_shifts`).
    LOST_GRANT = auto()
    #: A token repeats or falls. Every grant that it contradicts was requested before the fault was over.
    STALE_TOKEN = auto()
    #: An answer contradicts a call that began before the fault was over.
    FORGOTTEN_CALL = auto()
    #: A holder is told that it has the lock that it lost, for up to a lease after the fault.
    WRONG_ANSWER = auto()
    #: A lock stays taken for up to a lease and a clock's shift after the fault, while the service grants others.
    LINGERING_GRANT = auto()
    #: A wait that overlaps the fault ends early or late, by no more than a clock's shift.
    MISTIMED_WAIT = auto()
    #: The target exits on purpose. If only its writes failed, it does so within `GIVING_UP_S` of the fault's end.
    NODE_EXIT = auto()
    #: A holder ends its own process, at a time when it may have lost its lock.
    HOLDER_EXIT = auto()


class Limit(NamedTuple):
    """One row. `promise` is empty if none withdraws the limit. Nearly every lock has the `usual` limits."""

    fault: str
    promise: str
    symptoms: Symptom
    usual: bool = False


#: A node may take this long to give up after a write has failed.
GIVING_UP_S = 10.0

RESTART = "server restart"
FAILOVER = "failover"
SERVER_LOSS = "loss of a server"
POWER_LOSS = "power failure"
SERVER_CLOCK = "server clock jump"
CLIENT_CLOCK = "clock fault"
CLOSED = "closed connection"
LEFTOVER = "a leftover grant"
FAILED_DISK = "failing disk"
UNFIT_NODE = "damaged or removed node"
RESTART_POLICY = "clean exit after a fault"
EXIT_ON_LOSS = "exit after a lost lock"

#: The limits that the promise `survives` withdraws.
STATE_LOSSES = frozenset({RESTART, FAILOVER, SERVER_LOSS})

_LOST_WRITES = (
    Symptom.LOST_GRANT | Symptom.STALE_TOKEN | Symptom.FORGOTTEN_CALL | Symptom.WRONG_ANSWER | Symptom.LINGERING_GRANT
)

_ROWS = (
    # Tokens exist to fence off the holders that a restart forgets, so they must survive it.
    Limit(RESTART, "survives: [restart]", Symptom.LOST_GRANT),
    Limit(FAILOVER, "survives: [failover, minority]", _LOST_WRITES),
    Limit(SERVER_LOSS, "survives: [failover, minority]", _LOST_WRITES),
    Limit(POWER_LOSS, "fsync: always", _LOST_WRITES),
    Limit(SERVER_CLOCK, "clock: monotonic", _LOST_WRITES | Symptom.MISTIMED_WAIT, usual=True),
    # Under `lease: never`, the lock of a holder that died or could not release.
    Limit(LEFTOVER, "lease: ends", Symptom.LINGERING_GRANT),
    # Under `lease: renewed` or `lease: session`, whatever keeps the holder from its servers.
    Limit(CUT_OFF, "", Symptom.LOST_GRANT, usual=True),
    Limit(CLOSED, "", Symptom.LOST_GRANT, usual=True),
    Limit(CLIENT_CLOCK, "", Symptom.LOST_GRANT, usual=True),
    Limit(SERVER_OUT, "", Symptom.LOST_GRANT),
    Limit(NO_QUORUM, "", Symptom.LOST_GRANT),
    # Under any promises, a node may stop rather than serve wrongly.
    Limit(FAILED_DISK, "", Symptom.NODE_EXIT),
    Limit(UNFIT_NODE, "", Symptom.NODE_EXIT),
    Limit(RESTART_POLICY, "", Symptom.NODE_EXIT),
    # Under `on_loss: exits`.
    Limit(EXIT_ON_LOSS, "on_loss: continues", Symptom.HOLDER_EXIT, usual=True),
)

LIMITS = {row.fault: row for row in _ROWS}


def declaration(fault: str, promises: Promises, wall_clock_by: str | None = None) -> str:
    """Return the declaration behind a limit, such as "the system redis declares survives: []"."""
    if fault in STATE_LOSSES:
        return f"{promises.declared_by or 'the lock'} declares survives: [{', '.join(promises.survives)}]"
    if fault == SERVER_CLOCK:
        declared = f"{wall_clock_by or 'the lock'} declares clock: wall"
        return declared if promises.clock else "the lock does not declare clock: monotonic"
    if fault == POWER_LOSS:
        return "the lock declares fsync: deferred"
    if fault == EXIT_ON_LOSS:
        return "the lock declares on_loss: exits"
    if fault == CLIENT_CLOCK:
        return f"the lock declares lease: {promises.lease}, and its holder's clock times the renewals"
    if Symptom.NODE_EXIT in LIMITS[fault].symptoms:
        return "a node may stop if it cannot serve safely"
    return f"the lock declares lease: {promises.lease}"
