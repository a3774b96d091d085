"""The process that does a task's work on a worker. `sessions` starts it, and relays its messages."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, NamedTuple, TypeVar, cast

from cluster import code_identity, own_version
from cluster.errors import PlaceError
from cluster.redaction import redact
from cluster.registry import UnknownNameError
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.credentials import CredentialError
from fencepost.workers.calls import Link, find_modules
from fencepost.workers.remote import inputs, mirror, requirements
from fencepost.workers.remote.mirror import Mirror
from fencepost.workers.remote.requirements import Requirements
from fencepost.workers.remote.results import Outbox, Parcel, read_below

T = TypeVar("T")


class Offer(NamedTuple):
    """What a worker has for a project. `missing` lists the secret files of which it has no copy."""

    root: Path
    shipped: Path
    problems: list[str]
    found: Requirements
    missing: list[Path]


class AtHome(NamedTuple):
    """A call that the worker wants made on the caller's machine."""

    call: Callable[[], object]


class _MirroredLink(Link):
    """The end of a worker on another machine. `store` is its copy of the directory that receives the results."""

    is_remote = True

    def __init__(self, connection: Connection, copy: Mirror, store: Path) -> None:
        super().__init__(connection)
        self._mirror = copy
        self._store = store
        self._outbox = Outbox(store)
        self._outbox.skip(self._outbox.left())  # the scenario may be that of a stored run

    def ask(self, question: object) -> Any:
        return self._mirror.moved(super().ask(question))

    def at_home(self, function: Callable[..., T], *arguments: object) -> T | None:
        return cast(T | None, self.ask(AtHome(partial(function, *arguments))))

    def fetch(self, folders: Sequence[Path]) -> None:
        for folder in folders:
            folder.mkdir(parents=True, exist_ok=True)
            for path, file in (self.at_home(read_below, folder) or {}).items():
                file.write(path)
                self._outbox.skip([path.relative_to(self._store)])

    def deliver(self, folders: Iterable[Path], *, final: bool = False) -> None:
        self.ask(Parcel(self._outbox.changes(folders, with_data=final), self._outbox.left() if final else None))

    def explained(self, failure: str) -> str:
        return f"{failure}; on the Dask worker {socket.gethostname()}{without(self._mirror.missing_secrets())}"

    def git(self, folder: Path, *arguments: str) -> str:
        return self.at_home(code_identity.git, folder.absolute(), *arguments) or ""


def without(secrets: list[Path]) -> str:
    names = ", ".join(map(str, secrets[:3])) + ", ..." * (len(secrets) > 3)
    return f" (files with secrets are not sent, and the worker has no {names})" if secrets else ""


def serve(wanted: str, connection: Connection) -> None:
    """Receive a project, make an offer, and run the task that follows, if this is the `wanted` Fencepost."""
    # A worker that was upgraded while it ran still has the old code in its own process.
    if (version := own_version.version()) != wanted:
        connection.recv_bytes()
        connection.send(f"it has fencepost {version}, and this machine has {wanted}")
        return
    project, scenario, store = connection.recv()
    with mirror.created(project) as copy:
        copy.unpack()
        copy.enter()
        link = _MirroredLink(connection, copy, copy.moved(store))
        if (task := link.ask(_offer(copy.moved(scenario), copy))) is not None:
            code_identity.ask_git = link.git
            task.run(link)


def _offer(scenario: Scenario, copy: Mirror) -> Offer:
    problems: list[str] = []
    found: Requirements = {}
    try:
        find_modules(scenario)
        problems += requirements.unmet(scenario, copy)
        found = {} if problems else requirements.of(scenario, str(copy.root))
    except (PlaceError, ScenarioError, CredentialError, UnknownNameError, OSError) as problem:
        problems.append(redact(str(problem)).replace(str(copy.root), ""))
    return Offer(copy.root, inputs.SHIPPED, problems, found, copy.missing_secrets())
