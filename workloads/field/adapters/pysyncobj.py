"""pysyncobj's ReplLockManager. The clients form their own Raft cluster, so there is no server."""

import socket
import time
from pathlib import Path

from pysyncobj import SyncObj, SyncObjConf
from pysyncobj.batteries import ReplLockManager


class Pysyncobj:
    server = "files"
    packages = ["pysyncobj==0.3.17"]
    promises = {"lease": "renewed"}
    unpromised = ["answers", "timely"]

    def __init__(self, server):
        files = {name: Path(server.folder, name) for name in server.clients}
        own = files.pop(server.client)
        if not own.exists():  # a restarted client keeps its address and journal
            with socket.create_connection((server.host, server.port)) as connection:
                host = connection.getsockname()[0]
            with socket.create_server((host, 0)) as free:
                own.write_text(f"{host}:{free.getsockname()[1]}")
        while not all(others := [file.exists() and file.read_text() for file in files.values()]):
            time.sleep(0.05)
        self.locks = ReplLockManager(autoUnlockTime=server.lease_s)
        self.cluster = SyncObj(own.read_text(), others, SyncObjConf(journalFile=f"{own}.journal"), [self.locks])
        while not self.cluster.isReady():
            time.sleep(0.05)

    def acquire(self, key, lease_s, wait_s):
        return key if self.locks.tryAcquire(key, sync=True, timeout=5) else None

    def release(self, key):
        self.locks.release(key, sync=True, timeout=5)
