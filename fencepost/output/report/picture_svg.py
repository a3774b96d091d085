"""Draws a bug's `Picture` as SVG, for a page or as a file of its own.

A bug turns on events that are a millisecond apart, between waits of many seconds. So the time axis is not to scale:
the distance between two neighbouring events grows with the logarithm of the time between them.
"""

from __future__ import annotations

import json
import math
import re
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from html import escape
from itertools import accumulate, pairwise
from pathlib import Path
from typing import NamedTuple

from markupsafe import Markup
from rich.cells import cell_len

from cluster.wire.log import Record
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.results.entries import picture as pictures
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.entries.picture import ROUNDING_NS, Kind, Lane, Mark, Picture

#: In SVG units, which are pixels on a wide screen. The first and last events have a margin within the lanes.
WIDTH, MARGIN_LEFT, MARGIN_RIGHT = 1320, 36, 70
#: The heights of a line of labels, of the bars below them, and of the axis with the legend.
ROW, TRACK, FOOT = 19, 24, 52
#: The width of a step's number.
BADGE = 21
TITLE_CHARACTERS_MAX = 26
#: A label that finds no room in this many lines keeps only its number.
ROWS_MAX = 3
TICK_DISTANCE = 62

_STYLE = Path(__file__).parents[2] / "templates" / "picture.css"
_LEGEND = {Kind.HOLD: "holds the lock", Kind.LEADER: "leader", Kind.FAULT: "fault"}
_BARS = (Kind.HOLD, Kind.LEADER)


class _Label(NamedTuple):
    mark: Mark
    text: str
    row: int
    left: float
    right: float


class Drawn(NamedTuple):
    """A picture for a page, with the time (ms) that each line of `Seen` selects."""

    svg: Markup
    periods: list[tuple[float, float]]


def drawn(entry: BugEntry, view: HistoryView, wire: Sequence[Record] = ()) -> Drawn | None:
    """Return the picture of an entry of this history; None if the entry cites no event."""
    entry = entry.brief
    if (shown := pictures.of(entry, view, wire)) is None:
        return None
    periods = [(time / 1e6, time / 1e6) for time, _ in entry.facts]
    for mark in shown.marks:
        if mark.step and mark.kind is Kind.CALL:
            periods[mark.step - 1] = mark.start / 1e6, mark.end / 1e6
    return Drawn(svg(shown), periods)


def svg(picture: Picture) -> Markup:
    """Return a self-contained SVG element. `moments.js` maps positions back to times with its `data-axis`."""
    drawing = _Drawing(picture)
    height = drawing.bottom + FOOT
    axis = json.dumps([[time / 1e6, round(x, 1)] for time, x in zip(drawing.times, drawing.xs, strict=True)])
    return Markup(
        f'<svg class="lanes" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img"'
        f' aria-label="What the nodes and clients did. The numbers are those of the list of events." data-axis="{axis}"'
        f' data-height="{drawing.bottom}"><style>{_STYLE.read_text("utf-8")}</style>'
        f'<rect class="paper" width="{WIDTH}" height="{height}"/>{"".join(dict.fromkeys(drawing.parts()))}</svg>'
    )


