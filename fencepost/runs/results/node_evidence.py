"""Collects evidence from inside the nodes, for the claim `agreement` and to resolve operations of unknown outcome.

- `nodes/<node>/applied.jsonl` lists the log entries that a node applied. The node writes it (see
  `cluster.node.applied_log`), or a place that can inspect its nodes does.
- `nodes/failures.jsonl` has a line for each node failure that such a place observed.
- `nodes/origin.json` gives the history's time 0 on the recording machine's clock. Timestamps of nodes that name the
  same clock can be converted to history time; those of other nodes cannot.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

import msgspec

from checker import Applied, Evidence, Proposal, committed_log
from cluster.node import applied_log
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
from fencepost.exits import UserError

APPLIED = "applied.jsonl"
FAILURES = "failures.jsonl"
ORIGIN = "origin.json"

#: The clock name for timestamps that are already in history time.
HISTORY = "history"

_encode = msgspec.json.Encoder().encode
#: Caches, per command and result: both as text, the key, the granted token, its lease and the expired token.
_DescriptionCache = dict[tuple[Command, Result], tuple[str, str, str | None, int | None, int | None, int | None]]

_TAG = re.compile(r"\d{1,18}")


class Origin(msgspec.Struct, frozen=True):
    """The start of the history: `at_ns` is the reading of `clock` at the history's time 0."""

    clock: str
    at_ns: int


@runtime_checkable
class SupportsEvidence(Protocol):
    """A place that can inspect its nodes.

    It reports the entries that each node applied (with the node's incarnation and the time in ns), the entries proposed
    for tagged requests, and internal failures.
    """

    def applied(self) -> Mapping[str, Sequence[tuple[int, int, AppliedByNode]]]: ...
    def proposed(self) -> Mapping[str, Sequence[Proposed]]: ...
    def failures(self) -> Sequence[str]: ...


def begin(folder: Path, place: object, origin_ns: int) -> None:
    """Record that the history starts at `origin_ns` on this machine's monotonic clock."""
    if not isinstance(place, SupportsEvidence):
        (folder / "nodes").mkdir(parents=True, exist_ok=True)
        (folder / "nodes" / ORIGIN).write_bytes(_encode(Origin(applied_log.machine_clock(), origin_ns)) + b"\n")


def from_place(place: object, origin_ns: int) -> Evidence | None:
    """Return the place's evidence, timed from `origin_ns`, or None if it cannot inspect its nodes."""
    if not isinstance(place, SupportsEvidence):
        return None
    descriptions: _DescriptionCache = {}
    applied = {
        node: [_applied(life, at - origin_ns, one, descriptions) for life, at, one in entries]
        for node, entries in place.applied().items()
    }
    proposed = [one for of_node in place.proposed().values() for one in of_node]
    proposals = _proposals((one.index, one.term, one.tag) for one in proposed)
    return Evidence(applied, tuple(place.failures()), proposals, whole=True)


def collect(folder: Path, place: object, origin_ns: int) -> None:
    """Write the place's evidence to the run directory, if it can inspect its nodes."""
    if not isinstance(place, SupportsEvidence):
        return
    proposed = place.proposed()
    for node, entries in place.applied().items():
        home = folder / "nodes" / node
        home.mkdir(parents=True, exist_ok=True)
        lines: list[object] = []
        for life, of_life in groupby(entries, key=itemgetter(0)):
            lines.append(applied_log.Began(HISTORY, life))
            lines += (line for _, at, one in of_life for line in applied_log.lines((), [one], at - origin_ns))
        lines = lines or [applied_log.Began(HISTORY, 0)]
        (home / APPLIED).write_bytes(applied_log.encode([*lines, *applied_log.lines(proposed[node], (), 0)]))
    (folder / "nodes").mkdir(exist_ok=True)  # missing if the nodes were never set up
    (folder / "nodes" / FAILURES).write_bytes(applied_log.encode(place.failures()))


def read(folder: Path) -> Evidence | None:
    """Read the evidence in a run directory; None if there is none. Raises UserError for malformed files."""
    homes = sorted(home for home in (folder / "nodes").glob("*/") if home.is_dir())
    files = [home / APPLIED for home in homes if (home / APPLIED).exists()]
    if not files:
        return None
    origin = _decoded(folder / "nodes" / ORIGIN, Origin)
    applied: dict[str, list[Applied]] = {}
    proposals: list[tuple[int, int, str]] = []
    failures: list[str] = _decoded_lines(folder / "nodes" / FAILURES)
    leaders: dict[int, str] = {}
    descriptions: _DescriptionCache = {}
    for file in files:
        node = file.parent.name
        entries = applied[node] = []
        for life, clock, one in _read_lines(file):
            if one.index is not None:
                command, result = one.command or Noop(), one.result or NothingDone()
                at = _time(one.at, clock, origin)
                entries.append(_applied(life, at, AppliedByNode(one.index, one.term, command, result), descriptions))
            elif one.proposed is not None:
                proposals.append((one.proposed, one.term, one.tag))
            elif one.leads is not None and leaders.setdefault(one.leads, node) != node:
                failures.append(f"{leaders[one.leads]} and {node} both led term {one.leads}")
            elif one.failed is not None:
                failures.append(f"{node} failed: {one.failed}")
    return Evidence(applied, tuple(failures), _proposals(proposals), whole=len(files) == len(homes))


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
            raise UserError(f"{file}, line {number}: not a valid applied-log entry: {problem}") from None
        if one.began is not None:
            life, clock = life + 1, one.began
        if not life:
            raise UserError(
                f"{file}, line {number}: an entry precedes the node's start; was the file written by another version?"
            )
        yield life, clock, one


def _time(at: int | None, clock: str, origin: Origin | None) -> int | None:
    if at is None or clock == HISTORY:
        return at
    return at - origin.at_ns if origin is not None and origin.clock and clock == origin.clock else None


def _proposals(found: Iterable[tuple[int, int, str]]) -> tuple[Proposal, ...]:
    """Return the proposed log entries whose tag identifies a request from one of the harness's clients."""
    return tuple(Proposal(index, term, int(tag)) for index, term, tag in found if _TAG.fullmatch(tag))


def _decoded(file: Path, type: type[Origin]) -> Origin | None:
    if not file.exists():
        return None
    try:
        return msgspec.json.decode(file.read_bytes(), type=type)
    except (msgspec.DecodeError, UnicodeDecodeError) as problem:
        raise UserError(f"{file}: malformed evidence file: {problem}") from None


def _decoded_lines(file: Path) -> list[str]:
    if not file.exists():
        return []
    try:
        found: list[Any] = msgspec.json.Decoder(str).decode_lines(file.read_bytes())
    except (msgspec.DecodeError, UnicodeDecodeError) as problem:
        raise UserError(f"{file}: malformed evidence file: {problem}") from None
    return found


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
