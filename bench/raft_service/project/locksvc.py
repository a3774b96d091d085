"""The Fencepost adapter."""

import math
import random
import time

from lockclient import Client


class LockService:
    compose = "compose.yaml"
    leader = {"http": "/status", "match": r"Leader term (?P<term>\d+)"}
    promises = {"tokens": "all-keys", "answers": "definite"}

    def __init__(self, server):
        own = (server.host, server.port)
        self.client = Client([own, *((n.host, n.port) for n in server.nodes if (n.host, n.port) != own)])

    def acquire(self, key, lease_s, wait_s):
        give_up = time.monotonic() + wait_s if wait_s >= 0 else math.inf
        while True:
            result = self.client.call("grant", Key=key, TTL=math.ceil(lease_s * 1000))
            if result["OK"]:
                return {"Key": key, "Token": result["Token"]}
            if time.monotonic() >= give_up:
                return None
            time.sleep(random.uniform(0.02, 0.08))

    def release(self, lock):
        return self.client.call("release", **lock)["OK"]

    def renew(self, lock):
        return self.client.call("renew", **lock)["OK"]

    def held(self, lock):
        return self.client.call("check", **lock)["OK"]

    def token(self, lock):
        return lock["Token"]
