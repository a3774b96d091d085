"""Draws a violation's timeline as SVG or terminal text, with bars for clients, leaders and faults."""

from __future__ import annotations

import math
from collections.abc import Iterator
from html import escape as escaped

from rich.cells import cell_len
from rich.text import Text

from fencepost.report.explanation import Bar, Explanation, Kind, Row
from fencepost.report.phrases import format_seconds
from fencepost.terminal_escaping import escape_controls


def escape(text: str) -> str:
    return escaped(escape_controls(text))


#: The picture's dimensions in SVG units; the page scales it.
WIDTH, LABELS, RIGHT, TOP, AXIS = 930, 150, 20, 20, 30
HEIGHTS = {Kind.FAULT: 42, Kind.LEADER: 42, Kind.HELD: 60, Kind.CALL: 46}
BAR = {Kind.FAULT: 24, Kind.LEADER: 24, Kind.HELD: 28, Kind.CALL: 22}
#: A generous average character width at the picture's font size.
CHARACTER = 7.6
#: The distance from the centre of a step's marker to the text beside it.
MARKER = 16
TICKS = 6

#: Uses the page's colours, with light-theme defaults for a standalone file.
_STYLE = """
.story text { font: 14.5px system-ui, "Segoe UI", "Liberation Sans", "DejaVu Sans", sans-serif; }
.story text { fill: var(--ink, #171b24); } .story .grid { stroke: var(--grid, #edf0f4); }
.story .axis { text-anchor: middle; fill: var(--soft, #5b6474); font-size: 13px; }
.story .name { font-weight: 600; } .story .where { font-weight: 400; fill: var(--soft, #5b6474); }
.story .fault { fill: hsl(262 58% 55% / .26); } .story .leader { fill: hsl(205 42% 55% / .35); }
.story .leader.other { fill: hsl(252 42% 60% / .35); } .story .held { fill: var(--red, #d92d3a); }
.story .call { fill: var(--soft, #5b6474); opacity: .45; } .story .inside { fill: #fff; font-weight: 600; }
.story .both { text-anchor: middle; font-weight: 700; fill: var(--invalid-ink, #b01e2b); paint-order: stroke;
  stroke: var(--card, #fff); stroke-width: 5px; }
.story .hatch { fill: var(--invalid-back, #fde7e8); }
.story .stripe { stroke: var(--red, #d92d3a); stroke-width: 2; opacity: .28; }
.story .step { fill: var(--ink, #171b24); } .story .number { fill: var(--card, #fff); text-anchor: middle;
  font-weight: 700; font-size: 12px; }
"""
#: The dark theme of a standalone file.
_DARK = """
@media (prefers-color-scheme: dark) { .story { --ink: #e8ebf1; --soft: #97a1b3; --grid: #212836; --card: #161b24;
  --red: #ff5a66; --invalid-back: #451a20; --invalid-ink: #ff9aa2; } }
"""


def svg(story: Explanation, *, alone: bool = False) -> str:
    """Return a self-contained SVG element. With `alone`, it is styled as a standalone file."""
    tops, height = _tops(story.rows)
    described = "; ".join(f"{_time(step.time)}: {step.what}{step.more}" for step in story.steps)
    parts = [
        f'<svg class="story" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height + AXIS}" role="img"'
        f' aria-label="{escape(described)}"><style>{_STYLE}{_DARK if alone else ""}</style>',
        '<defs><pattern id="both" width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">'
        '<rect width="7" height="7" class="hatch"/><line x1="0" y1="0" x2="0" y2="7" class="stripe"/></pattern></defs>',
        *_axis(story, height),
    ]
    held = [top for top, row in zip(tops, story.rows, strict=True) if any(bar.kind is Kind.HELD for bar in row.bars)]
    if story.both is not None and held:
        left, right = (_x(story, time) for time in story.both)
        parts.append(
            _box(left, held[0] - 8, right - left, held[-1] - held[0] + BAR[Kind.HELD] + 16, 'fill="url(#both)"')
        )
    markers: list[str] = []
    for top, row in zip(tops, story.rows, strict=True):
        parts += _row(story, row, top, markers)
    if story.both is not None and held:
        middle = _middle_of_both(_x(story, story.both[0]), _x(story, story.both[1]), len(_overlap_label(story)))
        y = held[0] + BAR[Kind.HELD] + (HEIGHTS[Kind.HELD] - BAR[Kind.HELD]) / 2 + 5
        parts.append(f'<text x="{middle:.1f}" y="{y:.1f}" class="both">{_overlap_label(story)}</text>')
    return "".join([*parts, *markers, "</svg>"])


def _middle_of_both(left: float, right: float, letters: int) -> float:
    """Return the x position of the overlap's label: centred, or beside the step marker if they would collide."""
    half = letters * CHARACTER / 2
    middle = (left + right) / 2
    if middle - half < left + MARKER:
        middle = left + MARKER + half
        if middle + half > WIDTH - RIGHT:
            middle = left - MARKER - half
    return max(middle, LABELS + half)


def _overlap_label(story: Explanation) -> str:
    assert story.both is not None
    return f"both held it for {format_seconds(story.both[1] - story.both[0])}"


def _tops(rows: tuple[Row, ...]) -> tuple[list[int], int]:
    """Return the top of each row's bars, and the bottom of the last row."""
    tops, height = [], TOP + 8
    for row in rows:
        tops.append(height)
        height += max((HEIGHTS[bar.kind] for bar in row.bars), default=0)
    return tops, height


