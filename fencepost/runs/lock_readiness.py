"""Waits until a service grants locks, by asking through the adapter.

An open port does not show that a cluster has elected a leader, or that it has recovered from the previous test case.
Calls that fail for that reason are no fault of the lock, so they are made before the history begins.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import uuid
from collections.abc import Sequence

from cluster.concurrency import DeadlineError, all_of, within
from cluster.libraries.clients import LibraryClients
from cluster.systems.base import NodeUnreachable

RETRY_INTERVAL_S = 0.2
#: A request to a cluster without a leader may never be answered, and must not use up the whole budget.
CALL_S = 5.0

logger = logging.getLogger(__name__)


async def await_grants(clients: LibraryClients, names: Sequence[str], lease_ms: int, budget_s: float) -> None:
    """Return once each client has been granted a new key, or after `budget_s` seconds. Raises PlaceError.

    Running out of time is no error here: the run then records how the calls fail.
    """
    if clients.adapter.form == "election":  # a candidate cannot ask without waiting
        return
    try:
        await within(all_of(await_grant(clients, name, lease_ms) for name in names), budget_s)
    except DeadlineError:
        logger.warning("not every client was granted a lock within %g s; starting anyway", budget_s)
        await all_of(clients.discard(name) for name in names)  # one may have been stopped in a call


async def await_grant(clients: LibraryClients, name: str, lease_ms: int) -> None:
    """Return once the client has been granted a new key. The caller limits the time."""
    while True:
        key = f"ready-{uuid.uuid4().hex[:12]}"  # an earlier attempt may have left its key locked
        with contextlib.suppress(NodeUnreachable):
            async with contextlib.AsyncExitStack() as stack:
                client = await clients.connect(name, CALL_S)
                stack.push_async_callback(client.close)
                grant = await client.acquire(key, lease_ms, 0)
                if grant.type == "ok":
                    await client.release(key, (grant.value or {})["grant"])
                    return
        await asyncio.sleep(RETRY_INTERVAL_S)
