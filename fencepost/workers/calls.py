"""The protocol between a caller and its worker.

1. The caller sends one function. The worker may ask it questions, one at a time, and ends with the function's result.
2. A terminal's signals do not reach a worker. It gets SIGTERM when its caller interrupts it, or dies.
3. A worker that ends without a result is a `LostError`, and no evidence about the service.
"""

from __future__ import annotations

import contextlib
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, NamedTuple, Protocol, TypeVar, cast

from cluster import registry
from cluster.redaction import redact
from fencepost.basics import command_hints
from fencepost.basics.exits import UserError
from fencepost.scenario import Scenario, adapters

T = TypeVar("T")


class LostError(UserError):
    """A worker ended before its work was done, as when it is killed. Another one may succeed."""


class Link:
    """The worker's end. A worker on this machine shares the caller's files, so it has none to exchange."""

    is_remote = False

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._asking = threading.Lock()

    def ask(self, question: object) -> Any:
        """Return the caller's answer; None once the caller has left. Any thread may call this."""
        with self._asking, contextlib.suppress(EOFError, ConnectionError):
            self._connection.send(question)
            return self._connection.recv()
        return None

    def at_home(self, function: Callable[..., T], *arguments: object) -> T | None:
        """Call a function on the caller's machine. Return None if that fails on another machine than this."""
        return function(*arguments)

    def fetch(self, folders: Sequence[Path]) -> None:
        """Get the caller's files in these directories of the store."""

    def deliver(self, folders: Iterable[Path], *, final: bool = False) -> None:
        """Give the caller the changed files in these directories. If `final`, also servers' data and deletions."""

    def explained(self, failure: str) -> str:
        """Return the description of a failure, with the worker's machine if that is not the caller's."""
        return failure


class _Ended(NamedTuple):
    value: object = None
    problem: UserError | None = None


class Task(NamedTuple):
    """A function and its scenario. `argv` and `program` say how the user started Fencepost."""

    work: Callable[[Scenario, Link], object]
    scenario: Scenario
    argv: list[str]
    program: Sequence[str]

    def run(self, link: Link) -> None:
        """Do the work in this process, and send its result."""
        sys.argv, command_hints.started_as = self.argv, self.program
        try:
            find_modules(self.scenario)
            ended = _Ended(self.work(self.scenario, link))
        except UserError as problem:
            ended = _Ended(problem=problem)
        except Exception as problem:  # its class may not survive pickling
            ended = _Ended(problem=UserError(redact(f"{type(problem).__name__}: {problem}")))
        link.ask(ended)


def find_modules(scenario: Scenario) -> None:
    """Extend the import path as loading the scenario did in another process."""
    registry.extend_import_path(*([scenario.path.parent] if scenario.path else []), Path.cwd())
    adapters.add_system_folder(scenario.library, scenario.path)


class Channel(Protocol):
    """The caller's end."""

    def send(self, message: object) -> None:
        """Send a message. `receive` reports a failure."""

    def receive(self) -> Any:
        """Return the worker's next message. Raises LostError."""

    def interrupt(self) -> None:
        """Send the worker SIGTERM, without waiting. Any thread may call this."""


class Interrupter:
    """Interrupts the calls that were given it, and keeps further ones from starting."""

    def __init__(self) -> None:
        self.interrupted = False
        self._channels: set[Channel] = set()
        self._guard = threading.Lock()

    def interrupt(self) -> None:
        with self._guard:
            self.interrupted = True
            for channel in self._channels:
                channel.interrupt()

    @contextlib.contextmanager
    def reaching(self, channel: Channel) -> Iterator[None]:
        """Pass interrupts on to a worker during the block. Raises LostError if there has been one."""
        with self._guard:
            if self.interrupted:
                raise LostError("interrupted")
            self._channels.add(channel)
        try:
            yield
        finally:
            with self._guard:
                self._channels.remove(channel)


class Workers(ABC):
    """A source of workers. Several threads may call at once."""

    def call(
        self,
        work: Callable[[Scenario, Link], T],
        scenario: Scenario,
        interrupter: Interrupter,
        answer: Callable[[Any], object] = lambda _: None,
    ) -> T:
        """Return what `work`, which must be picklable, returns in a new worker. `answer` gets its questions.

        Raises LostError, UserError for the work's own exception, and EngineError if no Dask worker is fit.
        """
        with self._started(Task(work, scenario, sys.argv, command_hints.program()), interrupter) as channel:
            while not isinstance(message := channel.receive(), _Ended):
                channel.send(answer(message))
        if message.problem is not None:
            raise message.problem
        return cast(T, message.value)

    @abstractmethod
    def _started(self, task: Task, interrupter: Interrupter) -> contextlib.AbstractContextManager[Channel]:
        """Start a worker that runs the task."""
