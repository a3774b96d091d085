"""PostgreSQL, alone or behind pgbouncer. Its advisory locks belong to a session, and end with it."""

from __future__ import annotations

import os
import shutil
import struct
from collections.abc import Sequence
from pathlib import Path

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeUnreachable, NodeView
from cluster.systems.server import AS_USER, Server, shell

#: Where Debian keeps the programs of each version.
PROGRAMS = "/usr/lib/postgresql"

#: The database is there as a whole or not at all, also when its making was interrupted. Whoever gets this far may in.
#: $2 is a folder of programs, if not that of the newest version. PostgreSQL names its files by whole paths, and its
#: user may not get through the folders above its own, such as root's home: so the path leads through a descriptor.
START = f"""cd "$1"
{AS_USER}
exec $as sh -euc '
PATH="${{2:-$(ls -d {PROGRAMS}/*/bin | sort -V | tail -n 1)}}:$PATH"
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
    node_counts = NodeCounts(1, 1, 1)
    features = frozenset({Feature.DATA})
    steps_down = True  # it refuses root
    program = "postgres"
    packages: Sequence[str] = ("postgresql",)
    usual_port = 5432
    schemes = ("postgresql", "postgresql")
    tls_start = "never"
    #: Whether it speaks TLS; and the beginning of a session, which tells the server's version.
    hello = message(struct.pack(">i", 80877103))
    question = message(struct.pack(">i", 3 << 16) + b"user\0postgres\0database\0postgres\0\0")
    welcome = b"server_version"
    tells_version = r"server_version\0([\d.]+)"
    options: Sequence[str] = ("-c", "max_connections=500")
    #: The folder of the programs of one version; empty: the newest that there is.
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
        """Like pg_isready, accept a demand for a password or for TLS: a server that is starting up makes neither."""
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
        versions = sorted(Path(PROGRAMS).glob("*/bin"), key=lambda path: float(path.parent.name))
        folder = self.programs or (str(versions[-1]) if versions else "")
        return shutil.which(self.program, path=folder) if folder else None

    def found(self, version: str) -> str | None:
        """Of a major version, such as 15; Debian has one of each at most."""
        return shutil.which(self.program, path=f"{PROGRAMS}/{version}/bin")

    def take(self, program: str) -> None:
        self.programs = os.path.dirname(program)


class PgBouncer(PostgreSQL):
    """n1 is PostgreSQL, and clients go to n2, a pooler that gives a connection to a client for one transaction."""

    name = "postgresql-pgbouncer"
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
; PostgreSQL starts beside it, and is killed: by default it would be asked again only after 15 s.
server_login_retry = 1
"""
        return shell(BOUNCE, node.data, config)
