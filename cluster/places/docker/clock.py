"""Skews the wall clock of the processes in a container.

Root on the engine's machine patches them directly. Other users cannot write another user's memory, so a helper
container joins the node's PID namespace, where it sees no other process, and runs the same code there. A container
and an interpreter take seconds to start on a busy machine, so the helper starts with the node and then waits for calls.
"""

from __future__ import annotations

import json
import os
from typing import Any

from docker.models.containers import Container

from cluster.errors import PlaceError
from cluster.places.base import ClockOffset
from cluster.places.docker import log_follower
from cluster.places.docker.container_settings import Containers
from cluster.places.docker.engine import CLOCK_ROLE, explained
from cluster.places.processes import process_tree_clock
from cluster.places.processes.process_tree_clock import TreeClock


class HelperClock:
    """A `TreeClock` in a helper container, which ends with the node's process. Methods block, and raise PlaceError."""

    def __init__(self, containers: Containers, node: str, target: Container) -> None:
        self._failure = f"cannot change the clock of {node}"
        options = containers.common(node, CLOCK_ROLE)
        options.update(name=None, init=False)  # there is one helper for each life of the node
        with explained(self._failure):
            helper = containers.engine.client.containers.create(
                **options,
                command=["python3", "-m", process_tree_clock.__name__],
                stdin_open=True,
                pid_mode=f"container:{target.id}",
                network_mode="none",
                cap_add=["SYS_PTRACE", "DAC_OVERRIDE", "KILL"],
            )
            streams = dict.fromkeys(("stdin", "stdout", "stderr", "stream"), 1)
            self._connection: Any = helper.attach_socket(params=streams)
            self._output = log_follower.frames(self._connection)
            helper.start()
        self._call("ping")

    def shift(self, step_ns: int, rate: float) -> None:
        self._call("shift", step_ns, rate)

    def reset(self) -> None:
        self._call("reset")

    def offset(self) -> ClockOffset:
        return ClockOffset(*self._call("offset"))

    def _call(self, *request: object) -> Any:
        answer = complaint = b""
        try:
            # The SDK wraps a plain socket in a file that can only be read.
            getattr(self._connection, "_sock", self._connection).sendall(json.dumps(request).encode() + b"\n")
            for is_error, piece in self._output:
                answer, complaint = (answer, complaint + piece) if is_error else (answer + piece, complaint)
                if answer.endswith(b"\n"):
                    break
        except OSError as problem:
            raise PlaceError(f"{self._failure}: {problem}") from problem
        if not answer.endswith(b"\n"):
            raise PlaceError(
                f"{self._failure}: {complaint.decode(errors='replace').strip() or 'its process has ended'}"
            )
        result, error = json.loads(answer)
        if error is not None:
            raise PlaceError(f"{self._failure}: {error}")
        return result


def open_clock(containers: Containers, node: str, container: Container, pid: int) -> TreeClock | HelperClock:
    """Return the clock of a running container; `pid` is its first process, as the engine numbers it."""
    return TreeClock(pid) if patchable(container, pid) else HelperClock(containers, node, container)


def patchable(container: Container, pid: int) -> bool:
    return os.geteuid() == 0 and is_visible(container, pid)


def is_visible(container: Container, pid: int) -> bool:
    # If the engine runs in a virtual machine or another PID namespace, `pid` is an unrelated process here.
    try:
        with open(f"/proc/{pid}/cgroup", "rb", buffering=0) as groups:
            return str(container.id).encode() in groups.read()
    except OSError:
        return False
