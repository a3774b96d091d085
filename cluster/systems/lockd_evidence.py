"""Translates between applied logs, which are in lockd's terms (`cluster.node.applied_log`), and the checker's evidence.

Any system may write such a log (`NodeView.applied`), and a stored run is read without its system's module.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import Protocol, runtime_checkable

import msgspec

from checker import Applied, Evidence, Proposal, committed_log
from cluster.node import applied_log
from cluster.node.applied_log import machine_clock as machine_clock
from cluster.node.core import Applied as AppliedByNode
from cluster.node.leader_requests import Proposed
from cluster.node.log_commands import (
    Command,
    Configure,
    Confirm,
    Expire,
    Expired,
    Grant,
    Granted,
    Noop,
    NothingDone,
    Release,
    Result,
)

#: The clock name for timestamps that are already in history time.
HISTORY = "history"

#: Caches, per command and result: both as text, the key, the granted token, its lease and the expired token.
_DescriptionCache = dict[tuple[Command, Result], tuple[str, str, str | None, int | None, int | None, int | None]]

_TAG = re.compile(r"\d{1,18}")


class MalformedLogError(ValueError):
    """An applied log cannot be read. The message names the file and the line."""


@runtime_checkable
class SupportsEvidence(Protocol):
    """A place that can inspect its nodes.

    It reports the entries that each node applied (with the node's incarnation and the time in ns), the entries proposed
    for tagged requests, and internal failures.
    """

    def applied(self) -> Mapping[str, Sequence[tuple[int, int, AppliedByNode]]]: ...
    def proposed(self) -> Mapping[str, Sequence[Proposed]]: ...
    def failures(self) -> Sequence[str]: ...


def from_place(place: SupportsEvidence, origin_ns: int) -> Evidence:
    """Return the place's evidence, timed from `origin_ns`."""
    descriptions: _DescriptionCache = {}
    applied = {
        node: [_applied(life, at - origin_ns, one, descriptions) for life, at, one in entries]
        for node, entries in place.applied().items()
    }
    proposed = [one for of_node in place.proposed().values() for one in of_node]
    proposals = _proposals((one.index, one.term, one.tag) for one in proposed)
    return Evidence(applied, tuple(place.failures()), proposals, whole=True)


def logs_of(place: SupportsEvidence, origin_ns: int) -> Iterable[tuple[str, bytes]]:
    """Yield each node of the place with its applied log, timed from `origin_ns`."""
    proposed = place.proposed()
    for node, entries in place.applied().items():
        lines: list[object] = []
        for life, of_life in groupby(entries, key=itemgetter(0)):
            lines.append(applied_log.Began(HISTORY, life))
            lines += (line for _, at, one in of_life for line in applied_log.lines((), [one], at - origin_ns))
        lines = lines or [applied_log.Began(HISTORY, 0)]
        yield node, applied_log.encode([*lines, *applied_log.lines(proposed[node], (), 0)])


def read(files: Mapping[str, Path], history_time: Callable[[int | None, str], int | None]) -> Evidence:
    """Read each node's log. `history_time` converts a reading of a named clock. Raises MalformedLogError."""
    applied: dict[str, list[Applied]] = {}
    proposals: list[tuple[int, int, str]] = []
    failures: list[str] = []
    leaders: dict[int, str] = {}
    descriptions: _DescriptionCache = {}
    for node, file in files.items():
        entries = applied[node] = []
        for life, clock, one in _read_lines(file):
            if one.index is not None:
                command, result = one.command or Noop(), one.result or NothingDone()
                at = history_time(one.at, clock)
                entries.append(_applied(life, at, AppliedByNode(one.index, one.term, command, result), descriptions))
            elif one.proposed is not None:
                proposals.append((one.proposed, one.term, one.tag))
            elif one.leads is not None and leaders.setdefault(one.leads, node) != node:
                failures.append(f"{leaders[one.leads]} and {node} both led term {one.leads}")
            elif one.failed is not None:
                failures.append(f"{node} failed: {one.failed}")
    return Evidence(applied, tuple(failures), _proposals(proposals))


def _read_lines(file: Path) -> Iterable[tuple[int, str, applied_log.Line]]:
    """Yield each line with the number of the node incarnation that wrote it and the name of its clock.

    An incarnation's last line may be torn. It is skipped, because the node never acted on it.
    """
    life, clock = 0, ""
    lines = file.read_bytes().split(b"\n")
    for number, text in enumerate(lines, 1):
        if not text:
            continue
        try:
            one = applied_log.decode(text)
        except (msgspec.DecodeError, UnicodeDecodeError) as problem:
            following = next((other for other in lines[number:] if other), None)
            if following is None or following.startswith(b'{"began"'):
                continue
            raise MalformedLogError(f"{file}, line {number}: not a valid applied-log entry: {problem}") from None
        if one.began is not None:
            life, clock = life + 1, one.began
        if not life:
            raise MalformedLogError(
                f"{file}, line {number}: an entry precedes the node's start; was the file written by another version?"
            )
        yield life, clock, one


def _proposals(found: Iterable[tuple[int, int, str]]) -> tuple[Proposal, ...]:
    """Return the proposed log entries whose tag identifies a request from one of the harness's clients."""
    return tuple(Proposal(index, term, int(tag)) for index, term, tag in found if _TAG.fullmatch(tag))


def _applied(life: int, at: int | None, one: AppliedByNode, descriptions: _DescriptionCache) -> Applied:
    """Convert an applied entry for the checker. Descriptions are cached, as every node applies most entries."""
    command, result = one.command, one.result
    description = descriptions.get((command, result))
    if description is None:
        key = None if isinstance(command, Noop | Configure | Confirm) else command.key
        token = result.token if isinstance(result, Granted) else None
        lease_ms = command.lease_ms if isinstance(command, Grant) else None
        expires = command.token if isinstance(command, Expire) else None
        description = descriptions[command, result] = (
            _command(command),
            _result(result),
            key,
            token,
            lease_ms,
            expires,
        )
    did, came_to, key, token, lease_ms, expires = description
    return Applied(life, one.index, did, came_to, key, token, one.term, at, lease_ms, expires)


def _command(command: Command) -> str:
    match command:
        case Grant(key, lease_ms):
            return f"Grant {key} {lease_ms} ms"
        case Release(key):
            return f"Release {key}"
        case Expire(key, token):
            return f"Expire {key} {token}"
        case Configure(members):
            return f"Configure {', '.join(member.id for member in members.all)}"
        case Confirm(tokens):
            return f"Confirm {', '.join(map(str, tokens))}"
        case Noop():
            return "Noop"


def _result(result: Result) -> str:
    match result:
        case Granted(token):
            return f"Granted {token}"
        case Expired(existed):
            return committed_log.EXPIRED if existed else committed_log.EXPIRED_NOTHING
        case _:
            return type(result).__name__
