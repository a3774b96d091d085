"""What every server repeats: a system that says how it is started, and how it answers, has the rest from here.

Such a system needs `name`, `program` and `launch`. `hello` is something harmless that the server answers at once, and
`welcome` is in its answer when clients are served. A server that speaks first has an empty `hello`; of one that says
nothing by itself, it is enough that it takes a connection.

A class of its own may say more: `status`, who leads and which role a node has; `connect`, a client of the server's own
lock. Without that one, a client library has to be named by the scenario.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shutil
import ssl
import subprocess
from collections.abc import Sequence
from contextvars import ContextVar
from dataclasses import replace
from typing import Literal, NamedTuple

from cluster.errors import PlaceError
from cluster.node.address import is_loopback
from cluster.redaction import redact_bytes
from cluster.systems.access import Access, tls_context
from cluster.systems.base import Address, Launch, LockClient, NodeCounts, NodeStatus, NodeUnreachable, NodeView

#: Where Debian has servers that users don't start by hand.
SERVERS_PATH = ("/usr/sbin", "/usr/local/sbin")
#: Some are Java programs, which take seconds to begin on a machine that is idle.
VERSION_BUDGET_S = 60.0
_EXEC = 'exec "$@"'

#: Where it is set, `ask` keeps its latest reply or error in this list, to explain a failed start.
LAST_REPLY: ContextVar[list[str]] = ContextVar("last_reply")
REPLY_BYTES_SHOWN = 400


class Server:
    name: str
    tokens_span_keys = False
    #: The command that serves, and the Debian packages that have it and all that it needs.
    program: str
    packages: Sequence[str] = ()
    #: The version that is asked for, instead of the one that is installed (`cluster.systems.versions`).
    wanted: str | None = None
    #: Other commands, or files, without which it can't run.
    helpers: Sequence[str] = ()
    #: The names of those beside the main one, with Feature.PORTS.
    ports: Sequence[str] = ()
    #: What `program` is called with to tell its version.
    version_arguments: Sequence[str] = ("--version",)
    #: Whether nodes tell each other their addresses, so that these have to be the same for all.
    tells_addresses = False
    #: What is sent to see whether something answers; None: to take a connection is answer enough.
    hello: bytes | None = None
    #: What is sent to see whether clients are served, if that takes another question.
    question: bytes | None = None
    welcome = b""
    #: What its answer says of the version of a server that runs, if anything.
    tells_version: str | None = None
    #: For a server that speaks first: bytes that make it hang up. Its greeting does not show that a probe arrived.
    rejected: bytes | None = None
    #: The client port of an image or a URL that names none.
    usual_port: int | None = None
    #: URL schemes without and with TLS.
    schemes = ("tcp", "tls")
    #: When probes start TLS: on connecting, after the server's first line, or never because the greeting suffices.
    tls_start: Literal["connect", "greeting", "never"] = "connect"
    #: Set from the scenario before the run.
    access = Access()

    async def send_probe(
        self,
        address: Address,
        timeout: float,
        request: bytes | None,
        *,
        until: bytes | None = None,
        relayed: bool = False,
    ) -> bytes:
        """Call `ask` with the scenario's TLS settings. A `relayed` request goes to a proxy's address, which no
        certificate names, so it must contain no credentials."""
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
        """Refuse peers behind loopback proxies, whose addresses the server would pass on to others."""
        if not is_loopback((node.advertise or node.listen).host) and any(
            is_loopback(peer.host) for peer in node.peers.values()
        ):
            raise PlaceError(f"links between nodes of {self.name} can be delayed or shaped only at local and docker")

    def launch(self, node: NodeView) -> Launch:
        raise NotImplementedError(f"{type(self).__name__} has to say how a node is started")

    def command(self, *arguments: object) -> Launch:
        """The program with these arguments."""
        return shell(_EXEC, self.program, *arguments)

    def missing(self) -> str | None:
        """What has to be installed on this machine before a node can run here; None: nothing."""
        if self.installed() is not None and all(map(program_here, self.helpers)):
            return None
        needed = " and ".join([self.program, *self.helpers])
        return f"{self.name} needs {needed}: apt-get install {' '.join(self.packages) or self.program}"

    def installed(self) -> str | None:
        """Where the program is on this machine."""
        return program_here(self.program)

    def found(self, version: str) -> str | None:
        """Where this machine has the program in that version."""
        known = self.installed() is not None and is_of(version, self.version())
        return self.installed() if known else None

    def take(self, program: str) -> None:
        """Have nodes run the program that is there."""
        self.program = program

    def version(self) -> str:
        found = self.installed()
        if found is None:
            return f"{self.name}, not installed here"
        done = subprocess.run(
            [found, *self.version_arguments], capture_output=True, text=True, check=False, timeout=VERSION_BUDGET_S
        )
        said = (done.stdout or done.stderr).strip().splitlines()
        return said[0] if said else self.name

    async def serving(self, address: Address, timeout: float) -> str | None:
        """The version of the server that is there; None: it doesn't say. Raises NodeUnreachable."""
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
        """Of one of `ports`, for a server that has Feature.PORTS."""
        return await self.probe(address, timeout)

    async def ready(self, address: Address, timeout: float) -> bool:
        try:
            answer = await self.send_probe(address, timeout, self.readiness_request(), until=self.welcome)
        except NodeUnreachable:
            return False
        return self.welcome in answer

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        """That it answers; a server that tells more of itself has a method of its own."""
        await self.send_probe(address, timeout, self.hello, until=b"")
        return NodeStatus("", 0, term=0, leads=False, leader=None)

    async def connect(self, address: Address, timeout: float) -> LockClient:
        raise NodeUnreachable(f"{self.name} has no lock of its own: the scenario has to name a library")


