"""Remembers the drafts that did not show a finding's bug, so that a later suite run continues with the others."""

from __future__ import annotations

import contextlib
from pathlib import Path

import msgspec

from fencepost.basics.atomic_files import write_json
from fencepost.campaigns.replays.reduction.outline import Outline

FILE = "drafts.json"


class FailedDrafts:
    """The record in a finding's directory, if there is one. Losing it costs only time, so nothing here raises."""

    def __init__(self, finding: Path | None = None) -> None:
        self._file = None if finding is None else finding / FILE
        self._earlier: list[str] = []
        self._new: list[str] = []
        if self._file is not None:
            with contextlib.suppress(OSError, ValueError, msgspec.DecodeError):
                self._earlier = msgspec.json.decode(self._file.read_bytes(), type=list[str])

    def has(self, name: str, draft: Outline) -> bool:
        """Return whether an earlier reduction has tried such a draft."""
        return _identity(name, draft) in self._earlier

    def add(self, name: str, draft: Outline) -> None:
        self._new.append(_identity(name, draft))
        if self._file is not None:
            with contextlib.suppress(OSError):
                write_json(self._file, [*self._earlier, *self._new])


def _identity(name: str, draft: Outline) -> str:
    """Return what drafts from two runs of one case share. Their times, nodes and numbers of calls differ."""
    calls = sorted({call.do for call in draft.calls if call.is_cited})
    faults = sorted({fault.spec.fault for fault in draft.faults})
    return f"{name}: {', '.join([*calls, *faults])}"
