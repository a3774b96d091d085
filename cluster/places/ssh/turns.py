"""Makes the runs that need the same port of the same hosts take turns, whichever machine or user started them.

A turn on a host is a process there that has bound an abstract Unix socket. Such a name is shared by the same processes
as the port, needs no file, and is free as soon as its process ends. That process ends when the run releases it or the
heartbeats cease, so a run that was killed keeps no other waiting for long.

It outlasts its SSH channel by a few seconds. A run that reconnects within them starts a second process with the same
token, which relays its heartbeats to the first. A run that comes back later, and finds the turn taken, has lost it.
So whatever the new holder of a turn finds on its port belongs to no live run, and is removed.

A run whose partitions cut another program's port needs the hosts `alone`, since any run may depend on that program.
Every run takes its hosts in the same order, so no two wait for each other.
"""

from __future__ import annotations

import contextlib
import secrets
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import paramiko

from cluster.errors import PlaceError
from cluster.places import host_maintenance_script as script
from cluster.places.ssh import cleanup_records
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.host_commands import RemoteHost
from cluster.places.ssh.host_config import Host

HEARTBEAT_S = 2.0
#: How often a run that waits for its turn connects.
ATTEMPTS = 5

#: The hosts that this process holds. A test keeps its turn for the runs that it starts itself.
_held: dict[tuple[str, int], _Hold] = {}


class _Hold:
    """The turn on one host. `lost` is set once the host cannot be reached any more, or another run has it."""

    def __init__(self, host: Host, *, alone: bool = False) -> None:
        self.lost: str | None = None
        self._host = host
        self._alone = alone
        self._token = ""
        self._connection = Connection(host)
        self._channel: paramiko.Channel | None = None
        self._released = threading.Event()

    def take(self, on_wait: Callable[[Host], object]) -> None:
        """Wait for the turn. Raises PlaceError."""
        for _ in range(ATTEMPTS):
            self._token = secrets.token_hex(8)  # the process of an earlier attempt may still be waiting
            if self._ask(on_wait):
                threading.Thread(target=self._beat, name=f"turn {self._host}", daemon=True).start()
                return
        raise PlaceError(f"the SSH connection to {self._host} was lost during the wait for another run")

    def _ask(self, on_wait: Callable[[Host], object]) -> bool:
        """Wait for the turn. Return False if the connection drops first. Raises PlaceError."""
        self._channel = channel = RemoteHost(self._connection).ask_for_turn(self._token, alone=self._alone)
        channel.settimeout(HEARTBEAT_S)
        answers = b""
        while script.TAKEN.encode() not in answers:
            if script.WAITING.encode() in answers:
                on_wait(self._host)
                answers = b""
            try:
                answers += (piece := channel.recv(4096))
            except TimeoutError:
                self._send(b"\n")
                continue
            if not piece:
                return False
        return True

    def _beat(self) -> None:
        try:
            while not self._released.wait(HEARTBEAT_S):
                if not self._send(b"\n"):
                    self._ask(_taken_over)
        except PlaceError as problem:
            self.lost = str(problem)
            self._connection.close()

    def _send(self, data: bytes) -> bool:
        assert self._channel is not None
        try:
            self._channel.sendall(data)
        except (OSError, EOFError, paramiko.SSHException):
            return False
        return True

    def release(self) -> None:
        self._released.set()
        if self._channel is not None and self._send(script.RELEASE):
            self._channel.status_event.wait(HEARTBEAT_S)  # closing at once could discard the message
        self._connection.close()


def _taken_over(host: Host) -> None:
    raise PlaceError(f"another run took {host} while the SSH connection to it was down")


@contextlib.contextmanager
def taken(hosts: Sequence[Host], say: Callable[[str], object], *, alone: bool) -> Iterator[None]:
    """Wait until no other run uses the hosts, and keep others waiting during the block. Raises PlaceError."""
    waited = False

    def on_wait(host: Host) -> None:
        nonlocal waited
        if not waited:
            say(f"another run uses {host}; waiting for it to end")
        waited = True

    with contextlib.ExitStack() as stack:
        new = [host for host in sorted(hosts, key=_key) if _key(host) not in _held]
        for host in new:
            hold = _held[_key(host)] = _Hold(host, alone=alone)
            stack.callback(_held.pop, _key(host))
            stack.callback(hold.release)
            hold.take(on_wait)
        _remove_leftovers(new, say)
        yield


def _remove_leftovers(hosts: Sequence[Host], say: Callable[[str], object]) -> None:
    recorded = {left.run: left for left in cleanup_records.find()}
    for left in cleanup_records.left_on(hosts, any_port=False)[0]:
        say(f"removing what an interrupted run has left: {left.what}")
        # Only this user's own record may say where logs are stored here, and it knows the run's other hosts.
        own = recorded.get(left.run)
        cleanup_records.remove(
            replace(left, folder=own.folder if own else None), whole=not own or own.hosts.keys() <= left.hosts.keys()
        )


def lost() -> str | None:
    """Return why a host that this process holds cannot be reached any more; None if all can."""
    return next((hold.lost for hold in _held.values() if hold.lost), None)


def _key(host: Host) -> tuple[str, int]:
    return host.node_address, host.node_port
