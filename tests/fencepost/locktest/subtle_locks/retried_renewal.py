"""Redis locks whose client retries a slow request, so that an early renewal succeeds in spite of a delay."""

import contextlib
import threading
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

IF_OWNER = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call({}) end return 0"


class Atomic:
    server = "redis"
    packages = ["redis==6.4.0"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, retry=Retry(NoBackoff(), 0))
        self.renewals = redis.Redis(server.host, server.port, socket_timeout=0.8, retry=Retry(NoBackoff(), 3))

    def acquire(self, key, lease_s, wait_s):
        owner, lease_ms, end = uuid.uuid4().hex.encode(), int(lease_s * 1000), time.monotonic() + wait_s
        while not self.redis.set(key, owner, nx=True, px=lease_ms):
            if time.monotonic() >= end:
                return None
            time.sleep(0.05)
        return key, owner, lease_ms

    def renew(self, lock):
        return bool(self.renewals.eval(IF_OWNER.format("'pexpire', KEYS[1], ARGV[2]"), 1, *lock))

    def release(self, lock):
        return bool(self.redis.eval(IF_OWNER.format("'del', KEYS[1]"), 1, *lock))


class Overwrites(Atomic):
    """Mistake: the owner is checked in one request, and written in another."""

    def renew(self, lock):
        key, owner, lease_ms = lock
        return self.renewals.get(key) == owner and bool(self.renewals.set(key, owner, px=lease_ms, xx=True))


class Watchdog:
    server = "redis"
    packages = ["redis==6.4.0"]
    promises = {"lease": "renewed"}
    library = Atomic

    def __init__(self, server):
        self.locks = self.library(server)

    def acquire(self, key, lease_s, wait_s):
        if (lock := self.locks.acquire(key, lease_s, wait_s)) is None:
            return None
        released = threading.Event()
        threading.Thread(target=self.keep, args=(lock, lease_s / 3, released), daemon=True).start()
        return lock, released

    def keep(self, lock, interval_s, released):
        while not released.wait(interval_s):
            with contextlib.suppress(redis.RedisError):
                self.locks.renew(lock)

    def release(self, held):
        lock, released = held
        released.set()
        return self.locks.release(lock)


class WatchdogOverwrites(Watchdog):
    library = Overwrites


class Campaign:
    """Its leases are longer than was asked for, so a retry can save even a late renewal."""

    server = "redis"
    packages = ["redis==6.4.0"]
    promises = {"expiry_factor": 1.5}
    library = Atomic

    def __init__(self, server):
        self.locks = self.library(server)
        self.resigned = {}

    def campaign(self, key, lease_s, started, stopped):
        resigned = self.resigned[key] = threading.Event()
        while (lock := self.locks.acquire(key, 1.5 * lease_s, 0)) is None:
            if resigned.wait(0.1):
                return
        try:
            started()
            while not resigned.wait(lease_s / 3) and self.locks.renew(lock):
                pass
        finally:
            stopped()
            self.locks.release(lock)


class Election(Campaign):
    def resign(self, key):
        self.resigned[key].set()


class ElectionOverwrites(Campaign):
    """It cannot resign, so only the next leader's callback shows the damage."""

    library = Overwrites
