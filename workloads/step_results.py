"""The words for the result of a step's call, as `needs` and `expect` use them."""

from __future__ import annotations

from collections.abc import Collection

from checker.error_reasons import HELD, NOT_HELD, STALE_TOKEN, STEPPED_DOWN, TIMEOUT
from checker.history import Event
from checker.operations import GAVE_UP

GRANTED, REFUSED, LOST, FREE, OK = "granted", "refused", "lost", "free", "ok"
#: The call raised or timed out, so it says nothing about the lock; and any result but that.
ERROR, ANSWERED = "error", "answered"
#: The result of a step that made no call.
SKIPPED = "skipped"

_ANSWERS = {"acquire": (GRANTED, REFUSED), "lost": (HELD, LOST), "inspect": (HELD, FREE)}


def words(action: str) -> tuple[str, ...]:
    """Return what a step with this action may need or expect. The first two mean yes and no."""
    return *_ANSWERS.get(action, (OK, REFUSED)), ERROR, ANSWERED


def of(completion: Event) -> str:
    """Return the result of a call."""
    match completion.f, completion.type:
        case "acquire", "ok":
            return GRANTED
        case "lost", "ok":
            return LOST
        case "inspect", "ok":
            return FREE if (completion.value or {}).get("token") is None else HELD
        case _, "ok":
            return OK
        case "release", _ if completion.error == STEPPED_DOWN:
            return OK
        case "lost", "fail" if completion.error in (HELD, NOT_HELD):
            return HELD if completion.error == HELD else LOST
        case "acquire", outcome if completion.error in GAVE_UP or (outcome, completion.error) == ("fail", TIMEOUT):
            return REFUSED
        case _, "fail" if completion.error in (HELD, NOT_HELD, STALE_TOKEN):
            return REFUSED
    return ERROR


def meets(result: str, wanted: Collection[str]) -> bool:
    return result in wanted or (ANSWERED in wanted and result not in (ERROR, SKIPPED))
