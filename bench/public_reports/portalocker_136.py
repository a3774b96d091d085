"""portalocker's RedisLock, a subscription on a connection that the lock opens itself."""

import portalocker


class RedisLock:
    server = "redis"
    packages = ["portalocker==4.1.0", "redis==5.2.1"]
    promises = {"lease": "session", "survives": []}
    unpromised = ["answers"]
    refused = portalocker.AlreadyLocked

    def __init__(self, server):
        self.address = {"host": server.host, "port": server.port}

    def lock(self, key, lease_s, wait_s):
        timeout = float("inf") if wait_s < 0 else wait_s
        return portalocker.RedisLock(key, timeout=timeout, redis_kwargs=dict(self.address))
