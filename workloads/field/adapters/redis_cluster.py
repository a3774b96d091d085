"""redis-py's Lock on Redis Cluster. Replication is asynchronous, so a lock may not survive a failover."""

import redis
from _access import redis_options


class RedisCluster:
    server = "redis-cluster"
    packages = ["redis==8.2.1"]
    promises = {"survives": ["restart"]}
    certain = (redis.exceptions.LockNotOwnedError,)

    def __init__(self, server):
        nodes = [redis.cluster.ClusterNode(node.host, node.port) for node in server.nodes]
        # A retried SET NX or release is refused because of its own first attempt.
        once = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
        options = {"socket_timeout": 1, "socket_connect_timeout": 1, "retry": once, **redis_options(server)}
        self.redis = redis.RedisCluster(startup_nodes=nodes, **options)

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    def release(self, lock):
        lock.release()
