"""An SSH connection to one host, for running commands and forwarding ports.

A lost connection is re-established on its next use, and this is reported. If that fails, the host counts as lost, and
every later call fails at once: many threads use a connection, and would each wait in turn. All calls block and are
thread-safe; `paramiko` runs one thread per connection.
"""

from __future__ import annotations

import contextlib
import logging
import select
import shlex
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

import paramiko

from cluster.address import LOOPBACK
from cluster.errors import PlaceError
from cluster.places.ssh import keys, openssh_config
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.quoting import for_any_shell

#: The timeout for connecting and authenticating. A host on another continent needs two seconds, a loaded one a few
#: more.
CONNECT_BUDGET_S = 20.0
#: How long to try reconnecting before the caller gets an error.
RECONNECT_BUDGET_S = 8.0
RECONNECT_POLL_S = 0.2
CHANNEL_BUDGET_S = 8.0

#: A host counts as gone after this long without a TCP acknowledgement.
SILENCE_S = 10
KEEPALIVE_S = 3

#: How often to check whether a silent command has exited.
EXIT_POLL_S = 0.02

PIECE_BYTES = 256 * 1024
ERROR_LINES_MAX = 8

Notify = Callable[[str], object]

logger = logging.getLogger(__name__)

# paramiko logs every refused channel. Errors that matter are raised as exceptions.
logging.getLogger("paramiko").setLevel(logging.CRITICAL)


class ConnectionLostError(PlaceError):
    """The connection dropped during a command. The caller decides whether a retry is safe."""


class CommandResult(NamedTuple):
    code: int
    output: bytes
    complaint: str


