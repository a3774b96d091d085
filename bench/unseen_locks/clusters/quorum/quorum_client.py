"""Fencepost adapter for the quorum lock service."""

import http.client
import json
import random
import time
import uuid

RETRY_FOR_S = 10


class QuorumLock:
    compose = "compose.yaml"
    # A restart can prolong a lease, because a node does not count its downtime.
    promises = {
        "tokens": "per-key",
        "lease": "ends",
        "survives": ["restart", "failover", "minority"],
        "clock": "monotonic",
        "expiry_factor": 2,
    }

    def __init__(self, server):
        self.nodes = [(node.host, node.port) for node in server.nodes]
        self.node = (server.host, server.port)

    def post(self, path, **request):
        """Return the answer and whether it took a retry. All requests are idempotent."""
        give_up, timeout_s, retried = time.monotonic() + RETRY_FOR_S, 2.0, False
        while True:
            node, started = self.node, time.monotonic()
            connection = http.client.HTTPConnection(*node, timeout=timeout_s + 0.5)
            try:
                connection.request("POST", path, json.dumps({**request, "timeout_s": timeout_s}).encode())
                answer = json.load(connection.getresponse())
                if "error" in answer:
                    raise ConnectionError(answer["error"])
                return answer, retried
            except (OSError, http.client.HTTPException, ValueError):
                self.node = random.choice([other for other in self.nodes if other != node])
                if time.monotonic() > give_up:
                    raise
            finally:
                connection.close()
            if time.monotonic() - started >= timeout_s:
                timeout_s = min(6.0, timeout_s * 1.5)
            retried = True
            time.sleep(0.1)

    def acquire(self, key, lease_s, wait_s):
        lock = {"key": key, "owner": uuid.uuid4().hex[:16], "lease_s": lease_s}
        deadline = time.monotonic() + wait_s if wait_s >= 0 else float("inf")
        uncertain = False
        while True:
            answer, retried = self.post("/acquire", **lock)
            if answer["ok"]:
                return {**lock, "token": answer["token"]}
            uncertain |= retried
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                if uncertain:
                    self.release(lock)  # An unanswered attempt must not take the lock later.
                return None
            time.sleep(min(left_s, random.uniform(0.03, 0.1)))

    def release(self, lock):
        return self.post("/release", id=uuid.uuid4().hex[:8], **lock)[0]["ok"]

    def renew(self, lock):
        return self.post("/renew", **lock)[0]["ok"]

    def token(self, lock):
        return lock["token"]
