"""The base class for third-party servers, which supplies readiness, probes and version reporting.

A subclass needs `name`, `program` and `launch`. `hello` is a harmless request that the server answers immediately, and
the reply contains `welcome` once clients are served. `hello` is empty for a server that speaks first. Without `hello`,
accepting a connection counts as ready.

A subclass can override `status` to report leadership and roles, and `connect` to supply a client for the server's own
lock. Without `connect`, the scenario must name a client library.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shutil
import ssl
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import replace
from typing import Literal, NamedTuple

from cluster.address import is_loopback
from cluster.errors import PlaceError
from cluster.redaction import redact_bytes
from cluster.systems import conda
from cluster.systems.base import Address, Launch, LockClient, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.credentials import Access, tls_context

#: Searched after PATH: Debian keeps servers outside the PATH of ordinary users.
SERVERS_PATH = ("/usr/sbin", "/usr/local/sbin")
#: Java programs take seconds to start, even on an idle machine.
VERSION_BUDGET_S = 60.0
_EXEC = 'exec "$@"'

#: Where it is set, `ask` keeps its latest reply or error in this list, to explain a failed start.
LAST_REPLY: ContextVar[list[str]] = ContextVar("last_reply")
REPLY_BYTES_SHOWN = 400
#: What ends a probe's reply: bytes in it, a test of the reply so far, or only the end of the stream.
Until = bytes | Callable[[bytes], bool] | None


class Server:
    name: str
    tokens_span_keys = False
    #: The server's command, and the Debian packages that provide it and its helpers.
    program: str
    packages: Sequence[str] = ()
    #: The same on conda-forge. A requested version applies to the first package.
    conda_packages: Sequence[str] = ()
    #: The version to install from conda-forge when the scenario names none and the server is not installed.
    default_version: str | None = None
    #: The oldest version that `launch` can start, if that is known.
    oldest_version: str | None = None
    #: The version that the scenario requests, and whether `cluster.systems.version_selection` has provided it.
    wanted: str | None = None
    provided = False
    #: Set if the programs come from conda-forge.
    environment: conda.Environment | None = None
    #: Other commands or files that nodes need. `launch` gets their paths from `helper`.
    helpers: Sequence[str] = ()
    #: Further arguments for `program`, which a user's subclass may replace. Each `launch` must pass them on.
    options: Sequence[str] = ()
    #: The names of additional ports, with Feature.PORTS.
    ports: Sequence[str] = ()
    #: On hosts: the service that systemd starts in place of `launch`, or else the user who runs `launch`.
    systemd_unit: str | None = None
    run_as: str | None = None
    #: On hosts: the ports that the server's own configuration fixes, by name. Clients use "main".
    port_numbers: Mapping[str, int] = {}
    #: On hosts: the files, directories and glob patterns that make up a release, besides `program`.
    release_files: Sequence[str] = ()
    #: For a sharded system: each initial primary and its replica, with the default number of nodes.
    shards: Sequence[tuple[str, str]] = ()
    #: The arguments that make `program` print its version; empty if it cannot.
    version_arguments: Sequence[str] = ("--version",)
    #: Whether the `status` of the same class can report that a node leads.
    reports_leader = False
    #: Whether nodes exchange their addresses, which must then be the same for all peers.
    tells_addresses = False
    #: Whether clients learn those addresses too, and connect to them instead of the ones that they were given.
    redirects_clients = False
    #: The liveness request. With None, accepting a connection suffices.
    hello: bytes | None = None
    #: The readiness request, if it differs from `hello`.
    question: bytes | None = None
    welcome = b""
    #: A pattern that extracts the running server's version from the readiness reply.
    tells_version: str | None = None
    #: For a server that speaks first: bytes that make it hang up. Its greeting does not show that a probe arrived.
    rejected: bytes | None = None
    #: The client port of an image or a URL that names none.
    usual_port: int | None = None
    #: URL schemes without and with TLS.
    schemes = ("tcp", "tls")
    #: When probes start TLS: on connecting, after the server's first line, or never because the greeting suffices.
    tls_start: Literal["connect", "greeting", "never"] = "connect"
    #: Whether it speaks TLS even without the scenario's `tls`, with a certificate that clients cannot verify.
    self_signed = False
    #: Set from the scenario before the run.
    access = Access()

    async def send_probe(
        self,
        address: Address,
        timeout: float,
        request: bytes | None,
        *,
        until: Until = None,
        relayed: bool = False,
    ) -> bytes:
        """Send a probe request to the server with the scenario's TLS settings, and return the reply.

        A `relayed` request goes to a proxy's address, which no certificate names, so it must contain no credentials.
        """
        tls = self.access.tls
        if tls is None or self.tls_start == "never":
            return await ask(address, timeout, request, until=until)
        context = tls_context(tls, check_name=tls.name is not None or not (relayed or self.access.own_servers))
        handshake = Handshake(context, tls.name or address.host, self.tls_start == "greeting")
        return await ask(address, timeout, request, until=until, tls=handshake)

    def readiness_request(self) -> bytes | None:
        """Return the request whose reply contains `welcome`. Override it to log in with `access`."""
        return self.question or self.hello

    def require_real_addresses(self, node: NodeView) -> None:
        """Raise PlaceError if peers are behind loopback proxies, whose addresses the server would pass on to others."""
        if not is_loopback((node.advertise or node.listen).host) and any(
            is_loopback(peer.host) for peer in node.peers.values()
        ):
            raise PlaceError(f"links between nodes of {self.name} can be shaped only with place local or docker")

    def launch(self, node: NodeView) -> Launch:
        if self.systemd_unit:
            raise PlaceError(f"{self.name} is a systemd unit, which runs only on hosts: add --hosts FILE")
        raise NotImplementedError(f"{type(self).__name__} must define launch(), which says how to start a node")

    def command(self, *arguments: object) -> Launch:
        """Return the command that runs `program` with these arguments."""
        return shell(_EXEC, self.program, *arguments)

    def helper(self, name: str) -> str:
        """Return the path of another program that was installed with the server, or else `name`."""
        return (self.environment.program(name) if self.environment else None) or name

    def version_to_provide(self) -> str | None:
        """Return the server version to find or install before local nodes can start, or None if nothing is needed."""
        if self.provided:
            return None
        # A subclass with a program of its own inherits a default version whose package lacks that program.
        owner = next(one for one in type(self).__mro__ if "default_version" in vars(one))
        downloads = self.default_version and self.program == getattr(owner, "program", self.program)
        return self.wanted or (self.default_version if downloads and self._absent() else None)

    def missing(self) -> str | None:
        """Return what the user must install before a local node can run, or None."""
        if self.version_to_provide() is not None or not self._absent():
            return None
        return self.installation_advice()

    def installation_advice(self) -> str:
        """Return which programs are absent, and how the user can install them."""
        remedies = ["put it on PATH"]
        if self.packages and shutil.which("apt-get"):
            remedies = [f"apt-get install {' '.join(self.packages)}"]
        if self.conda_packages and not self.provided and self.default_version is None:
            remedies.append("set `version: {server: NUMBER}` to install it from conda-forge")
        return f"{self.name} needs {' and '.join(self._absent())}: {', or '.join(remedies)}"

    def _absent(self) -> list[str]:
        helpers = [name for name in self.helpers if program_here(self.helper(name)) is None]
        return [self.program, *helpers] if self.installed() is None else helpers

    def installed(self) -> str | None:
        """Return the program's path on this machine."""
        return program_here(self.program)

    def found(self, version: str) -> str | None:
        """Return the path of the installed server program, or None if it is missing or does not match `version`."""
        known = self.installed() is not None and is_of(version, self.version())
        return self.installed() if known else None

    def take(self, program: str) -> None:
        """Set the path of the server program that the nodes run."""
        self.program = program

    def version(self) -> str:
        found = self.installed()
        if found is None:
            return f"{self.name}, not installed here"
        if not self.version_arguments:
            return self.name
        try:
            done = subprocess.run(
                [found, *self.version_arguments],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                check=True,
                timeout=VERSION_BUDGET_S,
            )
        except (OSError, subprocess.SubprocessError):  # a user's own server need not know `--version`
            return self.name
        said = (done.stdout or done.stderr).strip().splitlines()
        return said[0] if said else self.name

    async def serving(self, address: Address, timeout: float) -> str | None:
        """Return the running server's version, or None if it reports none. Raises NodeUnreachable."""
        if self.tells_version is None:
            return None
        answer = await self.send_probe(address, timeout, self.readiness_request(), until=self.welcome)
        said = re.search(self.tells_version, answer.decode(errors="replace"))
        return None if said is None else f"{self.name} {said[1]}"

    async def probe(self, address: Address, timeout: float) -> bool:
        try:
            await self.send_probe(
                address, timeout, self.rejected or self.hello, until=None if self.rejected else b"", relayed=True
            )
        except NodeUnreachable:
            return False
        return True

    async def probe_port(self, port: str, address: Address, timeout: float) -> bool:
        """Probe one of `ports`, for a server with Feature.PORTS."""
        return await self.probe(address, timeout)

    async def ready(self, address: Address, timeout: float) -> bool:
        try:
            answer = await self.send_probe(address, timeout, self.readiness_request(), until=self.welcome)
        except NodeUnreachable:
            return False
        return self.welcome in answer

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        """Report only that the node answers. Override this to report leadership or roles."""
        await self.send_probe(address, timeout, self.hello, until=b"")
        return NodeStatus()

    async def connect(self, address: Address, timeout: float) -> LockClient:
        raise NodeUnreachable(f"{self.name} has no lock of its own: the scenario must name a library")


