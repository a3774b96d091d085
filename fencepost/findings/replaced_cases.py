"""Decides whether a test ran other cases in place of one whose request the lock does not send any more.

The usual fix of a race joins two requests into one, and so removes the case that showed the race. A case can also be
missing because a seed did not draw it, or because time ran out. Only the traced requests of its call tell these apart.
"""

from __future__ import annotations

from fencepost.results.lock_test import LockTestResult, State
from fencepost.scenario.lock_test import request_slug

COMBINED = "combined."
_WOKEN = "woken-"


def is_replaced(name: str, test: LockTestResult) -> bool:
    """Return whether the case's request is gone, and the call's present cases have run.

    One of those must have passed, since a skipped or undecided case is no evidence.
    """
    titles = {case.name: case.title for case in test.cases}
    not_run = [case for names in test.left_out.values() for case in names]
    aim = _aim(name)
    # `acquire` is also the start of `acquire-expired`.
    call = max((one for one in (*titles, *not_run) if f"{aim}-".startswith(f"{one}-")), key=len, default=aim)
    requests = test.protocol.get(titles.get(call, ""))
    if call == aim or not requests:
        return False
    present = {f"{call}-{woken}{request_slug(request)}" for request in requests for woken in ("", _WOKEN)}
    passed = (case.name for case in test.cases if case.state in (State.HELD, State.NOT_PROMISED))
    has_run = not present.isdisjoint(map(_aim, passed)) and present.isdisjoint(map(_aim, not_run))
    return aim not in present and has_run


def _aim(name: str) -> str:
    """Return the call and the request in a case's name, such as `renew-GET`."""
    if name.startswith(COMBINED):
        return name.split(".")[1]
    return "-".join(name.split(".")[:2])
