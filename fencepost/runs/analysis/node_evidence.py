"""Collects evidence from inside the nodes, for the claim `agreement` and to resolve operations of unknown outcome.

- `nodes/<node>/applied.jsonl` lists the log entries that a node applied. The node writes it (see
  `cluster.node.applied_log`), or a place that can inspect its nodes does.
- `nodes/failures.jsonl` has a line for each node failure that such a place observed.
- `nodes/origin.json` gives the history's time 0 on the recording machine's clock. Timestamps of nodes that name the
  same clock can be converted to history time; those of other nodes cannot.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TypeVar

import msgspec

from checker import Evidence
from cluster.systems import lockd_evidence
from cluster.systems.lockd_evidence import HISTORY, SupportsEvidence
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import ORIGIN, Origin

T = TypeVar("T")
APPLIED = "applied.jsonl"
FAILURES = "failures.jsonl"

_encode = msgspec.json.Encoder().encode


def begin(folder: Path, place: object, origin_ns: int) -> None:
    """Record that the history starts at `origin_ns` on this machine's monotonic clock."""
    if not isinstance(place, SupportsEvidence):
        (folder / "nodes").mkdir(parents=True, exist_ok=True)
        (folder / "nodes" / ORIGIN).write_bytes(_encode(Origin(lockd_evidence.machine_clock(), origin_ns)) + b"\n")


def from_place(place: object, origin_ns: int) -> Evidence | None:
    """Return the place's evidence, timed from `origin_ns`, or None if it cannot inspect its nodes."""
    return lockd_evidence.from_place(place, origin_ns) if isinstance(place, SupportsEvidence) else None


def collect(folder: Path, place: object, origin_ns: int) -> None:
    """Write the place's evidence to the run directory, if it can inspect its nodes."""
    if not isinstance(place, SupportsEvidence):
        return
    for node, log in lockd_evidence.logs_of(place, origin_ns):
        (folder / "nodes" / node).mkdir(parents=True, exist_ok=True)
        (folder / "nodes" / node / APPLIED).write_bytes(log)
    (folder / "nodes").mkdir(exist_ok=True)  # missing if the nodes were never set up
    (folder / "nodes" / FAILURES).write_bytes(b"".join(_encode(failure) + b"\n" for failure in place.failures()))


def read(folder: Path) -> Evidence | None:
    """Read the evidence in a run directory; None if there is none. Raises UserError for malformed files."""
    homes = sorted(home for home in (folder / "nodes").glob("*/") if home.is_dir())
    files = {home.name: home / APPLIED for home in homes if (home / APPLIED).exists()}
    if not files:
        return None
    origin = _decoded(folder / "nodes" / ORIGIN, msgspec.json.Decoder(Origin).decode)
    failures = _decoded(folder / "nodes" / FAILURES, msgspec.json.Decoder(str).decode_lines) or []
    try:
        found = lockd_evidence.read(files, partial(_time, origin=origin))
    except lockd_evidence.MalformedLogError as problem:
        raise UserError(str(problem)) from None
    return replace(found, failures=(*failures, *found.failures), whole=len(files) == len(homes))


def _time(at: int | None, clock: str, origin: Origin | None) -> int | None:
    if at is None or clock == HISTORY:
        return at
    return at - origin.at_ns if origin is not None and origin.clock and clock == origin.clock else None


def _decoded(file: Path, decode: Callable[[bytes], T]) -> T | None:
    if not file.exists():
        return None
    try:
        return decode(file.read_bytes())
    except (msgspec.DecodeError, UnicodeDecodeError) as problem:
        raise UserError(f"{file}: malformed evidence file: {problem}") from None