class Tcp(Server):
    """A generic TCP server in `image:`, `compose:` or `servers:`. It is ready when it accepts a connection."""

    name = program = "tcp"
    node_counts = NodeCounts(1)


def access_of(system: object) -> Access:
    """Return the credentials for the system's clients, with its URL scheme."""
    if not isinstance(system, Server):
        return Access()
    return replace(system.access, scheme=system.access.scheme or system.schemes[0])


def answers_probes(system: object) -> bool:
    """Return whether a successful `status` shows that the server's process is running.

    It does not if `status` only connects, because the kernel accepts connections for a paused process.
    """
    return not isinstance(system, Server) or system.hello is not None


def reports_leader(system: object) -> bool:
    """Return whether the system's `status` tells which node leads. It does unless the class that defines it says no."""
    owner = next((one for one in type(system).__mro__ if "status" in vars(one)), type(system))
    return bool(vars(owner).get("reports_leader", True))


def program_here(name: str) -> str | None:
    """Return the path of a command on this machine, or a given path if it exists."""
    if "/" in name:
        return name if os.path.exists(name) else None
    return shutil.which(name, path=os.pathsep.join([os.environ.get("PATH", os.defpath), *SERVERS_PATH]))


def is_of(version: str, said: str) -> bool:
    """Return whether a program's version output matches: 3.5 matches 3.5.1, but not 3.50."""
    return re.search(rf"(?<![\d.]){re.escape(version)}(?!\d)", said) is not None


