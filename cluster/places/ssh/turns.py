"""Makes the runs that need the same port of the same hosts take turns, whichever machine or user started them.

A turn on a host is a process there that has bound an abstract Unix socket. Such a name is shared by the same processes
as the port, needs no file, and is free as soon as its process ends. That process ends with its SSH channel, or when the
heartbeats cease, so a run that was killed keeps no other waiting.

Every run takes its hosts in the same order, so no two wait for each other.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence

import paramiko

from cluster.errors import PlaceError
from cluster.places import host_maintenance_script as script
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.host_commands import RemoteHost
from cluster.places.ssh.host_config import Host

HEARTBEAT_S = 2.0

#: The hosts that this process holds. A test keeps its turn for the runs that it starts itself.
_held: dict[tuple[str, int], _Hold] = {}


class _Hold:
    """The turn on one host. `lost` is set once the host cannot be reached any more."""

    def __init__(self, host: Host) -> None:
        self.lost: str | None = None
        self._host = host
        self._connection = Connection(host)
        self._channel: paramiko.Channel | None = None
        self._released = threading.Event()

    def take(self, on_wait: Callable[[Host], object]) -> None:
        """Wait for the turn. Raises PlaceError."""
        self._channel = channel = RemoteHost(self._connection).ask_for_turn()
        threading.Thread(target=self._beat, name=f"turn {self._host}", daemon=True).start()
        for line in channel.makefile("r"):
            if line.strip() == script.TAKEN:
                return
            if line.strip() == script.WAITING:
                on_wait(self._host)
        raise PlaceError(f"the SSH connection to {self._host} was lost during the wait for another run")

    def _beat(self) -> None:
        while not self._released.wait(HEARTBEAT_S):
            try:
                self._renew()
            except PlaceError as problem:
                self.lost = str(problem)
                return

    def _renew(self) -> None:
        assert self._channel is not None
        try:
            self._channel.sendall(b"\n")
        except (OSError, EOFError, paramiko.SSHException):  # the run outlasts a dropped connection, and so must this
            self._channel = RemoteHost(self._connection).ask_for_turn()

    def release(self) -> None:
        self._released.set()
        self._connection.close()


@contextlib.contextmanager
def taken(hosts: Sequence[Host], say: Callable[[str], object]) -> Iterator[None]:
    """Wait until no other run uses the hosts, and keep others waiting during the block. Raises PlaceError."""
    waited = False

    def on_wait(host: Host) -> None:
        nonlocal waited
        if not waited:
            say(f"another run uses {host}; waiting for it to end")
        waited = True

    with contextlib.ExitStack() as stack:
        for host in sorted(hosts, key=_key):
            if _key(host) not in _held:
                hold = _held[_key(host)] = _Hold(host)
                stack.callback(_held.pop, _key(host))
                stack.callback(hold.release)
                hold.take(on_wait)
        yield


def lost() -> str | None:
    """Return why a host that this process holds cannot be reached any more; None if all can."""
    return next((hold.lost for hold in _held.values() if hold.lost), None)


def _key(host: Host) -> tuple[str, int]:
    return host.node_address, host.node_port
