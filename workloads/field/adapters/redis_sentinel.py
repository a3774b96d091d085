"""redis-py's Lock on the primary that Sentinel reports. A promoted replica may lack recent writes."""

import redis
from _access import redis_options
from redis.sentinel import Sentinel


class RedisSentinel:
    server = "redis-sentinel"
    packages = ["redis==8.2.1"]
    promises = {"survives": ["restart"]}
    certain = (redis.exceptions.LockNotOwnedError,)

    def __init__(self, server):
        options = {"socket_timeout": 1, **redis_options(server)}
        sentinels = Sentinel([(node.host, node.port) for node in server.nodes], sentinel_kwargs={**options, "db": 0})
        self.redis = sentinels.master_for("main", **options)

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    def release(self, lock):
        lock.release()


class Trusting(RedisSentinel):
    """The same lock, declared to survive a failover. Redis does not promise that."""

    promises = {"survives": ["restart", "failover", "minority"]}
