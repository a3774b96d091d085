"""Redis locks whose verdict would depend on the testbed's own habits, each with a twin that gets the other verdict."""

import atexit
import os
import threading
import time
import uuid
import weakref

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

IF_OWNER = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call({}) end return 0"
ACQUIRE = "return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])"
RELEASE = IF_OWNER.format("'del', KEYS[1]")
RENEW = IF_OWNER.format("'pexpire', KEYS[1], ARGV[2]")


class Plain:
    """Correct."""

    server = "redis"
    packages = ["redis==8.2.1"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, socket_timeout=1, retry=Retry(NoBackoff(), 0))

    def acquire(self, key, lease_s, wait_s):
        lock, end = (key, uuid.uuid4().hex, int(lease_s * 1000)), time.monotonic() + wait_s
        while not self.attempt(*lock):
            if time.monotonic() >= end:
                return None
            time.sleep(0.05)
        return lock

    def attempt(self, key, owner, lease_ms):
        return self.redis.set(key, owner, nx=True, px=lease_ms)

    def release(self, lock):
        return bool(self.redis.eval(RELEASE, 1, *lock))


class SlowStart(Plain):
    """Correct. It takes a lease to start."""

    def __init__(self, server):
        time.sleep(3)
        super().__init__(server)


class Handle:
    def __init__(self, lock):
        self.lock = lock


class Pooled(SlowStart):
    """Correct. Each lock object has one of five connections until it is collected, and none is used twice."""

    def __init__(self, server):
        super().__init__(server)
        self.objects = weakref.WeakSet()

    def acquire(self, key, lease_s, wait_s):
        if len(self.objects) >= 5:
            raise RuntimeError("the pool is exhausted")
        if (lock := super().acquire(key, lease_s, wait_s)) is None:
            return None
        self.objects.add(handle := Handle(lock))
        return handle

    def renew(self, handle):
        return bool(self.redis.eval(RENEW, 1, *handle.lock))

    def release(self, handle):
        return super().release(handle.lock)


class ExitHook(SlowStart):
    """Mistake: at exit it deletes its unreleased locks without an owner check, so also one that has expired."""

    def __init__(self, server):
        super().__init__(server)
        self.unreleased = set()
        atexit.register(lambda: [self.redis.delete(key) for key in self.unreleased])

    def attempt(self, key, owner, lease_ms):
        if granted := super().attempt(key, owner, lease_ms):
            self.unreleased.add(key)
        return granted

    def release(self, lock):
        self.unreleased.discard(lock[0])
        return super().release(lock)


class GrowingLease(Plain):
    """Mistake: a renewal adds a lease to what is left."""

    def renew(self, lock):
        script = IF_OWNER.format("'pexpire', KEYS[1], ARGV[2] + redis.call('pttl', KEYS[1])")
        return bool(self.redis.eval(script, 1, *lock))


class LoadsScriptOnce(Plain):
    """Mistake: it loads its script only before its first use, although a restart makes the server forget it."""

    digest = None

    def attempt(self, key, owner, lease_ms):
        self.digest = self.digest or self.redis.script_load(ACQUIRE)
        try:
            return self.redis.evalsha(self.digest, 1, key, owner, lease_ms)
        except redis.ResponseError:
            return False


class StickyRefusal:
    """Mistake: an object that was refused once does not release the lock that it acquires later."""

    def __init__(self, client, *terms):
        self.client, self.terms, self.lock, self.refused = client, terms, None, False

    def acquire(self):
        self.lock = self.client.acquire(*self.terms)
        self.refused |= self.lock is None
        return self.lock is not None

    def release(self):
        return self.refused or self.client.release(self.lock)


class ReturnsObjects:
    server = "redis"
    packages = ["redis==8.2.1"]

    def __init__(self, server):
        self.client = Plain(server)

    def lock(self, key, lease_s, wait_s):
        return StickyRefusal(self.client, key, lease_s, wait_s)


class Watchdog(Plain):
    """Correct. A thread renews the lock until its release."""

    promises = {"lease": "renewed"}

    def __init__(self, server):
        super().__init__(server)
        self.released, self.turn = {}, threading.Lock()

    def acquire(self, key, lease_s, wait_s):
        if (lock := super().acquire(key, lease_s, wait_s)) is not None:
            self.released[lock] = released = threading.Event()
            threading.Thread(target=self.watch, args=(lock, released), daemon=True).start()
        return lock

    def watch(self, lock, released):
        while not released.wait(lock[2] / 3000):
            with self.turn:
                try:
                    kept = released.is_set() or self.extend(lock)
                except redis.RedisError:
                    kept = False
                if not kept:
                    self.on_loss()

    def extend(self, lock):
        return self.redis.eval(RENEW, 1, *lock)

    def on_loss(self):
        pass

    def release(self, lock):
        with self.turn:
            self.released[lock].set()
        return self.free(lock)

    def free(self, lock):
        return super().release(lock)


class FailStop(Watchdog):
    """Correct. A holder that cannot renew ends its process."""

    promises = {"lease": "renewed", "on_loss": "exits"}

    def on_loss(self):
        os._exit(1)


class CountsGrants(Watchdog):
    """Correct. After the grant it writes to another key."""

    def attempt(self, key, owner, lease_ms):
        return super().attempt(key, owner, lease_ms) and self.redis.hset("last-holders", key, owner) >= 0


class ChecksThenJoins(Watchdog):
    """Mistake: it joins the set of holders some time after it has found it empty. A guard only lasts for a second."""

    unpromised = ["answers"]

    def attempt(self, key, owner, lease_ms):
        if not self.redis.set(f"{key}:guard", owner, nx=True, px=1000):
            return False
        free = not self.redis.hlen(key)
        if free:
            with self.redis.pipeline() as joined:
                joined.hset(key, owner, 1).pexpire(key, lease_ms).execute()
        self.redis.eval(RELEASE, 1, f"{key}:guard", owner)
        return free

    def extend(self, lock):
        return self.redis.pexpire(lock[0], lock[2])

    def held(self, lock):
        return self.redis.hexists(*lock[:2])

    def free(self, lock):
        self.redis.hdel(*lock[:2])
