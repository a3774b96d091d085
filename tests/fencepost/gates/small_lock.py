"""The client of `small_server.py`."""

import json
import socket
import time


class SmallLock:
    server = "small_system:Small"

    def __init__(self, server):
        self.address = server.host, server.port

    def call(self, *command):
        with socket.create_connection(self.address, timeout=2) as link, link.makefile() as replies:
            link.sendall(json.dumps(command).encode() + b"\n")
            reply = json.loads(replies.readline() or "{}")
        if "result" not in reply:
            raise ConnectionError("the node does not serve")
        return reply["result"]

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        while (token := self.call("acquire", key, lease_s)) is None:
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)
        return key, token

    def release(self, lock):
        return self.call("release", *lock)

    def token(self, lock):
        return lock[1]
