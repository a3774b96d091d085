"""Waits for a project's one-shot jobs, which may create what the clients need."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping

from cluster.errors import PlaceError
from cluster.places.base import ProcessState
from cluster.places.docker.compose import tiers
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.node_base import ContainerNode
from cluster.probe_pauses import pause_s
from cluster.redaction import redact

#: The usual ways to keep a container for `docker exec`.
_IDLES = re.compile(r"\bsleep (inf|\d{4}|\d+[hd])|\btail -[fF]|\bwhile (true|:); ?do sleep \w+; ?done")


def ends(service: Document) -> bool:
    """Return whether a job can be expected to exit by itself."""
    return not service.get("stdin_open") and not _IDLES.search(" ".join(tiers.command_line(service)))


async def wait(jobs: Mapping[str, ContainerNode], budget_s: float) -> list[str]:
    """Return the jobs that still run after `budget_s`, and may be no jobs. Raises PlaceError if one has failed."""
    time = asyncio.get_running_loop().time
    started_s = time()
    while True:
        running = []
        for name, job in jobs.items():
            if await job.state() is not ProcessState.DEAD:
                running.append(name)
            elif await job.exit_code() != 0:
                remedy = "if the lock does not need it, give it a profile in an override file"
                raise PlaceError(redact(f"a set-up job failed: {await job.account()}\n{remedy}"))
        if not running or time() - started_s >= budget_s:
            return running
        await asyncio.sleep(pause_s(time() - started_s))