def _x(story: Explanation, time: int) -> float:
    share = (min(max(time, story.start), story.end) - story.start) / max(1, story.end - story.start)
    return LABELS + share * (WIDTH - LABELS - RIGHT)


def _axis(story: Explanation, height: int) -> Iterator[str]:
    for time, label in _ticks(story):
        x = _x(story, time)
        yield f'<line x1="{x:.1f}" x2="{x:.1f}" y1="{TOP}" y2="{height}" class="grid"/>'
        yield f'<text x="{x:.1f}" y="{height + 18}" class="axis">{label}</text>'


def _ticks(story: Explanation, count: int = TICKS) -> Iterator[tuple[int, str]]:
    """Yield round times within the picture, labelled with enough digits to tell them apart."""
    raw = max(1, (story.end - story.start) / count)
    power = 10 ** math.floor(math.log10(raw))
    step = next(int(factor * power) or 1 for factor in (1, 2, 5, 10) if factor * power >= raw)
    digits = max(0, min(6, 9 - math.floor(math.log10(step))))
    for time in range(-(-story.start // step) * step, story.end + 1, step):
        yield time, f"{time / 1e9:.{digits}f} s"


def _row(story: Explanation, row: Row, top: int, markers: list[str]) -> Iterator[str]:
    bar_height = max(BAR[bar.kind] for bar in row.bars)
    where = f' <tspan class="where">{escape(row.where)}</tspan>' if row.where else ""
    yield f'<text x="0" y="{top + bar_height / 2 + 5:.1f}" class="name">{escape(row.name)}{where}</text>'
    taken = 0.0
    for position, bar in enumerate(row.bars):
        left, right = _x(story, bar.start), _x(story, bar.end)
        width = max(right - left, 3)
        style = f'class="{bar.kind}{" other" if bar.kind is Kind.LEADER and position % 2 else ""}"'
        yield _box(left, top, width, BAR[bar.kind], style, bar.words)
        yield from _label(bar, left, width, top, _x(story, _next(row, position, story)))
        for step, at in ((bar.step, left), (bar.ends, right)):
            if step is not None:
                taken = max(at, taken + 22)
                markers.append(f'<circle cx="{taken:.1f}" cy="{top - 8}" r="10" class="step"/>')
                markers.append(f'<text x="{taken:.1f}" y="{top - 3.5:.1f}" class="number">{step}</text>')


def _next(row: Row, position: int, story: Explanation) -> int:
    return row.bars[position + 1].start if position + 1 < len(row.bars) else story.end


def _label(bar: Bar, left: float, width: float, top: int, until: float) -> Iterator[str]:
    """Yield the SVG for a bar's label, inside the bar or else after it. If neither fits, only the tooltip remains."""
    needed, y = len(bar.words) * CHARACTER, top + BAR[bar.kind] / 2 + 5
    if needed + 12 <= width:
        inside = ' class="inside"' if bar.kind is Kind.HELD else ""
        yield f'<text x="{left + 9:.1f}" y="{y:.1f}"{inside}>{escape(bar.words)}</text>'
    elif needed + 8 <= until - left - width:
        yield f'<text x="{left + width + 6:.1f}" y="{y:.1f}">{escape(bar.words)}</text>'


def _box(x: float, y: float, width: float, height: float, style: str, title: str = "") -> str:
    tooltip = f"<title>{escape(title)}</title>" if title else ""
    return f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:g}" rx="4" {style}>{tooltip}</rect>'


def _time(ns: int) -> str:
    return f"{ns / 1e9:.3f} s"


#: The fill character and style of each kind of bar in a terminal.
_SIGNS = {
    Kind.FAULT: ("░", "magenta"),
    Kind.LEADER: ("─", "cyan"),
    Kind.HELD: ("█", "red"),
    Kind.CALL: ("▪", "dim"),
}


def lines(story: Explanation, width: int) -> Iterator[Text]:
    """Yield the timeline as lines for a terminal that is `width` columns wide."""
    names = max(cell_len(f"{row.name} {row.where}".strip()) for row in story.rows) + 2
    room = max(20, width - names)

    def column(time: int) -> int:
        share = (min(max(time, story.start), story.end) - story.start) / max(1, story.end - story.start)
        return round(share * (room - 1))

    axis = [" "] * (room + 12)
    for time, label in _ticks(story, max(2, room // 14)):
        at = column(time)
        if at + len(label) <= room and "".join(axis[max(0, at - 1) : at + len(label) + 1]).isspace():
            axis[at : at + len(label)] = label
    yield Text(" " * names + "".join(axis).rstrip(), style="dim")
    for row in story.rows:
        drawn, captions = Text(f"{row.name} {row.where}".strip().ljust(names)), Text(" " * names)
        for position, bar in enumerate(row.bars):
            sign, style = _SIGNS[bar.kind]
            first, last = column(bar.start), max(column(bar.start) + 1, column(bar.end) + 1)
            drawn.append(" " * max(0, names + first - cell_len(drawn.plain)))
            drawn.append(sign * max(0, names + last - cell_len(drawn.plain)), style=style)
            until = column(_next(row, position, story)) if position + 1 < len(row.bars) else room
            label = (f"{bar.step} " if bar.step is not None else "") + bar.words
            at = min(first, max(0, until - cell_len(label)))
            if cell_len(label) <= until - at and names + at >= cell_len(captions.plain):
                captions.append(" " * (names + at - cell_len(captions.plain)))
                captions.append(label)
        yield drawn
        yield captions
