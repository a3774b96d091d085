"""Holds the module of a system to its contract (`cluster.systems.base`), so that no run depends on its manners.

A module may hang, turn a cancellation into an error of its own, raise where it promises an answer, or block the event
loop. None of that may hold a run up, and none may pass for something that the service did. So from `Contract.enforce`
on, every call of the system goes through here, and its callers need not know:

- a call that is not over a while after its time-out is given up, and counts as one that nobody answered;
- an exception that the contract doesn't allow becomes a `ContractError` that names the call. A status that fails is
  only one that is missing: a run can do without;
- a call that blocks the event loop is interrupted by `fencepost.runs.stalls`, which finds it by `calling`.

`breaches` tells of all of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from types import FrameType
from typing import Any, TypeVar

from cluster.concurrency import DeadlineError, within
from cluster.errors import PlaceError
from cluster.systems.base import NodeUnreachable, Outcome, System

T = TypeVar("T")

#: What a call may take beyond the time-out that it was given.
SLACK_S = 2.0


class ContractError(PlaceError):
    """The system's module did what it must not do; the message names the call."""


class Stalled(BaseException):
    """Raised in the middle of a call that blocks the event loop."""


def _unreachable(words: str) -> Any:
    raise NodeUnreachable(words)


#: The asynchronous calls, and what one amounts to that nobody answered.
_UNANSWERED: Mapping[str, Callable[[str], Any]] = {
    "status": _unreachable,
    "connect": _unreachable,
    **dict.fromkeys(("ready", "probe", "probe_port"), lambda _: False),
    **dict.fromkeys(("move_leadership", "add_member", "remove_member"), lambda words: Outcome("info", error=words)),
}
_SYNCHRONOUS = ("launch", "version")


class Contract:
    def __init__(self) -> None:
        self._breaches: Counter[str] = Counter()

    def enforce(self, system: System) -> None:
        """Keep the system to it from now on."""
        calls = {name: self._limited(name, getattr(system, name)) for name in _UNANSWERED if hasattr(system, name)}
        calls |= {name: self._named(name, getattr(system, name)) for name in _SYNCHRONOUS}
        theirs = type(system)
        members = {"__slots__": (), "__module__": theirs.__module__, "__qualname__": theirs.__qualname__}
        # The object stays what it is, with a class of its own: whoever asks what it can do gets the same answers, and
        # no caller can forget the limits.
        ours = type(theirs.__name__, (theirs,), members | {name: staticmethod(call) for name, call in calls.items()})
        object.__setattr__(system, "__class__", ours)

    def breaches(self) -> tuple[str, ...]:
        """What the module did against its contract, in words, each once."""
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
                return await within(foreign(name, theirs, *args, **named), limit_s)
            except (NodeUnreachable, PlaceError):
                raise
            except DeadlineError:
                words = f"{name} did not end within {limit_s:g} s"
                self.note(words)
                return _UNANSWERED[name](words)
            except Exception as problem:
                words = f"{name} raised {problem!r}"
                self.note(words)
                if name == "status":
                    raise NodeUnreachable(words) from problem
                raise ContractError(words) from problem

        return call

    def _named(self, name: str, theirs: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any, **named: Any) -> Any:
            try:
                return _at_once(name, theirs, *args, **named)
            except PlaceError:
                raise
            except Exception as problem:
                words = f"{name} raised {problem!r}"
                self.note(words)
                raise ContractError(words) from problem

        return call


async def foreign(call: str, theirs: Callable[..., Awaitable[T]], *args: Any, **named: Any) -> T:  # noqa: ARG001
    """Awaits what is not ours, under a name by which `calling` finds it."""
    try:
        return await theirs(*args, **named)
    except (Stalled, SystemExit) as end:  # neither of which may end the event loop
        raise RuntimeError(repr(end) if isinstance(end, SystemExit) else str(end)) from end


def _at_once(call: str, theirs: Callable[..., T], *args: Any, **named: Any) -> T:  # noqa: ARG001
    try:
        return theirs(*args, **named)
    except (Stalled, SystemExit) as end:
        raise RuntimeError(repr(end) if isinstance(end, SystemExit) else str(end)) from end


def calling(frame: FrameType | None) -> str | None:
    """The foreign call in the middle of which a thread is; None if it is in none."""
    while frame is not None:
        if frame.f_code in (foreign.__code__, _at_once.__code__):
            return str(frame.f_locals["call"])
        frame = frame.f_back
    return None
