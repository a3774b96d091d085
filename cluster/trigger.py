"""A moment of a run that can be waited for; `nemesis.triggers` sees it come."""

from __future__ import annotations

import re
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Moment:
    """Something that a fault or a client's step waits for, from its planned time on: a line that matches `log` appears
    in the log of any node, or the counter `counter` of any node has grown by `grows`. It begins `after_ns` later."""

    log: str | None = None
    counter: str | None = None
    grows: int = 1
    after_ns: int = 0

    def wrong(self) -> tuple[str, str] | None:
        """What is wrong with it, and what would do."""
        if (self.log is None) == (self.counter is None):
            return "not one of log and counter", "log: a regular expression, or counter: a name"
        try:
            re.compile(self.log or "")
        except re.error as problem:
            return f"{self.log!r} ({problem})", "a regular expression"
        return None
