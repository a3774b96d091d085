"""Pairs each invocation with its completion to form operations, and validates both.

A malformed history is rejected here, once, so that no claim has to interpret a missing token.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any, NoReturn

import msgspec

from checker import error_reasons
from checker.error_reasons import Reason
from checker.events import NEMESIS, Event, HistoryError

#: The end of an operation of unknown outcome, which may take effect at any later time. Larger than any position.
OPEN = 1 << 62


class Operation(msgspec.Struct, frozen=True, gc=False):
    """One call of a client.

    `index` is the position of its invoke. `end` is the position of its completion, or OPEN if it completed as `info` or
    never. `outcome` is "ok", "fail" or "info". `token` is the token that an acquire was granted, that a release, renew
    or write named, or that an inspect or read saw. `lease_ns` is the requested lease; None if it is not recorded.
    `settled` is the index of the log entry that resolved an unknown outcome; see `checker.unknown_outcomes`.
    """

    invoke: Event
    completion: Event | None
    index: int
    end: int
    process: int
    f: str
    key: str
    outcome: str
    token: int | None
    error: str | None
    lease_ns: int | None
    settled: int | None = None

    @property
    def node(self) -> str | None:
        if self.invoke.node is not None or self.completion is None:
            return self.invoke.node
        return self.completion.node

    @property
    def value(self) -> dict[str, Any]:
        return self.invoke.value or {}

    @property
    def reason(self) -> Reason | None:
        """Why the call did not succeed; None if it did, is still open, or gives no reason."""
        if self.outcome == "ok" or self.completion is None:
            return None
        return error_reasons.reason_of(self.error, self.completion.value)

    @property
    def last_time(self) -> int:
        """The time (ns) of the completion, or of the invoke if there is none."""
        return (self.completion or self.invoke).time


def setup_ns(call: Operation) -> int:
    """Return how long after its start the call reached the lock."""
    ms = None if call.completion is None else (call.completion.value or {}).get(SETUP_MS)
    return ms * 1_000_000 if isinstance(ms, int) else 0


def wait_end(acquire: Operation) -> int:
    """Return the time (ns) until which the caller was willing to wait; OPEN if it waited without a limit."""
    wait_ms = acquire.value.get("wait_ms")
    if not isinstance(wait_ms, int | float):
        return acquire.invoke.time
    return OPEN if wait_ms == UNLIMITED else acquire.invoke.time + round(wait_ms * NANOSECONDS_PER_MS)


_REFUSALS = {"ok": (), "fail": (Reason.HELD, Reason.TIMEOUT), "info": (Reason.GAVE_UP,)}


def refused(acquire: Operation) -> bool:
    """Return whether the answer says that another client held the lock."""
    return acquire.reason in _REFUSALS[acquire.outcome]


def is_answered(call: Operation) -> bool:
    """Return whether a call succeeded or was refused, rather than ended by an exception or a timeout."""
    return call.outcome == "ok" or refused(call)


def is_shared(acquire: Operation) -> bool:
    """Return whether the acquire asks for a shared (read) lock."""
    return acquire.value.get(SHARED) is True


def thread_of(call: Operation) -> tuple[str, str]:
    """Return which forked child, and which thread, of its client made the call."""
    value = call.value
    return str(value.get("child") or ""), str(value.get("thread") or "")


NANOSECONDS_PER_MS = 1_000_000

#: A time plus a lease must stay below OPEN. Nanoseconds since 1970 fit until 2043.
TIME_NS_MAX = 1 << 61
LEASE_MS_MAX = (1 << 60) / NANOSECONDS_PER_MS

#: The operation by which a holder learns that its lock is lost. As a query, `ok` means lost and `fail` with "held"
#: means still held. As a notice from the library, it is a single `info` at any time, without an invoke.
LOST = "lost"

#: Set in the value of a successful release by an elected leader that can resign.
RESIGNED = "resigned"

#: In the value of a leader's `lost` or release: the exception that ended its campaign without the stop callback.
CAMPAIGN_RAISED = "campaign_raised"

#: In the value of an acquire's outcome: for how long the call first created a further instance of the adapter.
SETUP_MS = "setup_ms"
#: In the completion of a call that hung: the file, line and function of each of its frames, innermost first.
STACK = "stack"

#: Set in the value of a client's first grant if its adapter builds a lock object that no later acquire can use.
SINGLE_USE = "single_use"

#: Set in the value of a successful release if the library does not say whether the lock was still held.
UNCONFIRMED = "unconfirmed"

#: The `wait_ms` of an acquire that waits without a limit.
UNLIMITED = -1

# Released names; claims use `Operation.reason`.
ENDED, STEPPED_DOWN, CANCELLED = error_reasons.ENDED, error_reasons.STEPPED_DOWN, error_reasons.CANCELLED
GAVE_UP = tuple(error for error, reason in error_reasons.SPELLINGS.items() if reason is Reason.GAVE_UP)

#: The field of an acquire's value that asks for a shared (read) lock.
SHARED = "shared"

#: For each operation: whether its invoke names the grant's token, if the grant had one.
_NAMES_TOKEN = {
    "acquire": False,
    "release": True,
    "renew": True,
    "inspect": False,
    "write": True,
    "read": False,
    LOST: True,
}

OPERATIONS = tuple(_NAMES_TOKEN)


def pair(events: Iterable[Event]) -> tuple[list[Operation], list[str]]:
    """Return the clients' operations in invocation order, and warnings about harmless irregularities.

    Raises HistoryError for a malformed history, with the offending line (index + 1).
    """
    operations: list[Operation | None] = []
    open_invokes: dict[int, tuple[int, Event]] = {}
    nameless: list[Event] = []
    retired: set[int] = set()
    reused: set[int] = set()
    time = 0
    for due, event in enumerate(events):
        if event.index != due:
            raise HistoryError(
                f"index is {event.index}, expected {due}: indexes must be consecutive from 0", line=due + 1
            )
        if event.time < time:
            _refuse(event, f"time goes back from {time} to {event.time} ns")
        time = event.time
        if time > TIME_NS_MAX:
            _refuse(event, f"time is {time} ns; the largest supported time is {TIME_NS_MAX}")
        process = event.process
        if isinstance(process, str):
            check_named(event)
            continue
        if event.type == "invoke":
            if not _check_invoke(event):
                nameless.append(event)
            if process in open_invokes:
                open_one = _words(open_invokes[process][1])
                _refuse(event, f"process {process} invokes {event.f!r} while its {open_one} is open")
            if process in retired:
                reused.add(process)
            open_invokes[process] = (len(operations), event)
            operations.append(None)
            continue
        if process not in open_invokes:
            if _is_notice(event):
                operations.append(_notice(process, event))
                continue
            _refuse(event, f"process {process} completes {event.f!r} ({event.type}) without having invoked it")
        number, invoke = open_invokes.pop(process)
        if invoke.f != event.f or invoke.key != event.key:
            if _is_notice(event):
                open_invokes[process] = number, invoke
                operations.append(_notice(process, event))
                continue
            _refuse(event, f"{event.f!r} of key {event.key!r} completes process {process}'s {_words(invoke)}")
        if event.type == "info":
            retired.add(process)
        elif event.type == "ok":
            _check_ok(event)
        operations[number] = operation_of(process, invoke, event)
    for process, (number, invoke) in open_invokes.items():
        operations[number] = operation_of(process, invoke, None)
    warnings = [reuse_warning(sorted(reused))] if reused else []
    paired = [operation for operation in operations if operation is not None]
    if nameless:
        _check_nameless(nameless, paired)
    return paired, warnings


def readable_operations(events: Iterable[Event]) -> list[Operation]:
    """Return the operations of a history that may be damaged, skipping what `pair` would reject. Not for verdicts."""
    operations: dict[int, Operation] = {}
    running: dict[int, Event] = {}
    for event in events:
        process = event.process
        if isinstance(process, str):
            continue
        with suppress(HistoryError):
            invoke = running.get(process)
            if event.type == "invoke":
                _check_invoke(event)
                running[process] = event
                operations[event.index] = operation_of(process, event, None)
            elif invoke is not None and (invoke.f, invoke.key) == (event.f, event.key):
                if event.type == "ok":
                    _check_ok(event)
                if event.time >= invoke.time and event.index > invoke.index:
                    operations[invoke.index] = operation_of(process, running.pop(process), event)
            elif _is_notice(event):
                operations[event.index] = _notice(process, event)
    return list(operations.values())


def _is_notice(event: Event) -> bool:
    """Return whether the event is a library's unsolicited loss notice. It may arrive during another call."""
    return event.f == LOST and event.type == "info" and event.key is not None


