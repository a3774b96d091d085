"""Reads the active periods of faults from the nemesis events."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from checker.history import NEMESIS, OPEN, Event


class FaultInterval(NamedTuple):
    """The history positions between which a fault was active; `ends` is OPEN if it was never healed.

    `breaks` names the lock's assumptions that the fault violates. `slow` means that it only slows lease clocks. `heals`
    is the position at which healing began. `jump_ns` is the size of a single clock jump, and otherwise OPEN. `gain` is
    the share by which a lease clock runs fast, and otherwise 0.
    """

    begins: int
    ends: int
    breaks: tuple[str, ...]
    slow: bool
    heals: int
    jump_ns: int = OPEN
    gain: float = 0


def active(events: Sequence[Event], *, attempts: bool = False) -> Iterator[FaultInterval]:
    """Yield the faults that were injected; with `attempts`, also those that were started and then skipped."""
    faults: dict[str, dict[str, Event]] = {}
    for event in events:
        value = event.value or {}
        if event.process == NEMESIS and isinstance(value.get("fault"), str) and isinstance(value.get("action"), str):
            faults.setdefault(value["fault"], {}).setdefault(value["action"], event)
            if value.get("refuted") is True:
                faults[value["fault"]].pop("injected", None)
    for actions in faults.values():
        first = actions.get("inject") or actions.get("injected")
        if first is None or ("skipped" in actions and "injected" not in actions and not attempts):
            continue
        breaks = {**(first.value or {}), **(actions.get("injected", first).value or {})}.get("breaks")
        ends = actions["healed"].index if "healed" in actions else OPEN
        heals = actions["heal"].index if "heal" in actions else ends
        assumptions = tuple(breaks) if isinstance(breaks, list) else ()
        value = first.value or {}
        yield FaultInterval(first.index, ends, assumptions, _slow(value), heals, _jump_ns(value), _gain(value))


def _gain(value: dict[str, Any]) -> float:
    match value.get("detail"):
        case {"clock": "lease", "rate": int() | float() as rate}:
            return max(0, rate - 1)
    return 0


def _jump_ns(value: dict[str, Any]) -> int:
    match value.get("detail"):
        case {"jump": int(step)}:
            return abs(step)
    return OPEN


def _slow(value: dict[str, Any]) -> bool:
    """Return whether the fault only slows a node's lease clock.

    A backward jump counts too: the clock is monotonic, so the jump pauses it.
    """
    match value.get("detail"):
        case {"strobe": _}:
            return False
        case {"clock": "lease", "rate": int() | float() as rate}:
            return rate < 1
        case {"clock": "lease", "jump": int() | float() as step}:
            return step < 0
    return False
