# ruff: noqa: RUF012
import http.client
import json
import threading
import time
import uuid
from types import SimpleNamespace


class RaftLock:
    """The servers fix the lease (LOCK_TTL), so lease_s only paces the heartbeats."""

    compose = "compose.yaml"
    leader = {"http": "/status", "match": '"leader": true'}
    promises = {"lease": "renewed"}
    unpromised = ["answers"]

    def __init__(self, server):
        self.host, self.port = server.host, server.port

    def call(self, verb, lock):
        connection = http.client.HTTPConnection(self.host, self.port, timeout=3)
        try:
            connection.request("POST", f"/{verb}", json.dumps({"key": lock.key, "owner": lock.owner}))
            reply = connection.getresponse()
            body = reply.read()
        finally:
            connection.close()
        if reply.status != 200:
            raise OSError(f"{reply.status} {body.decode()}")
        return json.loads(body)["ok"]

    def acquire(self, key, lease_s, wait_s):
        lock = SimpleNamespace(key=key, owner=uuid.uuid4().hex, done=threading.Event())
        end = time.monotonic() + wait_s
        while not self.call("acquire", lock):
            if wait_s >= 0 and time.monotonic() >= end:
                return None
            time.sleep(0.1)
        threading.Thread(target=self.beat, args=(lock, min(lease_s, 3) / 4), daemon=True).start()
        return lock

    def beat(self, lock, period):
        while not lock.done.wait(period):
            try:
                if not self.call("heartbeat", lock):
                    return
            except (OSError, ValueError, http.client.HTTPException):
                pass

    def release(self, lock):
        lock.done.set()
        self.call("release", lock)
