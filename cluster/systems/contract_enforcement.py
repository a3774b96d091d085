"""Enforces the contract of `cluster.systems.base` on a system module, so that a faulty module cannot spoil a run.

A module may hang, turn a cancellation into its own error, raise where it must return, or block the event loop. None of
these may stall a run or be attributed to the service. After `Contract.enforce`, every call is wrapped:

- A call that overruns its timeout by `SLACK_S` is abandoned and counts as unanswered.
- An exception that the contract forbids becomes a `ContractError` that names the call. A failed status only counts as
  missing, because a run can continue without it.
- A call that blocks the event loop is interrupted by `fencepost.runs.event_loop_stalls`, which identifies it with
  `calling`.

`breaches` reports all of them. A leader whose status has no term gets a counted one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from types import FrameType
from typing import Any, TypeVar

import msgspec

from cluster.concurrency import DeadlineError, within
from cluster.errors import PlaceError
from cluster.systems.base import Address, NodeStatus, NodeUnreachable, Outcome, System
from cluster.systems.counted_terms import TermCounter

T = TypeVar("T")

#: How long a call may overrun its timeout.
SLACK_S = 2.0


class ContractError(PlaceError):
    """The system module broke its contract; the message names the call."""


class Stalled(BaseException):
    """Raised in the middle of a call that blocks the event loop."""


def _unreachable(words: str) -> Any:
    raise NodeUnreachable(words)


#: The calls that a run can continue without.
_READINGS = ("status", "replica_state", "replica_state_at")
#: The asynchronous calls, and the result of each when it is unanswered.
_UNANSWERED: Mapping[str, Callable[[str], Any]] = {
    **dict.fromkeys(_READINGS, _unreachable),
    "connect": _unreachable,
    **dict.fromkeys(("ready", "probe", "probe_port"), lambda _: False),
    **dict.fromkeys(("move_leadership", "add_member", "remove_member"), lambda words: Outcome("info", error=words)),
}
_SYNCHRONOUS = ("launch", "version")


class Contract:
    def __init__(self) -> None:
        self._breaches: Counter[str] = Counter()

    def enforce(self, system: System) -> None:
        """Wrap the system's methods in place with timeouts and exception checks."""
        calls = {name: self._limited(name, getattr(system, name)) for name in _UNANSWERED if hasattr(system, name)}
        calls |= {name: self._named(name, getattr(system, name)) for name in _SYNCHRONOUS}
        if "status" in calls:
            calls["status"] = _with_terms(calls["status"])
        theirs = type(system)
        members = {"__slots__": (), "__module__": theirs.__module__, "__qualname__": theirs.__qualname__}
        # Swapping in a subclass keeps the object's identity and isinstance checks, and no caller can bypass the limits.
        ours = type(theirs.__name__, (theirs,), members | {name: staticmethod(call) for name, call in calls.items()})
        object.__setattr__(system, "__class__", ours)

    def breaches(self) -> tuple[str, ...]:
        """Return a description of each distinct way in which the system module violated its contract."""
        return tuple(
            f"the system's module: {words}" + (f" ({count:,} times)" if count > 1 else "")
            for words, count in self._breaches.items()
        )

    def note(self, words: str) -> None:
        self._breaches[words] += 1

    def _limited(self, name: str, theirs: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
        async def call(*args: Any, **named: Any) -> Any:
            limit_s = named.get("timeout", args[-1] if args else 0.0) + SLACK_S
            try:
                return await within(call_third_party(name, theirs, *args, **named), limit_s)
            except (NodeUnreachable, PlaceError):
                raise
            except DeadlineError:
                words = f"{name} did not return within {limit_s:g} s"
                self.note(words)
                return _UNANSWERED[name](words)
            except Exception as problem:
                words = f"{name} raised {problem!r}"
                self.note(words)
                if name in _READINGS:
                    raise NodeUnreachable(words) from problem
                raise ContractError(words) from problem

        return call

    def _named(self, name: str, theirs: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any, **named: Any) -> Any:
            try:
                return _call_synchronously(name, theirs, *args, **named)
            except PlaceError:
                raise
            except Exception as problem:
                words = f"{name} raised {problem!r}"
                self.note(words)
                raise ContractError(words) from problem

        return call


def _with_terms(status: Callable[..., Awaitable[NodeStatus]]) -> Callable[..., Awaitable[NodeStatus]]:
    terms = TermCounter(first=0)  # a service that does report terms may begin with 0, and must keep that

    async def call(address: Address, timeout: float) -> NodeStatus:
        try:
            found = await status(address, timeout)
        except NodeUnreachable:
            terms.silent(str(address))
            raise
        if found.term:
            return found
        term = terms.answered(str(address), leads=found.leads)
        return msgspec.structs.replace(found, term=term, term_is_counted=True)

    return call


async def call_third_party(call: str, theirs: Callable[..., Awaitable[T]], *args: Any, **named: Any) -> T:  # noqa: ARG001
    """Await `theirs`, a function of the system module.

    Its name, `call`, stays in this stack frame so that `calling` can report which call is blocking the event loop.
    """
    try:
        return await theirs(*args, **named)
    except (Stalled, SystemExit) as end:  # neither of which may end the event loop
        raise RuntimeError(repr(end) if isinstance(end, SystemExit) else str(end)) from end


def _call_synchronously(call: str, theirs: Callable[..., T], *args: Any, **named: Any) -> T:  # noqa: ARG001
    try:
        return theirs(*args, **named)
    except (Stalled, SystemExit) as end:
        raise RuntimeError(repr(end) if isinstance(end, SystemExit) else str(end)) from end


def calling(frame: FrameType | None) -> str | None:
    """Return the name of the third-party call on this stack, or None."""
    while frame is not None:
        if frame.f_code in (call_third_party.__code__, _call_synchronously.__code__):
            return str(frame.f_locals["call"])
        frame = frame.f_back
    return None