class Tcp(Server):
    """Any server in `image:`, `compose:` or `servers:`. It is ready when it accepts a connection."""

    name = program = "tcp"
    node_counts = NodeCounts(1)


def access_of(system: object) -> Access:
    """Return the credentials for the system's clients, with its URL scheme."""
    if not isinstance(system, Server):
        return Access()
    return replace(system.access, scheme=system.access.scheme or system.schemes[0])


def answers_probes(system: object) -> bool:
    """Return whether a status call needs the server's process. The kernel accepts connections for a paused one."""
    return not isinstance(system, Server) or system.hello is not None


def program_here(name: str) -> str | None:
    """Where this machine has a command; a path stands for itself, if it is there."""
    if "/" in name:
        return name if os.path.exists(name) else None
    return shutil.which(name, path=os.pathsep.join([os.environ.get("PATH", os.defpath), *SERVERS_PATH]))


def is_of(version: str, said: str) -> bool:
    """Whether a program that says so of itself is of that version: 3.5 is 3.5.1 as well, and not 3.50."""
    return re.search(rf"(?<![\d.]){re.escape(version)}(?!\d)", said) is not None


def missing(system: object) -> str | None:
    """What has to be installed on this machine before the system can run here, if it is known."""
    return system.missing() if isinstance(system, Server) else None


async def serving(system: object, address: Address) -> str | None:
    """Which version of a server answers there; None where nobody says."""
    if not isinstance(system, Server):
        return None
    with contextlib.suppress(NodeUnreachable, ValueError, KeyError):
        return await system.serving(address, VERSION_BUDGET_S)
    return None


def has_client(system: object) -> bool:
    """Whether the system brings clients of its own, so that a scenario need not name a library."""
    return getattr(type(system), "connect", None) is not Server.connect


def shell(script: str, *arguments: object) -> Launch:
    """A script that ends by `exec` of the server; the arguments are $1, $2, ... . It finds what Debian keeps from the
    paths of ordinary users, and runs wherever the node does."""
    return Launch(["sh", "-euc", f'PATH="$PATH:{":".join(SERVERS_PATH)}"\n{script}', "sh", *map(str, arguments)])


def without_shell(argv: Sequence[str]) -> Sequence[str]:
    """Unwrap `Server.command`, whose shell only extends PATH, for an image that may have no shell."""
    wrapper = shell(_EXEC).argv
    return argv[len(wrapper) :] if argv[: len(wrapper)] == wrapper else argv


#: For the beginning of a script: `$as COMMAND` is done by an ordinary user who may write to the current folder. Root
#: becomes nobody; in a user namespace where there are any, as then folders that only root may enter are no obstacle.
AS_USER = """
as=
if [ "$(id -u)" = 0 ]; then
  as="unshare --user --map-user=65534 --map-group=65534"
  $as true 2>/dev/null || { chown 65534:65534 .; as="setpriv --reuid=65534 --regid=65534 --clear-groups"; }
fi
"""


class Handshake(NamedTuple):
    context: ssl.SSLContext
    server_name: str
    after_greeting: bool = False


async def ask(
    address: Address, timeout: float, says: bytes | None, *, until: bytes | None = None, tls: Handshake | None = None
) -> bytes:
    """Send `says` over a new connection, and return the reply up to `until` or the end of the stream. With None, only
    connect. Raises NodeUnreachable."""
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
            while not (answer and until is not None and until in answer) and (more := await reader.read(65_536)):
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
            writer.close()
            if tls is not None:
                writer.transport.abort()  # do not wait for a paused server's close_notify
    if not answer:
        raise NodeUnreachable(f"{address} hung up without an answer")
    return answer
