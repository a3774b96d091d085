"""The definition of a trigger. `nemesis.triggers` waits for it."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster import log_patterns


@dataclass(frozen=True, slots=True)
class Trigger:
    """A condition that a fault or client step waits for. The wait begins at the fault's or step's planned time.

    The condition is met when any node logs a line that matches `log`, or when a node's `counter` increases by `grows`.
    The fault or step starts `after_ns` later.
    """

    log: str | None = None
    counter: str | None = None
    grows: int = 1
    after_ns: int = 0
    #: The only node to watch. It is not in the repr, which seeds a fault's random choices.
    node: str | None = field(default=None, repr=False)

    def wrong(self) -> tuple[str, str] | None:
        """Return (found, expected) if the trigger is invalid, else None."""
        if (self.log is None) == (self.counter is None):
            return "neither or both of log and counter", "log: a regular expression, or counter: a name"
        return None if self.log is None else log_patterns.problem(self.log)