def _notice(process: int, event: Event) -> Operation:
    operation = operation_of(process, event, event)
    return msgspec.structs.replace(operation, outcome="ok", end=event.index, error=None)


def _check_nameless(invokes: Sequence[Event], operations: Sequence[Operation]) -> None:
    """Raise HistoryError if one of these `invokes`, none of which has a token, needs one.

    No token is needed on a key that was granted without a token at least once. On a key that was never granted, none is
    needed if any other key was granted without one.
    """
    granted = {True: set[str](), False: set[str]()}
    for operation in operations:
        if operation.f == "acquire" and operation.outcome == "ok":
            granted[operation.token is None].add(operation.key)
    for event in invokes:
        if event.key not in granted[True] and (event.key in granted[False] or not granted[True]):
            _refuse(event, f"{event.f!r} must name a whole number as its token, found {_found(event.value, 'token')}")


def is_unnumbered(event: Event) -> bool:
    """Return whether a client operation's process is a string, which would make it look like a non-client event."""
    return isinstance(event.process, str) and event.process != NEMESIS and event.f in _NAMES_TOKEN


def check_named(event: Event) -> None:
    """Raise HistoryError if a client operation's process is a string; it would otherwise be silently ignored."""
    if is_unnumbered(event):
        _refuse(
            event,
            f"{event.f!r} has the process {event.process!r}, but a client's process must be a whole number;"
            " number the clients",
        )


