"""The process that does a task's work on a worker. `sessions` starts it, and relays its messages."""

from __future__ import annotations

import contextlib
import os
import pickle
import sys
import threading
from collections.abc import Callable, Iterable
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, NamedTuple

from cluster import own_version
from cluster.errors import PlaceError
from cluster.redaction import redact
from cluster.registry import UnknownNameError
from fencepost.remote import inputs, mirror, requirements
from fencepost.remote.mirror import Mirror
from fencepost.remote.requirements import Requirements
from fencepost.remote.results import Outbox, Parcel
from fencepost.runs import child_process
from fencepost.runs.interrupts import end_with_caller, terminable
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.credentials import CredentialError

#: -P keeps a file in the worker's directory from shadowing an installed module.
COMMAND = (sys.executable, "-P", "-c", "from fencepost.remote import task; task.main()")


class Offer(NamedTuple):
    """What a worker has for a project. `missing` lists the secret files of which it has no copy."""

    root: Path
    shipped: Path
    problems: list[str]
    found: Requirements
    missing: list[Path]


class Link:
    """The worker's end of a session. `store` is its copy of the directory that receives the results."""

    def __init__(self, connection: Connection, copy: Mirror, store: Path) -> None:
        self._connection, self._mirror = connection, copy
        self.store = store
        self.outbox = Outbox(store)
        self._asking = threading.Lock()

    def send(self, message: object, folders: Iterable[Path] = ()) -> None:
        """Send a message, with the files that have changed in these directories of the store."""
        self._connection.send(Parcel(message, self.outbox.changes(folders)))

    def finish(self, message: object, folders: Iterable[Path]) -> None:
        """Send the last message, after which the other machine has exactly the files of these directories."""
        self._connection.send(Parcel(message, self.outbox.changes(folders, with_data=True), self.outbox.left()))

    def receive(self) -> Any:
        """Return the next message, with its paths in the mirror; None once the other machine has left."""
        with contextlib.suppress(EOFError, ConnectionError):
            return self._mirror.moved(self._connection.recv())
        return None

    def ask(self, message: object, folders: Iterable[Path] = ()) -> Any:
        """Send a message and return its answer. Any thread may call this."""
        with self._asking:
            self.send(message, folders)
            return self.receive()


#: Does a task's work. It is a module's function, or a `partial` of one.
Serve = Callable[[Link], object]


def main() -> None:
    """Serve the session on the descriptor in the first argument, if this is the Fencepost in the second."""
    descriptor, wanted = int(sys.argv[1]), sys.argv[2]
    os.set_inheritable(descriptor, False)
    with Connection(descriptor) as connection, terminable(), contextlib.suppress(KeyboardInterrupt, EOFError):
        end_with_caller()
        # A worker that was upgraded while it ran still has the old code in its own process.
        if (version := own_version.version()) != wanted:
            connection.recv_bytes()
            connection.send(f"it has fencepost {version}, and this machine has {wanted}")
            return
        project, scenario, store = pickle.loads(connection.recv_bytes())
        with mirror.created(project) as copy:
            copy.unpack()
            copy.enter()
            connection.send(_offer(copy.moved(scenario), copy))
            link = Link(connection, copy, copy.moved(store))
            link.outbox.skip(link.outbox.left())  # the scenario may be that of a stored run
            if (serve := link.receive()) is not None:
                serve(link)


def _offer(scenario: Scenario, copy: Mirror) -> Offer:
    problems: list[str] = []
    found: Requirements = {}
    try:
        child_process.find_modules(scenario)
        problems += requirements.unmet(scenario, copy)
        found = {} if problems else requirements.of(scenario, str(copy.root))
    except (PlaceError, ScenarioError, CredentialError, UnknownNameError, OSError) as problem:
        problems.append(redact(str(problem)).replace(str(copy.root), ""))
    return Offer(copy.root, inputs.SHIPPED, problems, found, copy.missing_secrets())
