"""The client of raftlocks, written as a Fencepost adapter."""

import math
import socket
import time
import uuid


class Failed(Exception):
    """The request may or may not have taken effect."""


class NotAcquired(Exception):
    """No quorum answered, and the acquire had no effect."""


class RaftLocks:
    compose = "compose.yaml"
    leader = "/leader"
    promises = {"tokens": "per-key", "survives": ["restart", "failover", "minority"]}  # noqa: RUF012
    certain = NotAcquired

    def __init__(self, server):
        self.address = server.host, server.port

    def call(self, verb, key, *arguments):
        """Returns the words of the reply: OK and a token, NO, or UNAVAILABLE if nothing happened."""
        try:
            connection = socket.create_connection(self.address, timeout=2)
        except OSError:
            return ["UNAVAILABLE"]
        with connection, connection.makefile() as replies:
            connection.settimeout(5)
            connection.sendall(f"{verb} x{key.encode().hex()} {' '.join(map(str, arguments))}\n".encode())
            line = replies.readline()
        if not line.endswith("\n") or line.split()[0] not in ("OK", "NO", "UNAVAILABLE"):
            raise Failed(line.strip() or "connection closed")
        return line.split()

    def acquire(self, key, lease_s, wait_s):
        until = time.monotonic() + wait_s if wait_s >= 0 else math.inf
        while True:
            reply = self.call("ACQUIRE", key, uuid.uuid4().hex, math.ceil(lease_s * 1000))
            if reply[0] == "OK":
                return key, int(reply[1])
            left = until - time.monotonic()
            if left <= 0:
                if reply[0] == "NO":
                    return None
                raise NotAcquired(key)
            time.sleep(min(left, 0.1))

    def change(self, verb, lock):
        until = time.monotonic() + 3
        while (answer := self.call(verb, *lock)[0]) == "UNAVAILABLE":
            if time.monotonic() > until:
                raise Failed("no quorum")
            time.sleep(0.1)
        return answer == "OK"

    def release(self, lock):
        return self.change("RELEASE", lock)

    def renew(self, lock):
        return self.change("RENEW", lock)

    def held(self, lock):
        return self.change("CHECK", lock)

    def token(self, lock):
        return lock[1]
