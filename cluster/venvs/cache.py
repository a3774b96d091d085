"""The user's cache directory, which concurrent runs share."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
from collections.abc import Iterator
from pathlib import Path

from cluster import linux_only
from cluster.errors import PlaceError

with contextlib.suppress(ImportError):  # POSIX only; checks and simulations do not use it
    import fcntl


def cache_folder() -> Path:
    """Return `FENCEPOST_CACHE`, or the directory that the XDG specification names."""
    if own := os.environ.get("FENCEPOST_CACHE"):
        return Path(own).absolute()
    home = os.environ.get("XDG_CACHE_HOME")
    return (Path(home) if home and os.path.isabs(home) else Path.home() / ".cache") / "fencepost"


def key(*inputs: object) -> str:
    """Return the name of the cache entry that these inputs determine."""
    return hashlib.sha256(json.dumps(inputs, default=str).encode()).hexdigest()[:16]


@contextlib.contextmanager
def locked(entry: Path) -> Iterator[None]:
    """Hold an exclusive lock on a cache entry within the block. The kernel releases it if its holder dies."""
    if problem := linux_only.refusal("testing a library or a server"):
        raise PlaceError(problem)
    entry.parent.mkdir(parents=True, exist_ok=True)
    with entry.with_suffix(".lock").open("w", encoding="utf-8") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def publish(path: Path, text: str) -> None:
    """Replace a file atomically. The caller holds the entry's lock."""
    draft = path.with_suffix(".draft")
    draft.write_text(text, encoding="utf-8")
    draft.replace(path)
