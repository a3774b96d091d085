"""The search's representation of operations, on any kind of object."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from checker.grouping import grouped

#: The end of a call of unknown outcome. Larger than any position.
OPEN = 1 << 62


@dataclass(frozen=True, slots=True)
class Call:
    """One operation: `process` called `f(value)` at position `start`, and got `result` at position `end`.

    `outcome` is "ok", "fail" (with the reason in `error`) or "info". An "info" call may have taken effect at any time
    after its start, or never, and its result is unknown. `line` is the line of its invoke in the source file.
    """

    process: int | str
    f: str
    value: Any
    result: Any
    outcome: str
    start: int
    end: int
    key: Any = None
    error: str | None = None
    line: int | None = None

    @property
    def owner(self) -> Any:
        """The identity that owns a lock: the client that the value names, or else the process."""
        if isinstance(self.value, Mapping) and "client" in self.value:
            return self.value["client"]
        return self.process

    def brief(self) -> str:
        """Describe the call for use within a sentence: `write(1) of process 3`."""
        named = "" if self.value is None else f"({_shown(self.value)})"
        shown = f" -> {_shown(self.result)}" if self.result is not None and self.result != self.value else ""
        return f"{self.f}{named}{shown} of process {self.process}"

    def describe(self) -> str:
        """Describe the call in one line: `process 3 acquire, [12-15] ok`."""
        named = "" if self.value is None else f"({_shown(self.value)})"
        until = "?] unknown outcome" if self.end == OPEN else f"{self.end}] {self.outcome}"
        tells = self.outcome == "ok" and self.result is not None and self.result != self.value
        shown = f" {_shown(self.result)}" if tells else ""
        shown += f" {self.error}" if self.error else ""
        where = f" (line {self.line})" if self.line else ""
        return f"process {self.process} {self.f}{named}, [{self.start}-{until}{shown}{where}"

    words = describe  # the released name


#: The most characters of a value to show. A longer one is cut in the middle.
SHOWN_MAX = 80


def _shown(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= SHOWN_MAX else f"{text[: SHOWN_MAX // 2]} ... {text[-SHOWN_MAX // 2 :]}"


def by_key(calls: Iterable[Call]) -> dict[Any, list[Call]]:
    """Group the calls by key, sorted by start."""
    return grouped(sorted(calls, key=lambda call: call.start), lambda call: call.key)
