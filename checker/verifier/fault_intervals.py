"""Reads the active periods of faults from the nemesis events."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from checker.history import NEMESIS, OPEN, Event


class FaultInterval(NamedTuple):
    """A fault's period, in history positions; `ends` is OPEN if it was never healed.

    `breaks` names the assumptions that it violates. `slow`: it only slows clocks, which are corrected from `heals` on.
    """

    begins: int
    ends: int
    breaks: tuple[str, ...]
    slow: bool
    heals: int


def active(events: Sequence[Event], *, attempts: bool = False) -> Iterator[FaultInterval]:
    """Yield the faults that were injected; with `attempts`, also those that were started and then skipped."""
    faults: dict[str, dict[str, Event]] = {}
    for event in events:
        value = event.value or {}
        if event.process == NEMESIS and isinstance(value.get("fault"), str) and isinstance(value.get("action"), str):
            faults.setdefault(value["fault"], {}).setdefault(value["action"], event)
    for actions in faults.values():
        first = actions.get("inject") or actions.get("injected")
        if first is None or ("skipped" in actions and "injected" not in actions and not attempts):
            continue
        breaks = {**(first.value or {}), **(actions.get("injected", first).value or {})}.get("breaks")
        ends = actions["healed"].index if "healed" in actions else OPEN
        heals = actions["heal"].index if "heal" in actions else ends
        assumptions = tuple(breaks) if isinstance(breaks, list) else ()
        yield FaultInterval(first.index, ends, assumptions, _slow(first.value or {}), heals)


def _slow(value: dict[str, Any]) -> bool:
    """Return whether the fault only slows the lease clock. That clock is monotonic, so a step back pauses it."""
    match value.get("detail"):
        case {"strobe": _}:
            return False
        case {"clock": "lease", "rate": int() | float() as rate}:
            return rate < 1
        case {"clock": "lease", "jump": int() | float() as step}:
            return step < 0
    return False
