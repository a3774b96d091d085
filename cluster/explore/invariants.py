"""The safety invariants, and the history variables that are needed to check them.

History variables record facts about the past, such as the leader of each term. The model checker stores them with the
nodes' states, so that an invariant about two moments ("the same entry is applied everywhere", "a token is confirmed,
and later gone") becomes a check of one step. The invariants are those of Raft (Ongaro 2014, figure 3.2) and of the
lock:

election safety        a term has one leader
log matching           logs that agree on an entry's index and term agree on everything before it
leader completeness    a leader has every entry that was committed in an earlier term
state machine safety   all nodes apply the same commands in the same order, with the results that the lock's
                       specification gives; so tokens strictly increase, a key has one holder, and a token expires once
causes                 a confirmed grant ends by its client's release, or by the end of its lease
acknowledged grants    every grant reported to a client is in the applied log
one holder             no two clients believe that they hold the key at the same time
no orphans             once the cluster is quiescent, every held lock's grant has been reported to a client
reads                  a reply about the lock was true at some moment between the request and the reply
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from cluster.explore.state_copies import InternTable
from cluster.node.core import Applied
from cluster.node.lock_table import LockTable
from cluster.node.log_commands import Command, Expire, Expired, Granted, Released, Result
from cluster.node.raftlog import Entry


class InvariantError(Exception):
    """A violated invariant, named by `claim`."""

    def __init__(self, claim: str, message: str) -> None:
        super().__init__(f"{claim}: {message}")
        self.claim, self.message = claim, message


class Committed(NamedTuple):
    """A log entry that some node has applied.

    `entry_term` is the entry's term, or None if that node had already compacted it. `in_term` is the term that the
    first node to apply it was in.
    """

    command: Command
    result: Result
    entry_term: int | None
    in_term: int


class HistoryVariables(NamedTuple):
    committed: tuple[Committed, ...] = ()
    leaders: tuple[tuple[int, str], ...] = ()
    told: frozenset[int] = frozenset()  # tokens that a client has heard of
    confirmed: frozenset[int] = frozenset()  # tokens
    asked_back: frozenset[int] = frozenset()  # tokens that their client has asked to release
    over: frozenset[int] = frozenset()  # tokens whose lease has ended


class InvariantChecker(InternTable[HistoryVariables]):
    """Checks the invariants at each step of the model checker.

    Each distinct `HistoryVariables` value is stored once, and methods refer to it by its `number`.
    """

    def __init__(self, key: str) -> None:
        super().__init__()
        self._key = key
        #: For each applied log: the key's holder initially and after each entry, and the final table.
        self._holders: dict[tuple[Committed, ...], tuple[tuple[int | None, ...], LockTable]] = {}
        self._holders[()] = (None,), LockTable()
        self.nothing = self.number(HistoryVariables())

    def __getitem__(self, number: int) -> HistoryVariables:
        return self.values[number]

    def holders(self, number: int) -> tuple[int | None, ...]:
        return self._holders[self.values[number].committed][0]

    # ---- node events; all may raise InvariantError

    def applied(self, number: int, node: str, term: int, log: tuple[int, Sequence[Entry]], one: Applied) -> int:
        promises = self.values[number]
        at = one.index - 1
        if at < len(promises.committed):
            known = promises.committed[at]
            if (known.command, known.result) != (one.command, one.result):
                raise InvariantError(
                    "state machine safety",
                    f"{node} applied {one.command} -> {one.result} at index {one.index}, but"
                    f" {known.command} -> {known.result} had been applied there",
                )
            return number
        if at > len(promises.committed):
            raise InvariantError(
                "state machine safety", f"{node} applied entry {one.index} before any node applied the previous one"
            )
        return self._new(promises, node, term, log, one)

    def _new(
        self, promises: HistoryVariables, node: str, term: int, log: tuple[int, Sequence[Entry]], one: Applied
    ) -> int:
        holders, table = self._holders[promises.committed]
        held, after = holders[-1], table.copy()
        expected = after.apply(one.command)
        if one.result != expected:
            raise InvariantError("state machine safety", f"{node} got {one.result} for {one.command}, not {expected}")
        if isinstance(one.result, Released) and held in promises.confirmed and held not in promises.asked_back:
            raise InvariantError("causes", f"token {held} was released without a request from its client")
        if isinstance(one.command, Expire) and one.result == Expired(True) and held not in promises.over:
            raise InvariantError("causes", f"token {held} expired before its lease was over")
        base, entries = log
        behind = one.index - base - 1
        entry_term = entries[behind].term if 0 <= behind < len(entries) else None
        committed = (*promises.committed, Committed(one.command, one.result, entry_term, term))
        self._holders.setdefault(committed, ((*holders, after.holder(self._key)), after))
        return self.number(promises._replace(committed=committed))

    def leads(self, number: int, node: str, term: int, log: tuple[int, Sequence[Entry]]) -> int:
        promises = self.values[number]
        for other_term, other in promises.leaders:
            if other_term == term and other != node:
                raise InvariantError("election safety", f"{other} and {node} both lead term {term}")
        base, entries = log
        for index, known in enumerate(promises.committed, 1):
            if known.in_term >= term or index <= base or known.entry_term is None:
                continue
            at = index - base - 1
            if at >= len(entries) or (entries[at].term, entries[at].command) != (known.entry_term, known.command):
                has = f"{entries[at].command} of term {entries[at].term}" if at < len(entries) else "nothing"
                raise InvariantError(
                    "leader completeness",
                    f"{node} leads term {term} and has {has} at index {index}, where {known.command} of term"
                    f" {known.entry_term} was committed in term {known.in_term}",
                )
        return self.number(promises._replace(leaders=tuple(sorted({*promises.leaders, (term, node)}))))

    # ---- client events

    def told(self, number: int, token: int) -> int:
        promises = self.values[number]
        return self.number(promises._replace(told=promises.told | {token}))

    def confirmed(self, number: int, token: int) -> int:
        promises = self.values[number]
        if token not in promises.over:
            if not any(one.result == Granted(token) for one in promises.committed):
                raise InvariantError(
                    "acknowledged grants", f"token {token} was confirmed, but no node has applied its grant"
                )
            if self.holders(number)[-1] != token and token not in promises.asked_back:
                raise InvariantError("acknowledged grants", f"token {token} was confirmed, but no longer holds the key")
        return self.number(promises._replace(confirmed=promises.confirmed | {token}))

    def asked_back(self, number: int, token: int) -> int:
        promises = self.values[number]
        return self.number(promises._replace(asked_back=promises.asked_back | {token}))

    def over(self, number: int, token: int) -> int:
        promises = self.values[number]
        return self.number(promises._replace(over=promises.over | {token}))

    def released(self, number: int, token: int) -> None:
        """Raise InvariantError if the release of `token` was reported as successful but did not take effect.

        `number` identifies the history variables to check against.
        """
        holders = self.holders(number)
        if holders[-1] == token or token not in holders:
            raise InvariantError(
                "acknowledged grants",
                f"the release of token {token} was reported as successful but did not take effect",
            )

    def read(self, number: int, since: int, answer: str, holder: int | None) -> None:
        """Raise InvariantError unless a read's reply was true at some moment after the first `since` log entries.

        `answer` is what the reply said: "holder" (the token `holder` holds the key), "held" (some token holds it) or
        "not" (the token `holder` does not hold it). `number` identifies the history variables.
        """
        possible = self.holders(number)[since:]
        true = {
            "holder": holder in possible,
            "held": any(one is not None for one in possible),
            "not": any(one != holder for one in possible),
        }[answer]
        if not true:
            messages = {
                "holder": f"the holder is {holder}",
                "held": "the key is held",
                "not": f"token {holder} does not hold the key",
            }
            raise InvariantError(
                "reads", f"a reply says that {messages[answer]}, but during the read the key was {_listed(possible)}"
            )


def logs_match(one: tuple[int, Sequence[Entry]], other: tuple[int, Sequence[Entry]]) -> str | None:
    """Describe a log-matching violation between two logs, each (base index, entries), or return None."""
    terms = {entry.index: entry for entry in other[1]}
    agree_at = None
    for entry in reversed(one[1]):
        twin = terms.get(entry.index)
        if twin is None:
            continue
        if twin.term == entry.term and agree_at is None:
            agree_at = entry
        if agree_at is not None and twin != entry:
            return f"logs agree on entry {agree_at.index} of term {agree_at.term}, but not on entry {entry.index}"
    return None


def _listed(holders: Sequence[int | None]) -> str:
    return ", then ".join("free" if one is None else f"held by {one}" for one in dict.fromkeys(holders))
