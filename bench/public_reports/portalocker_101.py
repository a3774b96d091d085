"""portalocker's RedisLock as a context manager, with its default intervals.

Report: https://github.com/wolph/portalocker/issues/101
"""

import math

import portalocker


class Portalocker:
    server = "redis"
    packages = ["portalocker==3.1.1", "redis==5.2.1"]
    promises = {"lease": "session"}
    unpromised = ["answers"]
    refused = portalocker.AlreadyLocked

    def __init__(self, server):
        self.address = {"host": server.host, "port": server.port}

    def lock(self, key, lease_s, wait_s):
        timeout = wait_s if wait_s >= 0 else math.inf
        return portalocker.RedisLock(key, timeout=timeout, redis_kwargs=dict(self.address))
