"""The result of a rule in this package."""

from __future__ import annotations

import textwrap
from typing import NamedTuple

from checker.error_reasons import Reason
from checker.history import Operation
from checker.run_warnings import ERROR_LENGTH_MAX
from checker.timeline import NANOSECONDS
from cluster.wire.log import Record

_ENDINGS = {Reason.HELD: "was refused", Reason.GAVE_UP: "gave up", Reason.NO_ANSWER: "had not returned"}


class Culprit(NamedTuple):
    """A call, a request, or both. `why` completes a sentence about the call. `waited` blames the time it took."""

    call: Operation | None
    request: Record | None = None
    why: str = ""
    waited: bool = False


class Observation(NamedTuple):
    """What was seen, and what follows from it. `shown_as` is a claim that names it better than the violated one."""

    seen: str = ""
    hint: str = ""
    culprit: Culprit | None = None
    shown_as: str | None = None


def seconds(duration_ns: int) -> str:
    return f"{duration_ns / NANOSECONDS:.1f} s"


def ending(call: Operation) -> str:
    """Return how a call ended, such as "raised OSError: no leader"."""
    if call.outcome == "ok":
        return "succeeded"
    if call.reason in _ENDINGS:
        return _ENDINGS[call.reason]
    error = textwrap.shorten(call.error or "no answer", ERROR_LENGTH_MAX, placeholder=" ...")
    return error if error.startswith("raised ") else f'ended with "{error}"'
