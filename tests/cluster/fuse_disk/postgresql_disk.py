"""`postgresql_disk.py FOLDER`: PostgreSQL, which refuses to run as root, on a disk that gets full and forgets.

Run as an ordinary user; prints what happened, one step a line.
"""

from __future__ import annotations

import asyncio
import os
import stat
import sys
from pathlib import Path

from cluster.faulty.control import DiskMode
from cluster.places.base import Capability
from cluster.places.local import LocalPlace
from cluster.places.networks import privileges
from cluster.places.networks.selection import NAMESPACES
from cluster.readiness import await_ready
from cluster.systems.postgresql import PostgreSQL
from tests.patience import PATIENCE_S

NODE = "n1"


async def sql(place: LocalPlace, *commands: str) -> str:
    """What the server says to these, or what is wrong."""
    where = place.address(NODE)
    server = ("-h", where.host, "-p", str(where.port), "-U", "postgres")
    ordered = [word for command in commands for word in ("-c", command)]
    process = await asyncio.create_subprocess_exec(
        *("psql", "--no-psqlrc", "--tuples-only", "--no-align", "--quiet", *server, *ordered),
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    said, _ = await process.communicate()
    return said.decode().strip()


async def serves(place: LocalPlace) -> None:
    # Making a database writes a thousand files.
    readiness = await await_ready(place, [NODE], 2 * PATIENCE_S)
    assert readiness.complete, readiness.describe()


async def main(folder: Path) -> None:
    place = LocalPlace(PostgreSQL(), [NODE], folder, network=NAMESPACES)
    place.equip({Capability.BREAK_DISKS})
    await place.start()
    try:
        await serves(place)
        await place.disks()[NODE].begin_run()
        database = await place.network.do(NODE, os.stat, folder / "nodes" / NODE / "data" / "db")
        print("owned by", "us" if database.st_uid == os.getuid() else database.st_uid, stat.filemode(database.st_mode))
        await place.break_disk(NODE, DiskMode.FULL)
        print(await sql(place, "create table numbers as select generate_series(1, 100000)"))
        assert (await place.disk_report(NODE)).hits > 0
        await place.break_disk(NODE, None)
        await serves(place)  # a full disk may have made it start anew
        print(await sql(place, "create table numbers as select generate_series(1, 100000)", "select 'room again'"))
        await place.break_disk(NODE, DiskMode.VOLATILE, slow_ms=10)
        assert await sql(place, "set synchronous_commit = off", "insert into numbers values (0)") == ""
        await place.kill_node(NODE)
        await place.break_disk(NODE, None)
        await place.start_node(NODE)
        await serves(place)
        print(await sql(place, "select count(*) >= 100000 from numbers"))
    finally:
        await place.close()


if __name__ == "__main__":
    privileges.take()
    asyncio.run(main(Path(sys.argv[1])))
