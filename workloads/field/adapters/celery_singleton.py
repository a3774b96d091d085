"""celery-singleton's lock on Redis: taken when a task is queued, and cleared when it has run. Nobody waits for it."""

from uuid import uuid4

from celery_singleton.backends.redis import RedisBackend


class CelerySingleton:
    """By default there is no expiry. What people expect of a task is that its lock ends with its worker."""

    server = "redis"
    packages = ["celery-singleton==0.3.1", "celery==5.7.0", "redis==8.2.1"]
    promises = {"lease": "session"}
    unpromised = ["answers", "timely", "second-release"]

    def __init__(self, server):
        self.backend = RedisBackend(f"redis://{server.host}:{server.port}/0")

    def acquire(self, key, lease_s, wait_s):
        return key if self.backend.lock(key, uuid4().hex, expiry=None) else None

    def release(self, key):
        self.backend.unlock(key)
