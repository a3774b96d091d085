"""The stored form of a bug's sequence diagram, and its text. `picture_text` makes one of a picture."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from checker.timeline import NANOSECONDS
from fencepost.basics.terminal_escaping import escape_controls


@dataclass(frozen=True, slots=True)
class Row:
    """One line of the diagram. `arrow` is "request", "reply", or empty for an event on the lifeline.

    `holders` has the lanes that hold the lock from this line on; with `overlap`, they are too many.
    """

    time: int
    lane: int
    text: str
    arrow: str = ""
    fault: bool = False
    at_fault: bool = False
    holders: tuple[int, ...] = ()
    overlap: bool = False
    #: Whether the line is about no single client.
    general: bool = False
    #: Earlier releases drew a lane for each node, as the report's picture now does.
    nodes: tuple[int, ...] = ()
    leading: tuple[int, ...] = ()
    faulty: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Diagram:
    clients: list[str]
    rows: list[Row]
    nodes: list[str] = field(default_factory=list)

    @property
    def has_requests(self) -> bool:
        return any(row.arrow for row in self.rows)

    def lines(self) -> Iterator[str]:
        """Yield the diagram as text. Labels stand beside the lifelines, where they cannot hide a holder."""
        texts = [row.text + " [AT FAULT]" * row.at_fault for row in self.rows]
        width = 8 + max([16, *(len(text) for row, text in zip(self.rows, texts, strict=True) if row.arrow)])
        name_width = max(map(len, self.clients)) + 1
        numbers = "".join(f"{name.split()[-1]:<3}" for name in self.clients)
        yield f"   client  {numbers}{' ' * (name_width + width)}{'server' * self.has_requests}".rstrip()
        for row, text in zip(self.rows, texts, strict=True):
            marks = ("▒█"[row.overlap] if lane in row.holders else "│" for lane in range(len(self.clients)))
            drawn = {
                "request": f"─── {text} ".ljust(width - 1, "─") + ">│",
                "reply": f"<╌╌ {text} ".ljust(width, "╌") + "│",
            }.get(row.arrow, "✗ " * row.fault + text)
            name = "" if row.general else self.clients[row.lane].ljust(name_width)
            yield escape_controls(f"{row.time / NANOSECONDS:7.3f} s  {'  '.join(marks)}  {name}{drawn}")
        yield " " * 11 + "▒ holds the lock" + "   █ too many holders" * any(row.overlap for row in self.rows)
