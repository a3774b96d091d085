"""Runs a project's health checks until they first pass, instead of leaving them to the engine.

A run needs a check only to tell that its service has started. The engine would repeat it for good, and each repetition
starts a process in the container, which costs more CPU than an idle server does. Compose waits for the engine's verdict
on a dependency, so those checks stay with the engine, and so do those that only an image declares.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence

from cluster.errors import PlaceError
from cluster.places.docker.compose.compose_cli import Document
from cluster.redaction import redact

#: The pause between two attempts, and the engine's default limit for one.
PAUSE_S, TIMEOUT_S = 2.0, 30.0

#: Runs a command in a service's container, and returns its exit code and output. Raises PlaceError.
Execute = Callable[[Sequence[str]], Awaitable[tuple[int, bytes]]]


class HealthChecks:
    def __init__(self) -> None:
        self._commands: dict[str, list[str]] = {}
        self._problems: dict[str, str] = {}
        self._tasks: list[asyncio.Task[None]] = []

    def take_over(self, project: Document, names: Collection[str]) -> None:
        """Disable the checks of the services `names` in `project`, except those that Compose waits for."""
        services = project["services"]
        needs = (need for one in services.values() for need in one.get("depends_on", {}).items())
        awaited = {name for name, need in needs if need.get("condition") == "service_healthy"}
        for name in set(names) - awaited:
            if command := _command(services[name].get("healthcheck") or {}):
                self._commands[name], self._problems[name] = command, "its health check has not run yet"
                services[name]["healthcheck"] = {"disable": True}

    def start(self, name: str, execute: Execute) -> None:
        """Begin to check a service, whose container need not run yet. Some checks set up what others wait for."""
        if name in self._commands:
            self._tasks.append(asyncio.create_task(self._repeat(name, execute)))

    def problem(self, name: str) -> str | None:
        """Return why a service's check has not passed yet; None once it has, or if the engine runs it."""
        return self._problems.get(name)

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()

    async def _repeat(self, name: str, execute: Execute) -> None:
        while name in self._problems:
            await asyncio.sleep(PAUSE_S)
            try:
                code, output = await asyncio.wait_for(execute(self._commands[name]), TIMEOUT_S)
            except PlaceError:  # the container is not running
                continue
            except TimeoutError:
                code, output = 1, f"no result within {TIMEOUT_S:g} s".encode()
            said = redact(output.decode(errors="replace").strip())
            self._problems[name] = "its health check fails" + f": {said}" * bool(said)
            if code == 0:
                del self._problems[name]


def _command(check: Document) -> list[str]:
    """Return the command line of a resolved health check; empty if it has none."""
    test = [] if check.get("disable") else check.get("test") or []
    form, *words = ["CMD-SHELL", test] if isinstance(test, str) else test or ["NONE"]
    words = [str(word).replace("$$", "$") for word in words]
    return {"CMD": words, "CMD-SHELL": ["/bin/sh", "-c", *words]}.get(form, [])
