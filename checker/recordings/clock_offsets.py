"""Finds the smallest offset between two hosts' clocks that would explain why their lock holds seem to overlap.

Each pair of overlapping holds rules out a range of offsets. The search jumps to the end of that range and looks for
another overlap. It runs twice: towards positive offsets and towards negative ones.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from checker.recordings.calls import Recording
from checker.recordings.merge import WorkInterval
from checker.recordings.overlapping_work import CLAIM, Pair, pairs
from checker.timeline import NANOSECONDS
from checker.verdict import Finding, Verdict

#: The number of holds to compare before giving up.
STEPS_MAX = 3_000_000
#: Larger offsets are not plausible.
SHIFT_NS_MAX = 86_400 * NANOSECONDS


def offset_finding(done: Mapping[str, Sequence[WorkInterval]], recording: Recording) -> Finding | None:
    """Return an `unknown` finding if lock holds on different hosts overlap and no `--clock-error` was given.

    Such overlaps may be due to clock offsets alone. Return None if there are none.
    """
    met = [pair for of_key in done.values() for pair in pairs(of_key, recording, None) if pair.apart_ns is None]
    if not met:
        return None
    by_hosts: dict[tuple[str, str], list[Pair]] = {}
    for pair in met:
        first, second = sorted((pair.first.clock, pair.second.clock))
        by_hosts.setdefault((first, second), []).append(pair)
    lines = [
        f"overlaps between hosts, if their clocks agree: {len(met):,}. State how far the clocks may differ, such as"
        " --clock-error 100ms"
    ]
    shifts = {}
    for (one, other), of_hosts in by_hosts.items():
        names = _names(recording, one, other)
        shift = _smallest(done, one, other)
        if shift is None:
            lines.append(
                f"- {names[0]} and {names[1]}: {len(of_hosts):,}; no clock offset was found that explains them"
            )
            continue
        shifts[f"{names[0]}, {names[1]}"] = shift / NANOSECONDS
        ahead, behind = names if shift > 0 else names[::-1]
        lines.append(
            f"- {ahead} and {behind}: {len(of_hosts):,}; none remains if the clock of {ahead} is"
            f" {abs(shift) / NANOSECONDS:.3f} s ahead"
        )
    data = {"kind": "clocks", "ahead_s": shifts}
    return Finding(CLAIM, Verdict.UNKNOWN, "\n".join(lines), data=data)


def _names(recording: Recording, one: str, other: str) -> tuple[str, str]:
    names = recording.clocks[one].host, recording.clocks[other].host
    return names if names[0] != names[1] else (f"{names[0]} ({one[:8]})", f"{names[1]} ({other[:8]})")


def _smallest(done: Mapping[str, Sequence[WorkInterval]], one: str, other: str) -> int | None:
    """Return the smallest offset (ns) of the clock `one` from `other` at which no lock holds overlap, or None."""
    keys = [
        ([work for work in of_key if work.clock == one], [work for work in of_key if work.clock == other])
        for of_key in done.values()
    ]
    keys = [pair for pair in keys if pair[0] and pair[1]]
    found = [shift for direction in (1, -1) if (shift := _first_free(keys, direction)) is not None]
    return min(found, key=abs, default=None)


def _first_free(keys: Sequence[tuple[Sequence[WorkInterval], Sequence[WorkInterval]]], direction: int) -> int | None:
    shift = steps = 0
    while abs(shift) <= SHIFT_NS_MAX:
        beyond = None
        for own, others in keys:
            beyond, looked = _meeting(own, others, shift, direction)
            steps += looked
            if beyond is not None:
                break
        if beyond is None:
            return shift
        if steps > STEPS_MAX:
            return None
        shift = beyond
    return None


def _meeting(
    own: Sequence[WorkInterval], others: Sequence[WorkInterval], shift: int, direction: int
) -> tuple[int | None, int]:
    """Shift the lock holds `own` earlier by `shift` ns, and find the first one that overlaps a hold in `others`.

    Return the nearest shift that separates those two holds, and the number of holds compared. That shift is larger than
    `shift` if `direction` is positive, and smaller otherwise. It is None if nothing overlaps.
    """
    at = other_at = 0
    while at < len(own) and other_at < len(others):
        one, other = own[at], others[other_at]
        if one.end - shift <= other.start:
            at += 1
        elif other.end <= one.start - shift:
            other_at += 1
        else:
            return (one.end - other.start if direction > 0 else one.start - other.end), at + other_at
    return None, at + other_at
