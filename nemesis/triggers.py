"""Fault triggers: inject a fault when a node logs a matching line, or when one of its counters increases.

A trigger, such as "kill the leader after the next grant commits", hits a short window that a fixed time would hit once
in a thousand runs. Logs and counters are polled every few milliseconds. A fault takes effect tens of milliseconds after
its trigger, including the time to select its target.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from cluster.log_patterns import LogPattern, plain
from cluster.places.base import Place, ReadsLogs, SupportsLogWatch
from nemesis.injector import Skipped
from nemesis.spec import Trigger
from nemesis.targets import ask_all

POLL_S = 0.005
#: The fault is skipped if its trigger does not fire within this time.
TRIGGER_BUDGET_S = 10.0


async def await_trigger(place: Place, nodes: Sequence[str], wanted: Trigger) -> str:
    """Wait for the trigger and describe what fired it. Raises Skipped on timeout."""
    try:
        async with asyncio.timeout(TRIGGER_BUDGET_S):
            _, seen = await fired(place, nodes, wanted)
    except TimeoutError:
        raise Skipped(f"{absence(wanted)} within {TRIGGER_BUDGET_S:g} s") from None
    return seen


async def fired(place: Place, nodes: Sequence[str], wanted: Trigger) -> tuple[str, str]:
    """Wait for the trigger without a limit. Return the node that fired it, and a description. Raises Skipped."""
    if wanted.log is not None:
        return await _line(place, nodes, LogPattern(wanted.log))
    return await _growth(place, nodes, wanted.counter or "", wanted.grows)


def absence(wanted: Trigger) -> str:
    """Return what did not happen, for a trigger that has not fired."""
    whose = "" if wanted.node is None else f" of {wanted.node}"
    if wanted.log is None:
        return f"{wanted.counter}{whose} did not increase"
    return f"no log line{whose} matched {wanted.log!r}"


async def _line(place: Place, nodes: Sequence[str], pattern: LogPattern) -> tuple[str, str]:
    if not isinstance(place, ReadsLogs):
        raise Skipped("a log trigger needs the logs of running nodes, which this place cannot read")
    if isinstance(place, SupportsLogWatch):
        for node in nodes:
            place.watch_log(node, f"when: {pattern.text}", pattern.select)
    offsets = dict.fromkeys(nodes, -1)
    rests = dict.fromkeys(nodes, b"")
    while True:
        for node in nodes:
            data, offsets[node] = await place.read_log(node, offsets[node])
            *lines, rests[node] = (rests[node] + data).split(b"\n")
            for line in lines:
                if pattern.search(plain(line)):
                    return node, f"{node} logged {line.decode(errors='replace')}"
        if pattern.problem:
            raise Skipped(pattern.problem)
        await asyncio.sleep(POLL_S)


async def _growth(place: Place, nodes: Sequence[str], counter: str, grows: int) -> tuple[str, str]:
    first: dict[tuple[str, int], int] = {}
    while True:
        for status in await ask_all(place, nodes):
            if counter not in status.counters:
                known = ", ".join(status.counters) or "none"
                raise Skipped(f"{status.id} has no counter {counter}; its counters are: {known}")
            count = status.counters[counter]
            if count - first.setdefault((status.id, status.incarnation), count) >= grows:
                return status.id, f"{counter} of {status.id} grew to {count}"
        await asyncio.sleep(POLL_S)
