"""Djangae's weak lock on a Django cache in Redis, with `steal_after_ms` as the lease.

Report: https://github.com/potatolondon/djangae/issues/1317
"""

import math

from djangae.contrib.locking import LOCK_KINDS, Lock
from django.conf import settings


class Djangae:
    server = "redis"
    packages = ["djangae==2.0.0rc1", "Django==3.2.25", "django-redis==5.4.0", "redis==5.2.1"]
    unpromised = ["answers", "timely"]  # A weak lock rejects `max_wait_ms`.

    def __init__(self, server):
        url = f"redis://{server.host}:{server.port}/0"
        settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})

    def acquire(self, key, lease_s, wait_s):
        return Lock.acquire(key, wait=wait_s != 0, steal_after_ms=math.ceil(lease_s * 1000), kind=LOCK_KINDS.WEAK)

    def release(self, lock):
        lock.release()