class _Drawing:
    def __init__(self, picture: Picture) -> None:
        self._picture = picture
        self._left = round(28 + 1.15 * max((_width(_title(lane)) for lane in picture.lanes), default=0))
        self.times, self.xs = _axis(picture, self._left)
        self._labels = self._placed()
        self._tops: dict[str, int] = {}
        self._tracks: dict[str, float] = {}
        self.bottom = 0
        for lane in picture.lanes:
            rows = max((label.row + 1 for label in self._labels[lane.name]), default=0)
            self._tops[lane.name] = self.bottom
            self.bottom += 4 + rows * ROW + TRACK
            self._tracks[lane.name] = self.bottom - TRACK / 2 - 1

    def x(self, time: int) -> float:
        place = bisect_right(self.times, time)
        if not 0 < place < len(self.times):
            return self.xs[0 if place == 0 else -1]
        share = (time - self.times[place - 1]) / (self.times[place] - self.times[place - 1])
        return round(self.xs[place - 1] + share * (self.xs[place] - self.xs[place - 1]), 1)

    def parts(self) -> Iterator[str]:
        """Yield the elements, the lowest first."""
        marks = self._picture.marks
        yield from map(self._lane, self._picture.lanes)
        yield from self._ticks()
        kinds = list(Kind)
        yield from map(
            self._shape, sorted(marks, key=lambda mark: (mark.wrong, kinds.index(mark.kind), mark.disturbed))
        )
        yield from (self._label(label) for labels in self._labels.values() for label in labels)
        yield from self._legend()

    def _anchor(self, mark: Mark) -> float:
        """Return where a mark's label points to: a call's answer, a request's arrival, and otherwise the start."""
        has_ended = mark.kind in (Kind.CALL, Kind.REQUEST) and mark.end <= self._picture.end + ROUNDING_NS
        return self.x(mark.end if has_ended else mark.start)

    def _placed(self) -> defaultdict[str, list[_Label]]:
        """Give each label the lowest line of its lane that has room, to the right of its mark or else to the left."""
        placed: defaultdict[str, list[_Label]] = defaultdict(list)
        labelled = (mark for mark in self._picture.marks if mark.step or (mark.text and mark.kind not in _BARS))
        for mark in sorted(
            labelled, key=lambda mark: (-mark.wrong, -mark.proof, -mark.blamed, not mark.step, -mark.disturbed)
        ):
            others = placed[mark.lane]
            for label in self._places(mark):
                near = (other for other in others if other.row == label.row)
                if all(label.right + 6 < other.left or other.right + 6 < label.left for other in near):
                    others.append(label)
                    break
        return placed

    def _places(self, mark: Mark) -> Iterator[_Label]:
        x, badge = self._anchor(mark), BADGE * bool(mark.step)
        text = "✗ " * mark.wrong + mark.text + " (at fault)" * mark.blamed
        width = badge + _width(text) * (1.15 if mark.proof or mark.blamed else 1)
        # Without a number, only its centre shows what a label belongs to.
        is_centred = not badge and mark.kind is not Kind.FAULT
        lefts = (x - width / 2,) if is_centred else (x - 9, x + 9 - width)
        for row in range(1 if mark.kind is Kind.FAULT and not mark.step else ROWS_MAX):
            for left in (max(self._left, min(WIDTH - width, left)) for left in lefts):
                if is_centred or min(abs(left - x), abs(left + width - x)) < 10:
                    yield _Label(mark, text, row, left, left + width)
        if mark.step:
            yield from (_Label(mark, "", row, x - 9, x + 9) for row in range(len(self._picture.marks)))

    def _lane(self, lane: Lane) -> str:
        top, y = self._tops[lane.name], self._tracks[lane.name]
        return (
            f'<rect class="lane{" node" * lane.is_node}" y="{top}" width="{WIDTH}" height="{y + TRACK / 2 - top}"/>'
            f'<path class="track" d="M{self._left} {y}H{WIDTH}"/>'
            f'<text class="name" x="8" y="{y + 4}">{_text(_title(lane))}<title>{_text(lane.title)}</title></text>'
        )

    def _ticks(self) -> Iterator[str]:
        taken: list[float] = []
        wrong = [mark.end for mark in self._picture.marks if mark.wrong and mark.end in self.times]
        for time in (*wrong[-1:], *self.times[1:-1]):
            if all(abs(self.x(time) - other) >= TICK_DISTANCE for other in taken):
                taken.append(x := self.x(time))
                yield f'<path class="grid" d="M{x} 0V{self.bottom + 4}"/>'
                yield f'<text class="time" x="{x}" y="{self.bottom + 17}">{time / 1e9:.3f} s</text>'

    def _shape(self, mark: Mark) -> str:
        left, right, y = self.x(mark.start), self.x(mark.end), self._tracks[mark.lane]
        width, peer = round(max(right - left, 3), 1), self._tracks.get(mark.peer or "")
        if mark.kind is Kind.FAULT:
            top = self._tops[mark.lane]
            shape = f'<rect x="{left}" y="{top}" width="{width}" height="{y + TRACK / 2 - top}"/>'
        elif mark.kind in _BARS:
            shape = f'<rect x="{left}" y="{y - 8}" width="{width}" height="16" rx="3"/>{self._inside(mark)}'
        elif mark.kind is Kind.REQUEST:
            shape = f'<path class="link" d="M{left} {peer or y}L{right} {y}"/><circle cx="{right}" cy="{y}" r="3"/>'
        elif mark.kind is Kind.REPLY:
            shape = f'<path class="link" d="M{left} {y}L{right} {peer or y}"/>'
        else:
            x = self._anchor(mark)
            shape = f'<path class="link" d="M{x} {y}V{peer}"/><circle cx="{x}" cy="{peer}" r="2.5"/>' if peer else ""
            if not mark.text:  # an outage has thousands of calls, and equal elements are drawn once
                left, right, x = round(left), round(right), round(x)
            shape += f'<path d="M{left} {y}H{right}"/><circle cx="{x}" cy="{y}" r="{4.5 if mark.text else 2.5}"/>'
        title = f"<title>{_text(mark.text)}</title>" if mark.text else ""
        return f'<g class="{_classes(mark)}"{_period(mark) if mark.text else ""}>{title}{shape}</g>'

    def _inside(self, bar: Mark) -> str:
        """Return the text of a bar without a label, in its first gap between the marks on it that is wide enough."""
        on_it = (
            mark for mark in self._picture.marks if mark.lane == bar.lane and mark.kind not in (*_BARS, Kind.FAULT)
        )
        left, right = self.x(bar.start), self.x(bar.end)
        for start, end in (*sorted((self.x(mark.start), self.x(mark.end)) for mark in on_it), (right, right)):
            if not bar.step and min(start, right) - left >= _width(bar.text) + 8:
                return f'<text x="{left + 10}" y="{self._tracks[bar.lane] + 4}">{_text(bar.text)}</text>'
            left = max(left, end)
        return ""

    def _label(self, label: _Label) -> str:
        mark, x = label.mark, self._anchor(label.mark)
        track = self._tracks[mark.lane]
        y = track - 19 - label.row * ROW
        side = -1 if label.left < x - 9.5 else 1
        edge = label.left if side > 0 else label.right
        parts = f'<path class="stem" d="M{x} {y + 7}V{track - 4}"/>'
        if mark.step:
            parts += f'<circle cx="{edge + 9 * side:.1f}" cy="{y}" r="8.5"/>'
            parts += f'<text class="number" x="{edge + 9 * side:.1f}" y="{y + 4}">{mark.step}</text>'
            align, start = "start" if side > 0 else "end", edge + side * BADGE
        else:
            align, start = "middle", (label.left + label.right) / 2 + 8 * (mark.kind is Kind.FAULT)
        parts += f'<text class="words" x="{start:.1f}" y="{y + 4.5}" text-anchor="{align}">{_text(label.text)}</text>'
        return f'<g class="label {_classes(mark)}"{_period(mark)}><title>{_text(mark.text)}</title>{parts}</g>'

    def _legend(self) -> Iterator[str]:
        marks, x, y = self._picture.marks, float(self._left), self.bottom + 40
        bar, dot = '<rect x="0" y="-6" width="20" height="12" rx="3"/>', '<path d="M0 0H16"/><circle cx="16" r="4"/>'
        keys = [(str(kind), bar, text) for kind, text in _LEGEND.items() if any(mark.kind is kind for mark in marks)]
        keys.append(("call", dot, "call and its answer"))
        if any(mark.disturbed and not mark.proof for mark in marks):
            keys.append(("call disturbed", dot, "failed, delayed or lost"))
        if any(mark.wrong for mark in marks):
            keys.append(("call key-of-wrong", dot, "proof of the violation"))
        for classes, shape, text in keys:
            yield f'<g transform="translate({x} {y})"><g class="{classes}">{shape}</g>'
            yield f'<text class="key" x="27" y="4">{text}</text></g>'
            x += 40 + _width(text)
        yield f'<text class="key" x="{WIDTH - 4}" y="{y + 4}" text-anchor="end">time is not to scale</text>'


