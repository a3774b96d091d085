"""What became of a bug of the baseline, as an audit's statement records it."""

from __future__ import annotations

from enum import StrEnum
from typing import Any

import msgspec


class Fate(StrEnum):
    #: Its replay is valid on the subject, whose code differs from the one that had the bug.
    FIXED = "fixed"
    REPRODUCED = "reproduced"
    #: It did not show, but nothing shows that it is gone.
    NOT_SEEN = "not seen"


class EarlierBug(msgspec.Struct, frozen=True):
    """A bug that `scenario` showed on the code with the digest `build`.

    `story` is the file that replays it, relative to the audit, and `runs` are relative to the audit's store.
    """

    id: str
    sentence: str
    scenario: str
    build: str
    story: str = ""
    fate: Fate = Fate.NOT_SEEN
    reason: str = ""
    runs: tuple[str, ...] = ()
    #: A second digest of that code, which a rebuilt image keeps.
    source: str = ""
    #: Whether its scenario no longer tests it. Later audits then leave it out.
    withdrawn: bool = False
    #: The lock's promises when it showed the bug.
    promises: dict[str, Any] = {}

    def describe(self) -> str:
        return f"{self.sentence} ({self.reason})"
