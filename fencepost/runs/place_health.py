"""Detects that the infrastructure under the nodes has failed.

For example, stopping the Docker engine during a run kills every node, which is not the fault of the service under test.
"""

from __future__ import annotations

import asyncio

from cluster.concurrency import DeadlineError, within
from cluster.errors import PlaceError
from cluster.places.base import Place, SupportsHealthCheck

#: The polling interval, and the timeout of each health check.
POLL_S = 2.0
ANSWER_BUDGET_S = 15.0


async def check(place: Place) -> str | None:
    """Return a description of the infrastructure failure, or None if none is known. Raises PlaceError on timeout."""
    if not isinstance(place, SupportsHealthCheck):
        return None
    try:
        return await within(place.lost(), ANSWER_BUDGET_S)
    except DeadlineError:
        raise PlaceError(f"{place.name} did not answer a health check within {ANSWER_BUDGET_S:g} s") from None


async def wait_for_loss(place: Place | None) -> str:
    """Wait until the infrastructure fails or two health checks in a row time out, and return a description."""
    silent = False
    while place is None or not isinstance(place, SupportsHealthCheck):
        await asyncio.Event().wait()
    while True:
        await asyncio.sleep(POLL_S)
        try:
            if (lost := await check(place)) is not None:
                return lost
            silent = False
        except PlaceError as problem:
            if silent:
                return str(problem)
            silent = True
