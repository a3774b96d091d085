"""Reads and checks what programs recorded about their own locks: `fencepost.watch` files and ordinary logs."""

from __future__ import annotations

from pathlib import Path

#: The files of `fencepost.watch`, possibly compressed.
PATTERN = "watch-*.rec*"
_FORMAT_1_PATTERN = "watch-*.jsonl*"


def files(folder: Path) -> list[Path]:
    return sorted({*folder.glob(PATTERN), *folder.glob(_FORMAT_1_PATTERN)})
