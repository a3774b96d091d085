"""redlock-py's Redlock on independent Redis servers."""

import time

from _access import redis_options
from redlock import MultipleRedlockException, Redlock


class RedlockPy:
    """Treats a Redlock exception as a definite failure: the caller gets no lock object and has nothing to release."""

    server = "redis-independent"
    packages = ["redlock-py==1.0.8", "redis==8.2.1"]
    promises = {"survives": ["restart", "minority"]}
    certain = (MultipleRedlockException,)
    unpromised = ["answers"]

    def __init__(self, server):
        self.redlock = Redlock(
            [{"host": node.host, "port": node.port, **redis_options(server)} for node in server.nodes]
        )

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        while not (lock := self.redlock.lock(key, round(lease_s * 1000))):
            if time.monotonic() >= end:
                return None
        return lock

    def release(self, lock):
        self.redlock.unlock(lock)
