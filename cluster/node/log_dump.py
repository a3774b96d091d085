"""Dumps a node's on-disk log for white-box checks: every entry with the result of applying it.

Access is read-only, so the node may be running. Results come from replaying the log from the snapshot, if there is one;
results of earlier entries are unknown. An entry on disk is not necessarily committed.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster.node.lock_table import LockTable
from cluster.node.log_commands import Expired, Granted
from cluster.node.snapshots import unpack_state
from cluster.node.storage import Contents, StorageError


def read(folder: Path) -> Contents:
    """Read the log in a node's data directory. Raises StorageError."""
    path = folder / "log"
    try:
        data = path.read_bytes()
    except OSError as error:
        raise StorageError(f"cannot read {path}: {error.strerror}; specify a node's data directory") from error
    contents, _ = Contents.read(data, path)
    if contents.node is None:
        raise StorageError(f"{path} is not a lockd log")
    return contents


def log_lines(contents: Contents) -> Iterator[dict[str, Any]]:
    """Yield a dictionary for each log entry: its index, term, command, the command's fields, result and token.

    The token is the one that the entry granted or that its command names, or else None.
    """
    table, known_from = LockTable(), contents.base.index
    if contents.snapshot is not None:
        table, _ = unpack_state(contents.snapshot.data, LockTable)
        known_from = contents.snapshot.index
    for entry in contents.entries:
        command = entry.command
        result = table.apply(command) if entry.index > known_from else None
        fields = {name: getattr(command, name) for name in command.__struct_fields__ if name != "members"}
        yield {
            "index": entry.index,
            "term": entry.term,
            "command": type(command).__name__,
            **fields,
            "result": None if result is None else result.__struct_config__.tag,
            **({"existed": result.existed} if isinstance(result, Expired) else {}),
            "token": result.token if isinstance(result, Granted) else fields.get("token"),
        }


def snapshot_lines(contents: Contents) -> Iterator[dict[str, Any]]:
    """Yield the snapshot's summary and then each of its locks, or nothing if there is no snapshot."""
    snapshot = contents.snapshot
    if snapshot is None:
        return
    table, counters = unpack_state(snapshot.data, LockTable)
    voters = list(snapshot.members.voters)
    yield {"index": snapshot.index, "term": snapshot.term, "last_token": table.last_token, "voters": voters, **counters}
    for key, hold in table.held.items():
        yield {"key": key, "token": hold.token, "lease_ms": hold.lease_ms}
