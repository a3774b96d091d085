"""celery-singleton's Redis lock: acquired when a task is queued and released when it ends. It never waits."""

from uuid import uuid4

from _access import redis_url
from celery_singleton.backends.redis import RedisBackend


class CelerySingleton:
    """Uses the library's default, a lock without an expiry.

    It declares `lease: session` because a user may expect the lock to end with its holder; the library does not promise
    that.
    """

    server = "redis"
    packages = ["celery-singleton==0.3.1", "celery==5.7.0", "redis==8.2.1"]
    promises = {"lease": "session"}
    unpromised = ["answers", "timely", "second-release"]

    def __init__(self, server):
        self.backend = RedisBackend(redis_url(server))

    def acquire(self, key, lease_s, wait_s):
        return key if self.backend.lock(key, uuid4().hex, expiry=None) else None

    def release(self, key):
        self.backend.unlock(key)
