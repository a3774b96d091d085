"""Waits for a project's one-shot jobs, which may create what the clients need."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import hashlib
import json
import logging
import re
import tempfile
import uuid
from collections.abc import Iterable, Mapping
from pathlib import Path

from cluster.errors import PlaceError
from cluster.places.base import ProcessState
from cluster.places.docker.compose import programs
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.node_base import ContainerNode
from cluster.probe_pauses import pause_s
from cluster.redaction import redact

#: The usual ways to keep a container for `docker exec`.
_IDLES = re.compile(r"\bsleep (inf|\d{4}|\d+[hd])|\btail -[fF]|\bwhile (true|:); ?do sleep \w+; ?done")

#: How long clients wait for a service that may be a job, or may run for good.
POSSIBLE_JOB_S = 10.0

logger = logging.getLogger(__name__)


class Overdue:
    """The jobs that have outlasted a wait. A file holds them, because each cluster of a test has its own process."""

    def __init__(self) -> None:
        self.path = Path(tempfile.gettempdir(), f"fencepost-jobs-{uuid.uuid4().hex}")

    def __contains__(self, digest: str) -> bool:
        return self.path.exists() and digest in self.path.read_text("ascii")

    def add(self, digest: str) -> None:
        with contextlib.suppress(OSError), self.path.open("a", encoding="ascii") as file:  # at worst, it waits again
            print(digest, file=file)


overdue = Overdue()
atexit.register(overdue.path.unlink, missing_ok=True)


def awaited(services: programs.Services, jobs: Iterable[str]) -> list[str]:
    """Return the jobs that can be expected to exit by themselves."""
    return [name for name in jobs if ends(services[name])]


def ends(service: Document) -> bool:
    """Return whether a job can be expected to exit by itself."""
    return not service.get("stdin_open") and not _IDLES.search(" ".join(programs.command_line(service)))


class SetupJobs:
    """The jobs of one cluster. `notices` describes the optional ones that have failed.

    The `possible` jobs serve nothing, but only running them shows whether they exit.
    """

    def __init__(self, services: programs.Services, jobs: Iterable[str], possible: Iterable[str] = ()) -> None:
        self._possible = {
            name for name in possible if services[name].get("restart") not in ("always", "unless-stopped")
        }
        self._digests = {name: _digest(name, services[name]) for name in awaited(services, {*jobs, *self._possible})}
        self._optional = {name for name in self._digests if _is_optional(name, services)} | self._possible
        self.notices: list[str] = []

    async def wait(self, containers: Mapping[str, ContainerNode], budget_s: float) -> list[str]:
        """Return the jobs that still run after `budget_s`, or did so in an earlier cluster, and may be no jobs.

        Raises PlaceError if a job has failed that is not optional.
        """
        time = asyncio.get_running_loop().time
        started_s = time()
        running = [name for name in containers if name in self._digests]
        if running:
            logger.info("waiting for the jobs %s", ", ".join(running))
        while True:
            running = [name for name in running if not await self._has_ended(name, containers[name])]
            expected = [name for name in running if self._digests[name] not in overdue]
            limit_s = min(budget_s, POSSIBLE_JOB_S) if self._possible.issuperset(expected) else budget_s
            if not expected or time() - started_s >= limit_s:
                break
            await asyncio.sleep(pause_s(time() - started_s))
        for name in expected:
            overdue.add(self._digests[name])
        return [name for name in running if name not in self._possible]

    async def _has_ended(self, name: str, job: ContainerNode) -> bool:
        if await job.state() is not ProcessState.DEAD:
            return False
        if await job.exit_code() == 0:
            return True
        account = redact(await job.account())
        if name not in self._optional:
            remedy = "if the lock does not need it, give it a profile in an override file"
            raise PlaceError(f"a set-up job failed: {account}\n{remedy}")
        self.notices.append(f"an optional job failed: {account}")
        logger.warning("%s", self.notices[-1])
        return True


def _is_optional(job: str, services: programs.Services) -> bool:
    """Return whether services depend on the job, and all of them with `required: false`."""
    dependencies = [one["depends_on"][job] for one in services.values() if job in one.get("depends_on", ())]
    return bool(dependencies) and all(one.get("required") is False for one in dependencies)


def _digest(name: str, service: Document) -> str:
    return hashlib.sha256(json.dumps([name, service], sort_keys=True, default=str).encode()).hexdigest()
