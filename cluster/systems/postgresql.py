"""PostgreSQL, alone or behind pgbouncer. Its advisory locks belong to a session, and end with it."""

from __future__ import annotations

import os
import shutil
import struct
from collections.abc import Sequence
from pathlib import Path
from types import MappingProxyType

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeUnreachable, NodeView
from cluster.systems.server import AS_USER, Server, program_here, shell

#: Where Debian keeps the programs of each version.
PROGRAMS = "/usr/lib/postgresql"

#: An interrupted initialization leaves no database. Every connection is trusted. $2 is the directory of the programs;
#: if it is empty, PATH is searched, then Debian's newest version. PostgreSQL uses absolute paths, and its user may be
#: unable to enter a parent directory such as root's home, so the path leads through a file descriptor.
START = f"""cd "$1"
{AS_USER}
exec $as sh -euc '
PATH="${{2:+$2:}}$PATH:$(ls -d {PROGRAMS}/*/bin 2>/dev/null | sort -V | tail -n 1 | grep . || echo /bin)"
exec 7<.
data=/proc/self/fd/7/db
cd /
if ! [ -e $data ]; then
  rm -rf $data.new
  initdb -D $data.new -U postgres -A trust -E UTF8 --locale=C --no-sync >&2
  echo "host all all all trust" >>$data.new/pg_hba.conf
  mv $data.new $data
fi
shift 2
exec postgres -D $data -k "" "$@"' sh "$@"
"""

BOUNCE = f"""cd "$1"
{AS_USER}
exec $as sh -euc 'printf %s "$1" >pgbouncer.ini; exec pgbouncer pgbouncer.ini' sh "$2"
"""


def message(body: bytes) -> bytes:
    return struct.pack(">i", len(body) + 4) + body


class PostgreSQL(Server):
    name = "postgresql"
    #: Replication is asynchronous by default, and `now()` is the wall clock.
    limits = MappingProxyType({"survives": ("restart",), "clock": "wall"})
    node_counts = NodeCounts(1, 1, 1)
    features = frozenset({Feature.DATA})
    steps_down = True  # it refuses root
    program = "postgres"
    packages: Sequence[str] = ("postgresql",)
    conda_packages = ("postgresql",)
    default_version: str | None = "18"
    usual_port = 5432
    schemes = ("postgresql", "postgresql")
    tls_start = "never"
    #: An SSLRequest, and a StartupMessage, whose reply includes the server's version.
    hello = message(struct.pack(">i", 80877103))
    question = message(struct.pack(">i", 3 << 16) + b"user\0postgres\0database\0postgres\0\0")
    welcome = b"server_version"
    tells_version = r"server_version\0([\w.]+)"
    options: Sequence[str] = ("-c", "max_connections=500")
    #: The directory of the chosen version's programs, if one was chosen.
    programs = ""

    def launch(self, node: NodeView) -> Launch:
        return shell(START, node.data, self.programs, "-h", node.listen.host, "-p", node.listen.port, *self.options)

    def readiness_request(self) -> bytes | None:
        if self.access.user is None and self.access.database is None:
            return self.question
        names = f"user\0{self.access.user or 'postgres'}\0database\0{self.access.database or 'postgres'}\0\0"
        return message(struct.pack(">i", 3 << 16) + names.encode())

    @property
    def _protected(self) -> bool:
        return self.access.password is not None or self.access.tls is not None

    async def ready(self, address: Address, timeout: float) -> bool:
        """Return whether the server is ready.

        As for pg_isready, a demand for a password or for TLS counts as ready: a server that is starting up makes
        neither.
        """
        if not self._protected:
            return await super().ready(address, timeout)
        try:
            reply = await self.send_probe(address, timeout, self.readiness_request(), until=b"")
        except NodeUnreachable:
            return False
        return reply.startswith(b"R") or (self.access.tls is not None and b"\0C28000\0" in reply)

    async def serving(self, address: Address, timeout: float) -> str | None:
        return None if self._protected else await super().serving(address, timeout)

    def installed(self) -> str | None:
        if self.programs:
            return shutil.which(self.program, path=self.programs)
        debian = sorted(Path(PROGRAMS).glob(f"*/bin/{self.program}"), key=lambda path: float(path.parts[-3]))
        return program_here(self.program) or (str(debian[-1]) if debian else None)

    def found(self, version: str) -> str | None:
        """Return the path of the program with that version, also searching Debian's directory for it."""
        return super().found(version) or shutil.which(self.program, path=f"{PROGRAMS}/{version}/bin")

    def take(self, program: str) -> None:
        self.programs = os.path.dirname(program)


class PgBouncer(PostgreSQL):
    """PostgreSQL behind pgbouncer: n1 is the database, and clients connect to n2, which pools by transaction."""

    name = "postgresql-pgbouncer"
    default_version = None  # the download would lack pgbouncer
    node_counts = NodeCounts(2, 2, 2)
    packages = ("postgresql", "pgbouncer")
    helpers = ("pgbouncer",)
    pool_mode = "transaction"

    def client_nodes(self, nodes: Sequence[str]) -> Sequence[str]:
        return nodes[1:]

    def launch(self, node: NodeView) -> Launch:
        if node.id == "n1":
            return super().launch(node)
        server = node.peers["n1"]
        config = f"""\
[databases]
* = host={server.host} port={server.port} user=postgres
[pgbouncer]
listen_addr = {node.listen.host}
listen_port = {node.listen.port}
unix_socket_dir =
auth_type = any
pool_mode = {self.pool_mode}
max_client_conn = 500
; PostgreSQL may be starting or restarting, and the default retry interval is 15 s.
server_login_retry = 1
"""
        return shell(BOUNCE, node.data, config)