def missing(system: object) -> str | None:
    """Return what the user must install before the system can run locally, if that is known."""
    return system.missing() if isinstance(system, Server) else None


async def serving(system: object, address: Address) -> str | None:
    """Return the version of the server at this address, or None if it reports none."""
    if not isinstance(system, Server):
        return None
    with contextlib.suppress(NodeUnreachable, ValueError, KeyError):
        return await system.serving(address, VERSION_BUDGET_S)
    return None


def has_client(system: object) -> bool:
    """Return whether the system has its own client, so that a scenario needs no library."""
    return getattr(type(system), "connect", None) is not Server.connect


def shell(script: str, *arguments: object) -> Launch:
    """Return the command for a script that ends with `exec` of the server. The arguments are $1, $2, ... . The script
    runs where the node does, with `SERVERS_PATH` added to PATH."""
    return Launch(["sh", "-euc", f'PATH="$PATH:{":".join(SERVERS_PATH)}"\n{script}', "sh", *map(str, arguments)])


def without_shell(argv: Sequence[str]) -> Sequence[str]:
    """Unwrap `Server.command`, whose shell only extends PATH, for an image that may have no shell."""
    wrapper = shell(_EXEC).argv
    return argv[len(wrapper) :] if argv[: len(wrapper)] == wrapper else argv


