"""Computes the data for the report's plots. It is stored in columns, so 100,000 calls take only a few megabytes."""

from __future__ import annotations

import heapq
import math
from bisect import bisect_left
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from checker.operations import LOST, Operation
from checker.timeline import Timeline
from fencepost.results.diagnosis.clusters.incident import is_failure
from fencepost.results.diagnosis.facts import call_words
from fencepost.results.entries.history_view import HistoryView

US = 1_000

#: A page has this many calls. Its tables and rates always count every call.
POINTS_MAX = 120_000
#: The approximate number of bars in the rate plot.
BINS = 160
#: How a call can end. The embedded JSON has the places in this list.
ENDINGS = ("ok", "fail", "info", "open")


@dataclass(frozen=True, slots=True)
class Points:
    """`periods` are the times (ms) of which a sample has every call; None if it is no sample."""

    columns: dict[str, list[int]]
    names: dict[str, list[Any]]
    periods: list[tuple[float, float]] | None
    total: int
    drawn: int


def points(view: HistoryView, violations_ns: Sequence[int] = ()) -> Points:
    """Return a point per call: its delta-encoded invocation time and its latency, in µs, and its words."""
    kept, periods = _thinned(view.operations, violations_ns)
    # Each distinct word gets a number, so that the report's embedded JSON stores it only once.
    names: dict[str, dict[Hashable, int]] = {name: {} for name in ("f", "process", "key", "node", "asked", "answer")}
    columns: dict[str, list[int]] = {name: [] for name in ("time", "index", "latency", "ending", *names)}
    last_time = last_index = 0
    for call in kept:
        time, is_open = call.invoke.time // US, call.completion is None
        columns["time"].append(time - last_time)
        columns["index"].append(call.index - last_index)
        last_time, last_index = time, call.index
        columns["latency"].append(max(0, (view.end if is_open else call.last_time) - call.invoke.time) // US)
        columns["ending"].append(_ending(call))
        f = "check" if call.f == LOST else call.f
        token = call.value.get("token")
        asked = "" if token is None else f"token {token}"
        words = f, view.timeline.client(call.process), call.key, call.node, asked, _answer(call)
        for (name, numbers), word in zip(names.items(), words, strict=True):
            columns[name].append(numbers.setdefault(word, len(numbers)))
    tables = {name: list(table) for name, table in names.items()}
    return Points(columns, tables, periods, len(view.operations), len(kept))


def _ending(call: Operation) -> int:
    return ENDINGS.index("open" if call.completion is None else call.outcome)


def _answer(call: Operation) -> str:
    if call.completion is None:
        return "no answer"
    if is_failure(call) and call.error:  # uncut, so that a search finds any part of it
        return f"{'failed' if call.outcome == 'fail' else 'outcome unknown'}, {call.error}"
    return call_words.outcome(call)


def _thinned(
    calls: Sequence[Operation], violations_ns: Sequence[int]
) -> tuple[Sequence[Operation], list[tuple[float, float]] | None]:
    """Return the calls around the violations, those of unknown outcome, the slowest, and an even sample of the rest."""
    if len(calls) <= POINTS_MAX:
        return calls, None
    kept: dict[int, Operation] = {}
    periods = []
    for time_ns in violations_ns:
        middle = bisect_left(calls, time_ns, key=lambda call: call.invoke.time)
        radius = POINTS_MAX // (6 * len(violations_ns))
        near = calls[max(0, middle - radius) : middle + radius]
        start_ns, end_ns = near[0].invoke.time, near[-1].invoke.time
        kept |= {call.index: call for call in calls[: middle + radius] if start_ns <= call.last_time}
        periods.append((start_ns / 1e6, end_ns / 1e6))
    unknown = [call for call in calls if call.outcome == "info"][: POINTS_MAX // 3]
    slowest = heapq.nlargest(POINTS_MAX // 10, calls, key=lambda call: call.last_time - call.invoke.time)
    kept |= {call.index: call for call in (*unknown, *slowest)}
    rest, room = [call for call in calls if call.index not in kept], POINTS_MAX - len(kept)
    sample = (rest[number * len(rest) // room] for number in range(room))
    return sorted([*kept.values(), *sample], key=lambda call: call.index), periods


def rates(calls: Iterable[Operation], end: int) -> dict[str, Any]:
    """Count completions by outcome in bins of a round width, starting at time 0."""
    width_ms = _round_width(end / 1e6 / BINS)
    count = max(1, math.ceil(end / 1e6 / width_ms)) if end else 0
    bins = {ending: [0] * count for ending in ENDINGS[:-1]}
    for call in calls:
        if call.completion is not None and count:
            bins[call.outcome][min(count - 1, int(call.completion.time / 1e6 / width_ms))] += 1
    return {"width_ms": width_ms, **bins}


def _round_width(width_ms: float) -> float:
    for exponent in range(9):
        for step in (1, 2, 2.5, 5):
            if step * 10**exponent >= max(width_ms, 10):
                return float(step * 10**exponent)
    return width_ms


@dataclass(frozen=True, slots=True)
class Fault:
    """One fault as a report shows it. Times are in ns; `healed` is None if it lasted until the end."""

    id: str
    kind: str
    start: int
    healed: int | None
    targets: str
    shape: str
    detail: str
    evidence: str
    state: str


def faults(timeline: Timeline) -> list[Fault]:
    """Return the faults in order of their start."""
    found = []
    for one in timeline.logged:
        detail = dict(timeline.details.get(one.id, {}))
        shape = str(detail.pop("shape", None) or "")
        evidence = "; then: ".join(filter(None, (one.evidence, one.healing_evidence)))
        state = "took effect" if one.injected else "skipped" if one.skipped else "not confirmed"
        targets = ", ".join(one.targets)
        words = format_value(detail), evidence, state
        found.append(Fault(one.id, one.kind, one.start_ns, one.end_ns, targets, shape, *words))
    return found


def format_value(value: Any) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{name}: {format_value(item)}" for name, item in value.items())
    if isinstance(value, list):
        if value and all(isinstance(item, list) and len(item) == 2 for item in value):
            return " ".join(f"{source}→{target}" for source, target in value)
        return ", ".join(format_value(item) for item in value)
    return str(value)


def latencies(calls: Iterable[Operation]) -> list[dict[str, Any]]:
    """Return the count and the latency percentiles in ms for each operation and outcome."""
    groups: dict[tuple[str, int], list[float]] = {}
    for call in calls:
        groups.setdefault((call.f, _ending(call)), []).append((call.last_time - call.invoke.time) / 1e6)
    rows = []
    for (f, ending), values in sorted(groups.items()):
        values.sort()
        row: dict[str, Any] = {"f": f, "ending": ENDINGS[ending], "count": len(values), "p50": None}
        if ENDINGS[ending] != "open":
            row |= {name: _percentile(values, share) for name, share in _PERCENTILES}
        rows.append(row)
    return rows


_PERCENTILES = (("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0))


def _percentile(ordered: Sequence[float], share: float) -> float:
    """Return the nearest-rank percentile of sorted values."""
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]
