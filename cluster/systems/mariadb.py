"""MariaDB. Its locks (GET_LOCK) belong to a session, and end with it."""

from __future__ import annotations

from collections.abc import Sequence
from types import MappingProxyType

from cluster.systems.base import Feature, Launch, NodeCounts, NodeView
from cluster.systems.server import Server, shell

#: Any user name and password are accepted. By default, 100 probes that never log in would get the harness blocked.
#: With --user, mariadb-install-db fails on a path that contains a space.
#: A starting server deletes all temporary tables in its tmpdir, also those of other servers, so each uses its datadir.
START = """
if ! [ -e "$1/db" ]; then
  rm -rf "$1/db.new"
  mariadb-install-db --no-defaults --datadir="$1/db.new" --tmpdir=. --skip-test-db >&2
  mv "$1/db.new" "$1/db"
fi
data=$1 host=$2 port=$3 program=$4
shift 4
exec "$program" --no-defaults --user="$(id -un)" --datadir="$data/db" --socket=socket --tmpdir=. \\
  --bind-address="$host" --port="$port" --skip-grant-tables --skip-name-resolve \\
  --max-connect-errors=4294967295 --max-connections=500 "$@"
"""


class MariaDB(Server):
    name = "mariadb"
    #: Replication is asynchronous by default, and `NOW()` is the wall clock.
    limits = MappingProxyType({"survives": ("restart",), "clock": "wall"})
    node_counts = NodeCounts(1, 1, 1)
    features = frozenset({Feature.DATA})
    program = "mariadbd"
    packages: Sequence[str] = ("mariadb-server",)
    usual_port = 3306
    schemes = ("mysql", "mysql")
    tls_start = "never"
    hello = b""  # it speaks first
    rejected = b"\x01\x00\x00\x01\x00"  # a login packet of one byte
    welcome = b"MariaDB"
    tells_version = r"([\d.]+)-MariaDB"

    def launch(self, node: NodeView) -> Launch:
        return shell(START, node.data, node.listen.host, node.listen.port, self.program, *self.options)
