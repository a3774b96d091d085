"""Runs clusters on Dask workers. A task keeps one cluster for a batch of cases, which the test chooses and judges.

Each case's directory comes back as soon as it ends. So a lost task costs one run, which is then a harness failure.
"""

from __future__ import annotations

import contextlib
import logging
import tempfile
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from typing import Any

from cluster.errors import PlaceError
from fencepost.dask_sessions import Channel, session
from fencepost.locktest.clusters import worker
from fencepost.run_folder import RunFolder
from fencepost.runs.provenance.tested_code import fingerprint
from fencepost.scenario import Scenario
from fencepost.worker_pools import DaskPool, EngineError

logger = logging.getLogger(__name__)


@contextlib.asynccontextmanager
async def started(pool: DaskPool, test: RunFolder, base: Scenario, log: Path) -> AsyncIterator[worker.Ask]:
    """Start a worker for `test` on Dask; see `worker.Source`. Raises PlaceError, also if its code is different."""

    async def ask(*request: object) -> Any:
        folders = [one.path for one in request if isinstance(one, RunFolder)]
        await channel.send((request, test.read_files(*folders)))
        try:
            failure, answer, files = await channel.receive()
        except EngineError as problem:
            raise PlaceError(f"a batch was lost on Dask: {problem}") from None
        test.write_files(files)
        if failure is not None:
            raise PlaceError(f"on the Dask worker {address}: {failure}")
        return answer

    try:
        async with session(pool, partial(_serve, base, Path.cwd(), test.path, log)) as (address, channel):
            logger.info("%s runs on the Dask worker %s", log.parent.relative_to(test.path), address)
            try:
                theirs = await ask("prepare", RunFolder(log.with_name("worker")))
                if differing := sorted({name for name, _ in theirs ^ fingerprint(test)}):
                    raise PlaceError(f"the Dask worker {address} differs from this machine in {', '.join(differing)}")
                yield ask
            finally:
                await channel.send(None)
                with contextlib.suppress(EngineError):
                    while reply := await channel.receive():  # the logs, and the history of an interrupted case
                        test.write_files(reply[-1])
    except EngineError as problem:
        raise PlaceError(f"a batch was lost on Dask: {problem}") from None


async def _serve(base: Scenario, directory: Path, test: Path, log: Path, channel: Channel) -> None:
    """Pass requests on to a local worker, with a scratch directory in the place of `test`."""
    known: set[str] = set()

    def here(path: Path) -> Path:
        (moved := scratch.path / path.relative_to(test)).mkdir(parents=True, exist_ok=True)
        return moved

    async def reply(failure: str | None, result: object, *folders: Path) -> None:
        files = scratch.read_files(*folders, without=lambda name: name in known or "/data/" in name)
        await channel.send((failure and failure.replace(str(scratch.path), str(test)), result, files))
        known.update(files)

    async def answer(request: tuple[object, ...], files: dict[str, bytes]) -> None:
        scratch.write_files(files)
        known.update(files)
        moved = [RunFolder(here(one.path)) if isinstance(one, RunFolder) else one for one in request]
        finished = [one.path for one in moved if isinstance(one, RunFolder) and request[0] == "record"]
        try:
            await reply(None, await ask(*moved), *finished)
        except PlaceError as problem:
            await reply(str(problem), None, *finished)

    with tempfile.TemporaryDirectory(prefix="fencepost-", ignore_cleanup_errors=True) as name:
        scratch = RunFolder(Path(name))
        async with (
            worker.forks(directory if directory.is_dir() else None) as source,  # noqa: ASYNC240
            source(base, here(log.parent) / log.name) as ask,
        ):
            await worker.answer_each(channel.receive, answer)
        await reply(None, None, scratch.path)