def reuse_warning(processes: Sequence[int]) -> str:
    """Return a warning that these `processes`, given in ascending order, made further calls after an `info`."""
    some = ", ".join(map(str, processes[:5]))
    who = "1 process" if len(processes) == 1 else f"{len(processes)} processes"
    return (
        f"{who} continued after an operation of unknown outcome ({some}); that operation may still take effect after "
        "the later ones"
    )


def operation_of(process: int, invoke: Event, completion: Event | None) -> Operation:
    f, key, value = invoke.f, invoke.key, invoke.value
    assert key is not None
    token = lease_ns = error = None
    if value is not None:
        if _NAMES_TOKEN[f]:
            token = value.get("token")
        if (lease_ms := value.get("lease_ms")) is not None:
            lease_ns = round(lease_ms * NANOSECONDS_PER_MS)
    outcome: str = "info"
    end = OPEN
    if completion is not None:
        error = completion.error
        if completion.type != "info":
            outcome, end = completion.type, completion.index
            if outcome == "ok" and token is None and completion.value is not None:
                token = completion.value.get("token")
    return Operation(invoke, completion, invoke.index, end, process, f, key, outcome, token, error, lease_ns)


def _check_invoke(event: Event) -> bool:
    """Validate an invoke. Return False if it should identify its grant but does not. Raises HistoryError."""
    names_token = _NAMES_TOKEN.get(event.f)
    if names_token is None:
        _refuse(event, f"unknown operation {event.f!r}; expected one of {', '.join(OPERATIONS)}")
    if event.key is None:
        _refuse(event, f"{event.f!r} without a key")
    value = event.value
    token = None if value is None else value.get("token")
    if names_token and type(token) is not int and (token is not None or (event.f == "write" and not _unguarded(value))):
        # A guarded resource cannot check a write without a token.
        _refuse(event, f"{event.f!r} must name a whole number as its token, found {_found(value, 'token')}")
    if (
        value is not None
        and (lease := value.get("lease_ms")) is not None
        and (type(lease) not in (int, float) or not 0 <= lease <= LEASE_MS_MAX)
    ):
        found = repr(lease)[:40]
        _refuse(
            event, f"lease_ms of {event.f!r} must be a number of milliseconds, 0 to {LEASE_MS_MAX:.0f}; found {found}"
        )
    return not names_token or token is not None or event.f == "write" or (value is not None and "grant" in value)


def _unguarded(value: dict[str, Any] | None) -> bool:
    return value is not None and value.get("guarded") is False


def _check_ok(event: Event) -> None:
    value = event.value
    if event.f not in ("acquire", "inspect", "read"):
        return
    if event.f == "inspect" and (value is None or "token" not in value):
        _refuse(event, f"'inspect' ok must carry a token or null, found {_found(value, 'token')}")
    token = None if value is None else value.get("token")
    if type(token) is not int and token is not None:
        what = "the token that a read saw" if event.f == "read" else f"the token of {event.f!r} ok"
        _refuse(event, f"{what} must be a whole number or null, found {token!r}")


def _found(value: dict[str, Any] | None, field: str) -> str:
    if value is None:
        return "no value"
    return repr(value[field]) if field in value else f"a value without {field!r}"


def _words(invoke: Event) -> str:
    return f"{invoke.f!r} of key {invoke.key!r} (line {invoke.index + 1})"


def _refuse(event: Event, problem: str) -> NoReturn:
    raise HistoryError(problem, line=event.index + 1)


def confirms_hold(call: Operation) -> bool:
    """Return whether the call asked about a grant, and was told that it is still held."""
    return call.f == LOST and call.error == "held"


def was_leading(call: Operation) -> bool:
    """Return whether the call is a release by an elected leader that had not been told to stop."""
    if call.f != "release" or call.completion is None:
        return False
    return call.reason is Reason.STEPPED_DOWN or RESIGNED in (call.completion.value or {})