#: A script prologue after which `$as COMMAND` runs as an ordinary user who can write to the current directory. Root
#: becomes `nobody`, in a user namespace if possible, because root's directories stay accessible there.
AS_USER = """
as=
if [ "$(id -u)" = 0 ]; then
  as="unshare --user --map-user=65534 --map-group=65534"
  $as true 2>/dev/null || { chown 65534:65534 .; as="setpriv --reuid=65534 --regid=65534 --clear-groups"; }
fi
"""


def members(node: NodeView, port: str | None = None) -> dict[str, Address]:
    """Return the address of each node, including this one, in the order n1, n2, ... . `port` is one of `ports`."""
    view = node if port is None else node.ports[port]
    addresses = {**view.peers, node.id: view.advertise or view.listen}
    return {name: addresses[name] for name in sorted(addresses, key=lambda name: (len(name), name))}


async def hangs_up(address: Address, timeout: float, invalid: bytes) -> bool:
    """Send the bytes `invalid`, and return whether the server closes the connection within `timeout` seconds.

    This probes a port that would reply only to other servers of the cluster.
    """
    try:
        async with asyncio.timeout(timeout):
            reader, writer = await asyncio.open_connection(address.host, address.port)
            with contextlib.closing(writer):
                writer.write(invalid)
                await reader.read()
    except OSError:
        return False
    return True


class Handshake(NamedTuple):
    context: ssl.SSLContext
    server_name: str
    after_greeting: bool = False


async def ask(
    address: Address, timeout: float, says: bytes | None, *, until: Until = None, tls: Handshake | None = None
) -> bytes:
    """Send `says` over a new connection, and return the reply up to `until` or the end of the stream.

    If `says` is None, only connect. Raises NodeUnreachable.
    """
    writer, answer, error = None, b"", "the connection was closed without a reply"
    try:
        async with asyncio.timeout(timeout):
            reader, writer = await asyncio.open_connection(address.host, address.port)
            if tls is not None:
                answer = await reader.readline() if tls.after_greeting else b""
                await writer.start_tls(tls.context, server_hostname=tls.server_name)
            if says is None:
                error = "the connection was accepted"
                return b""
            writer.write(says)
            while not (answer and _ends(answer, until)) and (more := await reader.read(65_536)):
                answer += more
    except OSError as problem:  # includes TimeoutError and SSLError
        error = str(problem) or ("timed out" if isinstance(problem, TimeoutError) else type(problem).__name__)
        answer = b"" if isinstance(problem, ssl.SSLError) else answer
        raise NodeUnreachable(f"{address}: {problem!r}") from problem
    finally:
        # The last attempt gets only the rest of the budget; its timeout must not hide the reply before it.
        if (last := LAST_REPLY.get(None)) is not None and (answer or not last or error != "timed out"):
            last[:] = [repr(redact_bytes(answer)[-REPLY_BYTES_SHOWN:])[1:] if answer else f"none ({error})"]
        if writer is not None:
            if tls is not None:  # first: in Python 3.11.2, abort() raises once both ends have closed
                writer.transport.abort()  # do not wait for a paused server's close_notify
            writer.close()
    if not answer:
        raise NodeUnreachable(f"{address} closed the connection without a reply")
    return answer


def _ends(answer: bytes, until: Until) -> bool:
    return until(answer) if callable(until) else until is not None and until in answer