class Connection:
    """A reconnecting SSH client. It reports each reconnect to `say`, in the reconnecting thread. Raises PlaceError."""

    def __init__(self, host: Host, say: Notify = lambda _: None, *, accept_new: bool = False) -> None:
        self.host = host
        self._notify = say
        self._accept_new = accept_new
        self._client: paramiko.SSHClient | None = None
        #: Closes the client, and the jump hosts or the proxy command that it uses.
        self._route = contextlib.ExitStack()
        self._lock = threading.Lock()
        self._closed = False
        self._lost = False
        #: Why the connection could not be restored.
        self.failure: str | None = None

    def connect(self) -> None:
        """Connect, unless already connected."""
        self._transport()

    def run(
        self, command: Sequence[str], *, stdin: bytes = b"", budget_s: float, sudo: bool = False, again: bool = False
    ) -> CommandResult:
        """Run a command on the host and wait for it. With `again`, retry once if the connection drops."""
        argv = ["sudo", "-n", *command] if sudo else list(command)
        try:
            return self._run(argv, stdin, budget_s)
        except ConnectionLostError:
            if not again:
                raise
            return self._run(argv, stdin, budget_s)

    def output(
        self, command: Sequence[str], *, stdin: bytes = b"", budget_s: float, sudo: bool = False, again: bool = False
    ) -> bytes:
        """Run a command and return its stdout. Raises PlaceError if it fails."""
        done = self.run(command, stdin=stdin, budget_s=budget_s, sudo=sudo, again=again)
        if done.code != 0:
            lines = done.complaint.strip().splitlines()[-ERROR_LINES_MAX:]
            raise PlaceError(f"{self.host}: {'; '.join(lines) or f'exit code {done.code}'} ({command[0]})")
        return done.output

    def start(self, command: Sequence[str], stdin: bytes) -> paramiko.Channel:
        """Start a command on the host, and return its channel, whose input stays open after `stdin`."""
        try:
            return self._start(command, stdin)
        except ConnectionLostError:
            return self._start(command, stdin)

    def _start(self, command: Sequence[str], stdin: bytes) -> paramiko.Channel:
        transport = self._transport()
        try:
            channel = transport.open_session(timeout=CHANNEL_BUDGET_S)
            channel.exec_command(for_any_shell(command))
            channel.sendall(stdin)
        except (paramiko.SSHException, EOFError, OSError) as problem:
            raise ConnectionLostError(
                f"the SSH connection to {self.host} was lost: {_error_text(problem)}"
            ) from problem
        return channel

    def open(self, port: int, address: str = LOOPBACK) -> paramiko.Channel:
        """Open a channel to a port of the host. Raises OSError if nothing listens there."""
        deadline = time.monotonic() + RECONNECT_BUDGET_S
        while True:
            transport = self._transport()
            try:
                return transport.open_channel("direct-tcpip", (address, port), (LOOPBACK, 0), timeout=CHANNEL_BUDGET_S)
            except paramiko.ChannelException as problem:
                if problem.code == paramiko.common.OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED:
                    raise PlaceError(f"{self.host}: sshd forbids forwarding; it needs AllowTcpForwarding yes") from None
                raise ConnectionRefusedError(str(problem)) from problem
            except (paramiko.SSHException, EOFError, OSError) as problem:
                if transport.is_active() or time.monotonic() > deadline:
                    raise PlaceError(f"{self.host}: no channel could be opened: {_error_text(problem)}") from problem

    def close(self) -> None:
        with self._lock:
            self._closed = True
            self._drop()

    def _transport(self) -> paramiko.Transport:
        with self._lock:
            if self._closed:
                raise PlaceError(f"the connection to {self.host} was closed")
            if self.failure is not None:
                raise PlaceError(self.failure)
            if self._client is not None:
                transport = self._client.get_transport()
                if transport is not None and transport.is_active():
                    return transport
                self._lost = True
                logger.warning("the connection to %s was lost", self.host)
                self._drop()
            return self._connected()

    def _connected(self) -> paramiko.Transport:
        began = time.monotonic()
        while True:
            try:
                self._client = self._connect()
                break
            except OSError as problem:
                if not self._lost:
                    via = f" through {self.host.proxy_jump}" if self.host.proxy_jump else ""
                    raise PlaceError(f"{self.host} can't be reached{via}: {_error_text(problem)}") from problem
                if time.monotonic() > began + RECONNECT_BUDGET_S:
                    self.failure = f"{self.host} can't be reached any more: {_error_text(problem)}"
                    raise PlaceError(self.failure) from problem
                time.sleep(RECONNECT_POLL_S)
        if self._lost:
            self._lost = False
            self._notify(
                f"the SSH connection to {self.host} was lost, and restored within {time.monotonic() - began:.1f} s"
            )
        transport = self._client.get_transport()
        assert transport is not None
        return transport

    def _connect(self) -> paramiko.SSHClient:
        """Connect once. Raises OSError for possibly transient network failures and PlaceError for permanent ones."""
        hops = [*openssh_config.jump_hosts(self.host), self.host]
        with contextlib.ExitStack() as route:
            transport = None
            for hop in hops:
                known = keys.KnownKeys(hop, accept_new=self._accept_new)
                sock = self._dial(hop, route) if transport is None else _through(transport, hop)
                client = route.enter_context(paramiko.SSHClient())
                client.set_missing_host_key_policy(known)
                self._log_in(hop, client, known, sock)
                transport = client.get_transport()
                assert transport is not None
                transport.set_keepalive(KEEPALIVE_S)
            self._route = route.pop_all()
        return client

    def _dial(self, host: Host, route: contextlib.ExitStack) -> socket.socket:
        if host.proxy_command:  # paramiko's ProxyCommand has no shell, and spins once the command has ended
            ours, theirs = socket.socketpair()
            with theirs:
                shell = ["sh", "-c", f"exec {host.proxy_command}"]
                proxy = route.enter_context(
                    subprocess.Popen(shell, stdin=theirs.fileno(), stdout=theirs.fileno(), start_new_session=True)
                )
            route.callback(proxy.kill)
            return route.enter_context(ours)
        budget_s = RECONNECT_BUDGET_S if self._lost else CONNECT_BUDGET_S
        sock = route.enter_context(socket.create_connection((host.address, host.port), budget_s))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if hasattr(socket, "TCP_USER_TIMEOUT"):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, SILENCE_S * 1000)
        return sock

    def _log_in(
        self, host: Host, client: paramiko.SSHClient, known: keys.KnownKeys, sock: socket.socket | paramiko.Channel
    ) -> None:
        key, locked = None, ""
        try:
            if host.key is not None:
                key, locked = keys.private(host.key)
            client.connect(
                host.address,
                host.port,
                host.user,
                pkey=key,
                look_for_keys=host.key is None,
                timeout=CONNECT_BUDGET_S,
                banner_timeout=CONNECT_BUDGET_S,
                auth_timeout=CONNECT_BUDGET_S,
                sock=sock,
                transport_factory=known.transport,
            )
        except paramiko.AuthenticationException as problem:
            raise PlaceError(self._refused(host, problem, locked)) from problem
        except (paramiko.SSHException, EOFError) as problem:
            if "No authentication methods" in str(problem):
                raise PlaceError(self._refused(host, problem, locked)) from problem
            raise OSError(f"no SSH: {_error_text(problem)}") from problem

    @staticmethod
    def _refused(host: Host, problem: Exception, locked: str) -> str:
        if isinstance(problem, paramiko.PasswordRequiredException):
            locked = "has a passphrase"
        if locked:
            return f"{host}: the key {host.key or 'in ~/.ssh'} {locked}; give it to an SSH agent (ssh-add)"
        tried = f"the key {host.key}" if host.key is not None else "the keys of an SSH agent and those in ~/.ssh"
        return (
            f"{host.address} rejected the login of {host.user} with {tried}: set the right `user` and `key`, or add "
            "the key to ~/.ssh/authorized_keys there (ssh-copy-id)"
        )

    def _drop(self) -> None:
        self._client = None
        with contextlib.suppress(Exception):
            self._route.close()

    def _run(self, command: Sequence[str], stdin: bytes, budget_s: float) -> CommandResult:
        deadline = time.monotonic() + budget_s
        transport = self._transport()
        try:
            channel = transport.open_session(timeout=CHANNEL_BUDGET_S)
            with contextlib.closing(channel):
                channel.exec_command(for_any_shell(command))
                self._feed(channel, stdin)
                return self._finish(channel, command, budget_s, deadline)
        except (paramiko.SSHException, EOFError, OSError) as problem:
            raise ConnectionLostError(
                f"the SSH connection to {self.host} was lost in the middle of {command[0]}: {_error_text(problem)}"
            ) from problem

    @staticmethod
    def _feed(channel: paramiko.Channel, stdin: bytes) -> None:
        try:
            if stdin:
                channel.sendall(stdin)
            channel.shutdown_write()
        except OSError:
            # The command may already have exited; its exit status then explains why.
            if not channel.exit_status_ready():
                raise

    def _finish(
        self, channel: paramiko.Channel, command: Sequence[str], budget_s: float, deadline: float
    ) -> CommandResult:
        output, complaint = bytearray(), bytearray()
        readable = select.poll()
        readable.register(channel, select.POLLIN)
        while True:
            while channel.recv_ready():
                output += channel.recv(PIECE_BYTES)
            while channel.recv_stderr_ready():
                complaint += channel.recv_stderr(PIECE_BYTES)
            if channel.exit_status_ready() and not channel.recv_ready() and not channel.recv_stderr_ready():
                break
            left = deadline - time.monotonic()
            if left <= 0:
                raise PlaceError(f"{self.host}: the command timed out after {budget_s:g} s: {shlex.join(command)[:80]}")
            # An exit status does not make the channel readable, so poll for it.
            readable.poll(1000 * min(left, EXIT_POLL_S))
        if channel.recv_exit_status() == -1:  # paramiko's value for a channel that closed without a status
            # A failed connection closes its channels before it counts as inactive, and a retry must not use it.
            channel.get_transport().join(RECONNECT_POLL_S)
            raise EOFError("the connection ended")
        # Drain what arrived between the last read and the exit status.
        while piece := channel.recv(PIECE_BYTES):
            output += piece
        while piece := channel.recv_stderr(PIECE_BYTES):
            complaint += piece
        return CommandResult(channel.recv_exit_status(), bytes(output), complaint.decode(errors="replace"))


def _through(jump: paramiko.Transport, host: Host) -> paramiko.Channel:
    try:
        return jump.open_channel("direct-tcpip", (host.address, host.port), (LOOPBACK, 0), timeout=CHANNEL_BUDGET_S)
    except (paramiko.SSHException, EOFError) as problem:
        raise OSError(f"the jump host could not connect to {host.address}: {_error_text(problem)}") from problem


def _error_text(problem: BaseException) -> str:
    if isinstance(problem, OSError) and problem.strerror:
        return problem.strerror
    return str(problem) or type(problem).__name__
