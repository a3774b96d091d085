import os
import sys

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout

zk = KazooClient(os.environ["LOCK_SERVERS"], timeout=int(os.environ["LOCK_LEASE_MS"]) / 1000)
zk.start()
held = {}


def call(verb, grant, _lease_ms=None, wait_ms=None, key=None):
    if verb == "release":
        return held[grant].release()
    semaphore = held[grant] = zk.Semaphore("/" + key, max_leases=2)
    wait_s = int(wait_ms) / 1000
    try:
        return semaphore.acquire(blocking=wait_s > 0, timeout=wait_s or None)
    except LockTimeout:
        return False


print("@fencepost ready", flush=True)
for line in sys.stdin:
    try:
        answer = "yes" if call(*line.rstrip("\n").split(" ", 4)) else "no"
    except Exception as error:
        answer = "error " + repr(error)
    print("@fencepost " + answer, flush=True)
