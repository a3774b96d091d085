"""Names the rules by which a fault exempts what would be a violation. Results store only the names."""

from __future__ import annotations

from enum import StrEnum


class Rule(StrEnum):
    text: str

    def __new__(cls, name: str, text: str = "") -> Rule:
        rule = str.__new__(cls, name)
        rule._value_, rule.text = name, text
        return rule

    # Locks: `checker.faults.causes`, `checker.faults.exemptions` and `checker.excuses`
    UNPROMISED = "unpromised-fault", "the lock does not promise to keep its state through this fault"
    WALL_CLOCK = "wall-clock", "the lock's leases follow the clock that was shifted"
    CLOSED = "closed-connection", "the fault closed the holder's connection, with which its session ends"
    LOST_CONTACT = "lost-contact", "the holder could not renew for a quarter of its lease or session timeout"
    SURE_LOSS = "sure-loss", "the loss showed late, but the fault was sure to end the grant"
    SESSION_GONE = "session-gone", "the loss showed late, but another lock of the holder's session was gone too"
    NO_EXPIRY = "no-expiry", "the lock never expires, and its holder could not release it"

    # Exits: `checker.claims.node_exits` and `checker.claims.client_exits`
    FAILING_DISK = "failing-disk", "the process that met a failing disk may stop; its node must then serve again"
    UNFIT_NODE = "unfit-node", "a node whose files were damaged, or that was removed, may refuse to serve"
    RESTART_POLICY = "restart-policy", "a node may exit cleanly after a fault if its restart policy starts it again"
    EXIT_ON_LOSS = "exit-on-loss", "the lock declares that a holder exits when it may have lost its lock"

    # Outages: `checker.service.duty` and `checker.faults.open_calls`
    NODE_GONE = "node-gone", "the caller's node had exited, or so many others that it need not serve"
    RECOVERY = "recovery", "the lock does not promise to serve under this fault, and has the recovery time after it"
    FAILOVER = "failover", "the recovery time starts when the other nodes have elected a leader"
    OWN_CHOICE = "chosen-node", "the client chooses its node, and may have chosen the faulty one"
    BLOCKED = "blocked-by-client", "another client's fault may block the server, as an open transaction does"
    LEFTOVER = "leftover-grant", "the fault may have undone a release, so the key can stay taken for one more lease"
    SHRUNK_QUORUM = "shrunk-quorum", "the quorum shrinks with the group, and too few of its last members were left"
    LOST_OBJECT = (
        "lost-lock-object",
        "only one lock object kept raising, at once and ever since a fault; if that exception means that the lock is"
        " lost, list it in the adapter's `certain`",
    )
    RECONNECTING = "reconnecting", "a waiter may still have been reconnecting after this fault"


def explained(name: str) -> str:
    """Return a stored rule with its text, if this release knows it."""
    return next((f"{name}: {rule.text}" for rule in Rule if rule == name), name)
