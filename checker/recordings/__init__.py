"""What programs wrote down about their own locks, each process or host by itself, put together and judged."""

from __future__ import annotations

from pathlib import Path

#: The files of `fencepost.watch` in a folder; they may have been compressed since.
PATTERN = "watch-*.rec*"
_OF_FORMAT_1 = "watch-*.jsonl*"


def files(folder: Path) -> list[Path]:
    return sorted({*folder.glob(PATTERN), *folder.glob(_OF_FORMAT_1)})
