"""MySQL 8.0 or later. Its locks (GET_LOCK) belong to a session, and end with it."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.systems.base import Launch, NodeView
from cluster.systems.mariadb import MariaDB
from cluster.systems.server import shell

APPARMOR_PROFILES = Path("/etc/apparmor.d")

#: `root` may connect from anywhere without a password; --skip-grant-tables would turn off networking. Without a host
#: cache, probes that never log in cannot get the harness blocked.
START = """
data=$1 host=$2 port=$3 program=$4
shift 4
set -- "$program" --no-defaults --user="$(id -un)" --skip-log-bin --performance-schema=OFF --auto-generate-certs=OFF \\
  --loose-innodb-redo-log-capacity=8M --innodb-buffer-pool-size=32M --max-connections=500 "$@"
if ! [ -e "$data/db" ]; then
  rm -rf "$data/db.new"
  echo "CREATE USER root@'%'; GRANT ALL ON *.* TO root@'%';" >"$data/init.sql"
  "$@" --initialize-insecure --datadir="$data/db.new" --init-file="$data/init.sql" --innodb-flush-method=nosync >&2
  mv "$data/db.new" "$data/db"
fi
exec "$@" --datadir="$data/db" --socket= --mysqlx=OFF --secure-file-priv=NULL --bind-address="$host" --port="$port" \\
  --skip-name-resolve --host-cache-size=0
"""


class MySQL(MariaDB):
    name = "mysql"
    program = "mysqld"
    packages = ()  # Debian has MariaDB instead
    conda_packages = ("mysql-server",)
    default_version = "9.6"
    oldest_version = "8.0"
    #: The greeting ends with the name of the authentication plugin.
    welcome = b"_password"
    tells_version = r"\n(\d+\.[\d.]+)"

    def launch(self, node: NodeView) -> Launch:
        return shell(START, node.data, node.listen.host, node.listen.port, self.program, *self.options)

    def installed(self) -> str | None:
        """Return the path of `mysqld`, or None if it is missing, confined, or only the link that MariaDB installs."""
        found = super().installed()
        if found is None or os.path.realpath(found).endswith("/mariadbd"):
            return None
        # Ubuntu's AppArmor profile for its own build forbids a data directory in the store.
        profile = os.path.realpath(found).strip("/").replace("/", ".")
        confined = (APPARMOR_PROFILES / profile).is_file() and not (APPARMOR_PROFILES / "disable" / profile).exists()
        return None if confined and self.wanted != found else found
