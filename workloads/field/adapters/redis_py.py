"""redis-py's Lock."""

import redis
from _access import redis_options, redis_url


class RedisPy:
    server = "redis"
    packages = ["redis==8.2.1"]
    certain = (redis.exceptions.LockNotOwnedError,)

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, **redis_options(server))

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    def release(self, lock):
        lock.release()

    def renew(self, lock):
        return lock.reacquire()

    def held(self, lock):
        return lock.owned()


class Extended(RedisPy):
    """Renews the lock by adding time to its remaining lease."""

    def renew(self, lock):
        return lock.extend(lock.timeout)


class Shortened(RedisPy):
    """Renews the lock with a negative extension that exceeds its remaining lease."""

    def renew(self, lock):
        return lock.extend(-2 * lock.timeout)


class ZeroTimeout(RedisPy):
    """Passes `timeout=0`, which means no expiry."""

    promises = {"lease": "never"}

    def acquire(self, key, lease_s, wait_s):
        return super().acquire(key, 0, wait_s)


class WithoutTimeout(RedisPy):
    """Uses redis-py's default, a lock without an expiry."""

    promises = {"lease": "never"}

    def acquire(self, key, lease_s, wait_s):
        return super().acquire(key, None, wait_s)

    def renew(self, lock):
        return lock.owned()  # there is no expiry to reset, and `reacquire` would raise


class Impatient(WithoutTimeout):
    """Uses a socket timeout of 0.5 s."""

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, socket_timeout=0.5, **redis_options(server))


class FromUrl(WithoutTimeout):
    """Uses a client from `from_url`, which does not retry commands, and tries to release after a failed acquire."""

    certain = (redis.exceptions.LockError,)

    def __init__(self, server):
        self.redis = redis.Redis.from_url(redis_url(server))

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key)
        try:
            return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None
        except (redis.ConnectionError, redis.TimeoutError):
            lock.release()
            raise
