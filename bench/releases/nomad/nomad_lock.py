"""The adapter for Nomad's variable locks. With AWAIT_EXPIRY=true, a release after the TTL waits for Nomad's expiry."""

import os
import time

from lockclient import LOCK_DELAY_S, LockClient

AWAIT_EXPIRY = os.environ.get("AWAIT_EXPIRY") == "true"


class NomadLock:
    compose = {"file": "compose.yaml", "port": 4646}
    leader = {"http": "/v1/agent/self", "match": r'^(?=.*"state":"Leader").*"term":"(?P<term>\d+)"'}
    # Nomad ends a lock after twice its TTL plus the lock delay: 30 s for the shortest TTL, 10 s.
    promises = {"tokens": "per-key", "min_lease_s": 10, "expiry_factor": 3}

    def __init__(self, server):
        self.client = LockClient(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        return self.client.acquire(key, lease_s, wait_s)

    def release(self, lock):
        age_s = time.monotonic() - lock.renewed_s
        if AWAIT_EXPIRY and age_s > lock.ttl_s:
            time.sleep(max(0, 2 * lock.ttl_s + LOCK_DELAY_S + 2 - age_s))
        return self.client.release(lock)

    def renew(self, lock):
        return self.client.renew(lock)

    def token(self, lock):
        return lock.index
