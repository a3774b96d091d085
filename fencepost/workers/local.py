"""Workers on this machine."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path

from cluster import places
from cluster.libraries import client_network
from cluster.registry import UnknownNameError, extend_import_path
from cluster.venvs import InstallError
from fencepost.scenario import adapters
from fencepost.workers.calls import Channel, Interrupter, Link, Task, Workers, find_modules
from fencepost.workers.warm_process import WarmProcess


class LocalWorkers(Workers):
    """Forks of one process, which starts with the first. With `one_lock`, all have the same adapter and servers."""

    def __init__(self, *, one_lock: bool = False) -> None:
        self._one_lock = one_lock
        self._warm = WarmProcess()

    @contextlib.contextmanager
    def _started(self, task: Task, interrupter: Interrupter) -> Iterator[Channel]:
        preload = partial(_preload_code, task)
        if self._one_lock:
            preload = partial(_preload_lock, task, places.prepared(task.scenario.deployment))
        with self._warm.child(preload) as child, interrupter.reaching(child):
            child.send(partial(_serve, task, sys.path))
            yield child

    def close(self) -> None:
        self._warm.close()


def _serve(task: Task, import_path: list[str], connection: Connection) -> None:
    extend_import_path(*map(Path, import_path))
    task.run(Link(connection))


def _preload_code(task: Task) -> None:
    """Import the task's place. Unpickling the task has imported its function."""
    places.preload(task.scenario.place, None)


def _preload_lock(task: Task, prepared: object) -> None:
    scenario = task.scenario
    find_modules(scenario)
    places.preload(scenario.place, prepared)
    if scenario.deployment is not None:
        client_network.unsupported()
    if scenario.library is not None:
        with contextlib.suppress(InstallError, UnknownNameError):  # a worker reports it
            adapters.environment(scenario, lambda _: None)
