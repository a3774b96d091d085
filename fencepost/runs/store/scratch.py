"""Finds the scratch directories that a killed reduction or filing has left in a store."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

PREFIXES = (".trials-", ".filing-")


def folders(store: Path) -> Iterator[Path]:
    """Yield the scratch directories in the store itself, and in its runs and tests."""
    for parent in ("", "*/*/"):
        for prefix in PREFIXES:
            yield from sorted(store.glob(f"{parent}{prefix}*/"))
