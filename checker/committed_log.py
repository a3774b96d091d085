"""The replicated log, merged from the records of all nodes, with each entry linked to its operation in the history."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

import msgspec


class Applied(msgspec.Struct, frozen=True, omit_defaults=True):
    """One entry of the replicated log, as a node applied it. `life` numbers the node's incarnation.

    `command` and `result` describe the entry completely, as text. `key` is its lock, `token` and `lease_ms` are what it
    granted, and `expires` is the token that an expiry ends. It had been applied by `at`, in nanoseconds of the
    history's clock; None if the node's clock is not comparable.
    """

    life: int
    index: int
    command: str
    result: str
    key: str | None = None
    token: int | None = None
    term: int = 0
    at: int | None = None
    lease_ms: int | None = None
    expires: int | None = None

    @property
    def effective(self) -> bool:
        """Whether the entry granted or released a lock at a client's request."""
        return self.token is not None or self.result == RELEASED

    def same(self, other: Applied) -> bool:
        return (self.command, self.result, self.term) == (other.command, other.result, other.term)


#: The results of a release and of an expiry that removed a lock, and of entries that had no effect.
RELEASED = "Released"
EXPIRED = "Expired"
REJECTED = "GrantRejected"
NOT_FOUND = "NotFound"
EXPIRED_NOTHING = "Expired nothing"


class Proposal(msgspec.Struct, frozen=True):
    """A record that a leader appended a log entry at `index` in `term` for a client's operation.

    `invoke` is the history position of that operation's invocation. The entry may never have been committed.
    """

    index: int
    term: int
    invoke: int


@dataclass(frozen=True)
class Evidence:
    """The nodes' internal records, against which the history is checked.

    `applied` has each node's entries in the order of application. `failures` describes broken internal invariants.
    `proposals` are the entries that any leader appended. `whole` is set if the records include everything that a client
    can have observed.
    """

    applied: Mapping[str, Sequence[Applied]]
    failures: Sequence[str] = ()
    proposals: Sequence[Proposal] = ()
    whole: bool = True

    @cached_property
    def log(self) -> CommittedLog:
        """The log merged from all nodes."""
        return CommittedLog.of_evidence(self)


class CommittedLog(msgspec.Struct, frozen=True):
    """The replicated log, merged from the records of all nodes.

    `entries` maps each index to the entry as the first node shows it, and `known_by` to the earliest time (ns) by which
    any node had applied it. `of` maps an operation's invoke position to its entries: one, unless it was served twice.
    `agreed` is set if all nodes applied the same entries, across restarts; `tail` if nothing that a client can have
    observed comes after the last entry; and `whole` if, in addition, the log has no holes.
    """

    entries: Mapping[int, Applied]
    known_by: Mapping[int, int]
    of: Mapping[int, Sequence[Applied]]
    agreed: bool
    tail: bool
    whole: bool

    @classmethod
    def of_evidence(cls, evidence: Evidence) -> CommittedLog:
        entries: dict[int, Applied] = {}
        known_by: dict[int, int] = {}
        agreed = True
        for applied in evidence.applied.values():
            for one in applied:
                index, at = one.index, one.at
                first = entries.setdefault(index, one)
                agreed = agreed and (first is one or first.same(one))
                if at is not None and (index not in known_by or at < known_by[index]):
                    known_by[index] = at
        return cls(
            dict(sorted(entries.items())),
            known_by,
            _of(evidence.proposals, entries),
            agreed,
            evidence.whole,
            evidence.whole and len(entries) == max(entries, default=0),
        )


def _of(proposals: Sequence[Proposal], entries: Mapping[int, Applied]) -> dict[int, list[Applied]]:
    """Map each operation's invoke position to the log entries that it produced.

    An entry that was proposed for more than one operation is left out.
    """
    makers: dict[tuple[int, int], set[int]] = {}
    for one in proposals:
        makers.setdefault((one.index, one.term), set()).add(one.invoke)
    of: dict[int, list[Applied]] = {}
    for (index, term), invokes in sorted(makers.items()):
        entry = entries.get(index)
        if entry is not None and entry.term == term and len(invokes) == 1:
            of.setdefault(invokes.pop(), []).append(entry)
    return of
