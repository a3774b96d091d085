"""celery-once's Redis lock: acquired when a task is queued and released when it ends. It never waits."""

import math

from celery_once.backends.redis import Redis
from celery_once.tasks import AlreadyQueued


class CeleryOnce:
    server = "redis"
    packages = ["celery-once==3.0.1", "celery==5.7.0", "redis==8.2.1"]
    unpromised = ["answers", "timely", "second-release"]

    def __init__(self, server):
        self.backend = Redis({"url": f"redis://{server.host}:{server.port}/0"})

    def acquire(self, key, lease_s, wait_s):
        try:
            self.backend.raise_or_lock(key, timeout=math.ceil(lease_s))
        except AlreadyQueued:
            return None
        return key

    def release(self, key):
        self.backend.clear_lock(key)
