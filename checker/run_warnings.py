"""Summaries of what went wrong in a run without violating a claim: skipped faults and steps, exceptions, hangs."""

from __future__ import annotations

import re
import textwrap
from collections import Counter
from collections.abc import Iterable, Sequence

from checker import story
from checker.bounds import HUNG_NS
from checker.error_reasons import Reason
from checker.events import NEMESIS, Event
from checker.operations import LOST, OPEN, Operation, wait_end
from checker.timeline import NANOSECONDS, Timeline

#: End of the reason for skipping a transfer whose goal is met. Scripts use such transfers to choose the leader.
ALREADY_LEADS = "is already the leader"

#: How many kinds of exception a summary names, and how many characters of each.
EXCEPTIONS_MAX = 5
ERROR_LENGTH_MAX = 200

_NOT_WAITED_FOR = (Reason.NO_ANSWER, Reason.ABANDONED)
_ABOUT_EXCEPTIONS = re.compile(r"\w+ raised .* \([\d,]+ times?\)|the library raised .* of other kinds")


def of_run(events: Iterable[Event], operations: Sequence[Operation], timeline: Timeline) -> tuple[str, ...]:
    """Return all warnings about a run. `operations` may lack those that succeeded or were refused."""
    return *skipped(events), *exceptions(operations), *hangs(operations), *overload(timeline)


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
    names = {id: name for round in story.rounds(recorded) for id, name in round.names.items() if " " not in name}
    faults = (
        f"the fault {names.get(id, id)} ({kind}) did not take place: {reason}"
        for id, kind, reason in skipped_faults(recorded)
    )
    steps = (
        f"step {event.value['step'] + 1} was left out: {event.value['missed']}"
        for event in recorded
        if event.value is not None and "missed" in event.value and isinstance(event.value.get("step"), int)
    )
    return (*faults, *steps, *story.caveats(recorded))


def exceptions(operations: Iterable[Operation]) -> tuple[str, ...]:
    """Return a warning for each kind of exception that the library raised, the most frequent first."""
    kinds = frequent_errors(one for one in operations if one.reason is Reason.RAISED)
    warnings = [text for text, _ in kinds[:EXCEPTIONS_MAX]]
    if others := sum(count for _, count in kinds[EXCEPTIONS_MAX:]):
        warnings.append(f"the library raised {others:,} more exception{'s' * (others > 1)} of other kinds")
    return tuple(warnings)


def is_about_exceptions(warning: str) -> bool:
    """Return whether a warning, perhaps a stored one, comes from `exceptions`."""
    return _ABOUT_EXCEPTIONS.fullmatch(warning) is not None


def hangs(operations: Iterable[Operation]) -> tuple[str, ...]:
    """Return a warning if calls never returned. The final phase cannot test their clients, which were replaced."""
    count = sum(map(is_hung, operations))
    calls = f"{count:,} call{'s' * (count > 1)}"
    return (f"{calls} never returned: whether a hung client recovers was not tested",) if count else ()


def is_hung(one: Operation) -> bool:
    """Return whether the call outlasted its limit and the testbed stopped waiting for it."""
    if (reason := one.reason) not in _NOT_WAITED_FOR:
        return False
    if wait_end(one) == OPEN:
        return False  # it had no limit; `available` judges whether it waited for a free lock
    return reason is Reason.NO_ANSWER or one.last_time > wait_end(one) + HUNG_NS


def overload(timeline: Timeline) -> tuple[str, ...]:
    """Return a warning if the machine was overloaded, because failures during that time are not judged."""
    clients_s, servers_s = (
        sum(end - start for start, end in stalls) / NANOSECONDS for stalls in (timeline.busy, timeline.starved)
    )
    clients = f"the machine was too busy for {clients_s:.1f} s: failures that this could have caused are exempted"
    servers = f"servers were starved of CPU for {servers_s:.1f} s: failures that this could have caused have no verdict"
    return (*([clients] if clients_s else []), *([servers] if servers_s else []))


def frequent_errors(unsuccessful: Iterable[Operation]) -> list[tuple[str, int]]:
    """Return a description and a count for each kind of error, the most frequent first."""
    examples: dict[str, str] = {}
    counts: Counter[str] = Counter()
    alike = Counter((one.f, one.error or "no answer", one.reason) for one in unsuccessful)
    for (f, error, reason), count in alike.items():
        call = "held" if f == LOST else f  # the name of the adapter's method
        text = f"{call} {error}" if reason is Reason.RAISED else f"{call} ended with {error!r}"
        kind = message_kind(text)
        if kind not in examples:
            examples[kind] = textwrap.shorten(text, ERROR_LENGTH_MAX, placeholder=" ...")
        counts[kind] += count
    return [(f"{examples[kind]} ({count:,} time{'s' * (count > 1)})", count) for kind, count in counts.most_common()]


def message_kind(message: str) -> str:
    """Return a key shared by messages that differ only in counts, ports, identifiers and other words with digits."""
    return re.sub(r"\w*\d[\w,.]*( (time|case)s?\b)?", "0", message)
