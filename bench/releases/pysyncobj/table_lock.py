"""A client of the lock table in server.py."""

import http.client
import json
import time
import uuid


class TableLock:
    compose = "compose.yaml"
    leader = {"http": "/status", "match": '"leader": true'}
    promises = {"tokens": "all-keys", "fsync": "deferred"}  # PySyncObj never syncs its journal (its issue 84)
    unpromised = ["clocks"]

    def __init__(self, server):
        self.address = server.host, server.port

    def call(self, verb, *arguments):
        connection = http.client.HTTPConnection(*self.address, timeout=3)
        try:
            connection.request("POST", f"/{verb}", json.dumps(arguments))
            reply = connection.getresponse()
            answer = json.loads(reply.read())
        finally:
            connection.close()
        if reply.status != 200:
            raise OSError(f"{reply.status} {answer}")
        return answer

    def acquire(self, key, lease_s, wait_s):
        owner, end = uuid.uuid4().hex, time.monotonic() + wait_s
        while not (token := self.call("acquire", key, owner, time.time(), lease_s)):
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)
        return key, owner, token

    def release(self, lock):
        return self.call("release", *lock[:2], time.time())

    def token(self, lock):
        return lock[2]