def _axis(picture: Picture, left: int) -> tuple[list[int], list[float]]:
    """Return the times (ns) of the events that get room, between two margins, and their positions."""
    first, last = picture.start, max(picture.end, picture.start + 2 * ROUNDING_NS)
    roomy = (mark for mark in picture.marks if mark.step or (mark.text and mark.kind not in (Kind.FAULT, Kind.LEADER)))
    times = [first]
    for time in sorted(time for mark in roomy for time in (mark.start, mark.end)):
        if times[-1] + ROUNDING_NS < time < last - ROUNDING_NS:
            times.append(time)
    times.append(last)
    answers = sorted(mark.end for mark in picture.marks if mark.kind is Kind.CALL and not mark.text)

    def distance(start: int, end: int) -> float:
        calls = bisect_left(answers, end) - bisect_right(answers, start)
        return 0.4 + math.log10(1 + (end - start) / 1e6) + min(calls, 60) / 6

    sums = [0.0, *accumulate(distance(*pair) for pair in pairwise(times))]
    room = WIDTH - left - MARGIN_LEFT - MARGIN_RIGHT
    xs = [round(left + MARGIN_LEFT + room * part / sums[-1], 1) for part in sums]
    margin_ns = max(1_000_000, (last - first) // 100)
    # A second holder may release at once, and its hold must still show.
    ends = [mark.end for mark in picture.marks if mark.kind is Kind.HOLD and last < mark.end < last + margin_ns]
    if ends:
        times.append(min(ends))
        xs.append(WIDTH - MARGIN_RIGHT / 2)
    return [first - margin_ns, *times, last + margin_ns], [left, *xs, WIDTH]


def _title(lane: Lane) -> str:
    half = TITLE_CHARACTERS_MAX // 2
    return lane.title if len(lane.title) <= 2 * half else f"{lane.title[:half]}…{lane.title[1 - half :]}"


def _width(text: str) -> float:
    """Return a generous width of a text. The reader's font is not known."""
    return sum(
        6.7 if letter.isascii() and not letter.isupper() else 9.2 * cell_len(letter) for letter in escape_controls(text)
    )


def _classes(mark: Mark) -> str:
    emphasis = " proof" if mark.proof else " disturbed" * mark.disturbed
    return mark.kind + " blamed" * mark.blamed + " wrong" * mark.wrong + emphasis


def _period(mark: Mark) -> str:
    return f' data-from="{mark.start / 1e6}" data-to="{mark.end / 1e6}"'


def _text(text: str) -> str:
    return re.sub("[\ufffe\uffff]", "\ufffd", escape(escape_controls(text)))  # XML forbids these two
