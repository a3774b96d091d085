"""Runs clusters on Dask workers. A task keeps one cluster for a batch of cases, which the test chooses and judges.

Each case's directory comes back as soon as it ends. So a lost task costs one run, which is then a harness failure.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from typing import Any

from cluster.errors import PlaceError
from fencepost.locktest.clusters import worker
from fencepost.remote.sessions import SILENCE_S_MAX, Workers
from fencepost.remote.task import Link
from fencepost.run_folder import RunFolder
from fencepost.runs import event_loop
from fencepost.scenario import Scenario
from fencepost.worker_pools import EngineError

logger = logging.getLogger(__name__)


@contextlib.asynccontextmanager
async def started(workers: Workers, test: RunFolder, base: Scenario, log: Path) -> AsyncIterator[worker.Ask]:
    """Start a worker for `test` on Dask; see `worker.Source`. Raises PlaceError."""

    async def ask(*request: object) -> Any:
        folders = [one.path for one in request if isinstance(one, RunFolder)]
        await channel.send((request, test.read_files(*folders)))
        try:
            failure, answer = await channel.receive()
        except EngineError as problem:
            raise PlaceError(f"a batch was lost on Dask: {problem}") from None
        if failure is not None:
            raise PlaceError(channel.explained(f"on the Dask worker {channel.address}: {failure}"))
        return answer

    try:
        # Without a limit, two tests might each hold the threads that the other waits for.
        async with workers.session(partial(_serve, base, log), test.path, wait_s=SILENCE_S_MAX) as channel:
            logger.info("%s runs on the Dask worker %s", log.parent.relative_to(test.path), channel.address)
            try:
                await ask("prepare")
                yield ask
            finally:
                await channel.send(None)
                with contextlib.suppress(EngineError):
                    while await channel.receive():  # until the logs, and the history of an interrupted case
                        pass
    except EngineError as problem:
        raise PlaceError(f"a batch could not run on Dask: {problem}") from None


def _serve(base: Scenario, log: Path, link: Link) -> None:
    """Pass requests on to a local worker."""

    async def answer(ask: worker.Ask, request: tuple[object, ...], files: dict[str, bytes]) -> None:
        folders = [one.path for one in request if isinstance(one, RunFolder)]
        for folder in folders:
            folder.mkdir(parents=True, exist_ok=True)
        RunFolder(link.store).write_files(files)
        link.outbox.skip(map(Path, files))
        finished = folders if request[0] == "record" else []
        try:
            link.send((None, await ask(*request)), finished)
        except PlaceError as problem:
            link.send((str(problem), None), finished)

    async def serve() -> None:
        async with worker.forks() as source, source(base, log) as ask:
            await worker.answer_each(partial(asyncio.to_thread, link.receive), partial(answer, ask))

    log.parent.mkdir(parents=True, exist_ok=True)
    event_loop.run(serve())
    link.send(None, [link.store])
