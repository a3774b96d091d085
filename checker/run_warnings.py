"""Summaries of what went wrong in a run without violating a claim: skipped faults and steps, exceptions, hangs."""

from __future__ import annotations

import re
import textwrap
from collections import Counter
from collections.abc import Iterable

from checker.events import NEMESIS, Event
from checker.operations import Operation

#: Prefix of the error that a history records for an exception of the library under test.
RAISED = "raised "

#: End of the reason for skipping a transfer whose goal is met. Scripts use such transfers to choose the leader.
ALREADY_LEADS = "is already the leader"

#: A call that is abandoned at the end of the workload was hanging if it had overrun its wait by this much.
HUNG_MS = 4000

#: How many kinds of exception a summary names, and how many characters of each.
EXCEPTIONS_MAX = 5
ERROR_LENGTH_MAX = 200


def skipped_faults(events: Iterable[Event]) -> list[tuple[str, str, str]]:
    """Return the id, the kind and the reason of each fault that was skipped."""
    return [
        (str(event.value.get("fault")), event.f, str(event.value.get("reason")))
        for event in events
        if event.process == NEMESIS and event.value is not None and event.value.get("action") == "skipped"
    ]


def skipped(events: Iterable[Event]) -> tuple[str, ...]:
    """Return a warning for each fault and scripted step that did not take place."""
    recorded = [event for event in events if event.process == NEMESIS]
    faults = (f"the fault {id} ({kind}) did not take place: {reason}" for id, kind, reason in skipped_faults(recorded))
    steps = (
        f"step {event.value['step'] + 1} was left out: {event.value['missed']}"
        for event in recorded
        if event.value is not None and "missed" in event.value and isinstance(event.value.get("step"), int)
    )
    return (*faults, *steps)


def exceptions(operations: Iterable[Operation]) -> tuple[str, ...]:
    """Return a warning for each kind of exception that the library raised, the most frequent first."""
    kinds = frequent_errors(one for one in operations if one.error is not None and one.error.startswith(RAISED))
    warnings = [text for text, _ in kinds[:EXCEPTIONS_MAX]]
    if others := sum(count for _, count in kinds[EXCEPTIONS_MAX:]):
        warnings.append(f"the library raised {others:,} more exception{'s' * (others > 1)} of other kinds")
    return tuple(warnings)


def hangs(operations: Iterable[Operation]) -> tuple[str, ...]:
    """Return a warning if calls never returned. The final phase cannot test their clients, which were replaced."""
    count = sum(map(is_hung, operations))
    calls = f"{count:,} call{'s' * (count > 1)}"
    return (f"{calls} never returned: recovery was tested only with a replacement client",) if count else ()


def is_hung(one: Operation) -> bool:
    """Return whether the call outlasted its limit and the testbed stopped waiting for it."""
    if one.completion is None or one.error is None:
        return False
    wait_ms = one.value.get("wait_ms", 0)
    late = isinstance(wait_ms, int | float) and (one.completion.time - one.invoke.time) / 1e6 > wait_ms + HUNG_MS
    return one.error.startswith("no answer within ") or (one.error == "abandoned" and late)


def frequent_errors(unsuccessful: Iterable[Operation]) -> list[tuple[str, int]]:
    """Return a description and a count for each kind of error, the most frequent first."""
    examples: dict[str, str] = {}
    counts: Counter[str] = Counter()
    for one in unsuccessful:
        error = one.error or "no answer"
        text = f"{one.f} {error}" if error.startswith(RAISED) else f"{one.f} ended with {error!r}"
        kind = message_kind(text)
        if kind not in examples:
            examples[kind] = textwrap.shorten(text, ERROR_LENGTH_MAX, placeholder=" ...")
        counts[kind] += 1
    return [(f"{examples[kind]} ({count:,} time{'s' * (count > 1)})", count) for kind, count in counts.most_common()]


def message_kind(message: str) -> str:
    """Return a key shared by messages that differ only in counts, ports, identifiers and other words with digits."""
    return re.sub(r"\w*\d[\w,.]*( (time|case)s?\b)?", "0", message)
