"""Shows without Fencepost that a secondary whose sync source goes silent during their handshake stops replicating.

usage: python stalled_handshake.py [--control]

It needs mongod and pymongo, and listens on loopback. A fail point widens the handshake so that the primary can be
stopped during it. In the control, the primary is stopped just after the same slow handshake.
"""

import contextlib
import signal
import subprocess
import sys
import tempfile
import time

import pymongo
from pymongo.errors import PyMongoError

OLD, NEW, STALLED = PORTS = 27101, 27102, 27103
HANDSHAKE_S, PATIENCE_S = 3, 120


def start(port, stack):
    data = stack.enter_context(tempfile.TemporaryDirectory())
    options = f"--replSet rs --bind_ip 127.0.0.1 --port {port} --nounixsocket --setParameter enableTestCommands=1"
    process = stack.enter_context(
        subprocess.Popen(["mongod", "--dbpath", data, *options.split()], stdout=subprocess.DEVNULL)
    )
    stack.callback(process.kill)
    return process


def eventually(condition):
    end = time.monotonic() + PATIENCE_S
    while time.monotonic() < end:
        with contextlib.suppress(PyMongoError):
            if condition():
                return True
        time.sleep(0.2)
    return False


def write(port, concern):
    with pymongo.timeout(3):
        return clients[port].test.get_collection("c", write_concern=pymongo.WriteConcern(concern)).insert_one({})


def sync_source():
    return clients[STALLED].admin.command("replSetGetStatus")["syncSourceHost"]


with contextlib.ExitStack() as stack:
    servers = {port: start(port, stack) for port in PORTS}
    clients = {port: pymongo.MongoClient("127.0.0.1", port, directConnection=True) for port in PORTS}
    members = [{"_id": at, "host": f"127.0.0.1:{port}", "priority": 2 - at} for at, port in enumerate(PORTS)]
    old = clients[OLD].admin
    assert eventually(lambda: old.command("replSetInitiate", {"_id": "rs", "members": members}))
    assert eventually(lambda: write(OLD, 3))

    slow = {"failCommands": ["hello", "isMaster"], "appName": "OplogFetcher", "failInternalCommands": True}
    slow |= {"blockConnection": True, "blockTimeMS": 1000 * HANDSHAKE_S}
    count = old.command("configureFailPoint", "failCommand", mode={"times": 1}, data=slow)["count"]
    clients[STALLED].admin.command("replSetSyncFrom", f"127.0.0.1:{OLD}")
    assert eventually(
        lambda: write(OLD, 1) and old.command("waitForFailPoint", "failCommand", timesEntered=count + 1, maxTimeMS=500)
    )
    if "--control" in sys.argv:
        assert eventually(lambda: write(OLD, 3))

    servers[OLD].send_signal(signal.SIGSTOP)
    stopped = time.monotonic()
    assert eventually(lambda: write(NEW, 1))
    print(f"a new primary after {time.monotonic() - stopped:.0f} s")
    served = eventually(lambda: write(NEW, "majority"))
    outcome = "a majority write" if served else "no majority write"
    print(f"{outcome} after {time.monotonic() - stopped:.0f} s; syncing from {sync_source()}")
    sys.exit(not served)
