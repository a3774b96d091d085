"""Typical hand-written Redis locks: three correct ones, and ten with classic bugs."""

import contextlib
import threading
import time
import uuid

import redis

RELEASE = "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) end return 0"
RENEW = "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('pexpire',KEYS[1],ARGV[2]) end return 0"


class Correct:
    """Correct: SET NX PX, and a script that deletes only its own key."""

    server = "redis"
    packages = ["redis==5.3.1"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, decode_responses=True)

    def take(self, key, owner, ms):
        return self.redis.set(key, owner, nx=True, px=ms)

    def sleep(self, key, seconds):
        time.sleep(0.1)

    def acquire(self, key, lease_s, wait_s):
        lock, end = (key, uuid.uuid4().hex, int(lease_s * 1000)), time.monotonic() + wait_s
        while not self.take(*lock):
            if time.monotonic() >= end:
                return None
            self.sleep(key, end - time.monotonic())
        return lock

    def release(self, lock):
        return bool(self.redis.eval(RELEASE, 1, *lock[:2]))


class CorrectRenew(Correct):
    """Correct: renews with a script that checks the owner."""

    def renew(self, lock):
        return bool(self.redis.eval(RENEW, 1, *lock))


class CorrectWatchdog(Correct):
    """Correct: a thread renews the lease and survives errors."""

    promises = {"lease": "renewed"}
    survives = (redis.RedisError,)

    def acquire(self, key, lease_s, wait_s):
        if lock := super().acquire(key, lease_s, wait_s):
            lock = (*lock, threading.Event())
            threading.Thread(target=self.watch, args=lock, daemon=True).start()
        return lock

    def watch(self, key, owner, ms, stop):
        while not stop.wait(ms / 4000):
            with contextlib.suppress(*self.survives):
                self.redis.eval(RENEW, 1, key, owner, ms)

    def release(self, lock):
        lock[3].set()
        return super().release(lock)


class WatchdogDies(CorrectWatchdog):
    """Broken: one error ends the renewal thread."""

    survives = ()


class ExistsThenSet(Correct):
    """Broken: another client can acquire between EXISTS and SET."""

    def take(self, key, owner, ms):
        return not self.redis.exists(key) and self.redis.set(key, owner, px=ms)


class SetThenExpire(Correct):
    """Broken: a crash between SETNX and PEXPIRE leaves a key that never expires."""

    def take(self, key, owner, ms):
        return self.redis.setnx(key, owner) and self.redis.pexpire(key, ms)


class FailsOpen(Correct):
    """Broken: a connection error counts as a grant."""

    def take(self, *lock):
        try:
            return super().take(*lock)
        except redis.ConnectionError:
            return True


class RetriesBlindly(Correct):
    """Broken: the retry is refused by the key that the first attempt set."""

    def take(self, *lock):
        try:
            return super().take(*lock)
        except redis.ConnectionError:
            return super().take(*lock)


class PlainDelete(Correct):
    """Broken: a late release deletes the next holder's key."""

    def release(self, lock):
        return bool(self.redis.delete(lock[0]))


class GetThenDelete(Correct):
    """Broken: the lock can change hands between GET and DEL."""

    def release(self, lock):
        return self.redis.get(lock[0]) == lock[1] and bool(self.redis.delete(lock[0]))


class SwallowsReleaseError(Correct):
    """Broken: `release` returns success after a connection error, although the lock may still be held."""

    def release(self, lock):
        try:
            return super().release(lock)
        except redis.ConnectionError:
            return True


class GetThenRenew(Correct):
    """Broken: the lock can change hands between GET and SET."""

    def renew(self, lock):
        return self.redis.get(lock[0]) == lock[1] and bool(self.redis.set(lock[0], lock[1], px=lock[2]))


class LostWakeup(Correct):
    """Broken: a waiter misses a release just before its SUBSCRIBE. As a second bug, it sleeps through an expiry."""

    def sleep(self, key, seconds):
        with self.redis.pubsub() as channel:
            channel.subscribe(key)
            channel.get_message(timeout=seconds)
            channel.get_message(timeout=max(seconds, 0))

    def release(self, lock):
        released = super().release(lock)
        self.redis.publish(lock[0], "free")
        return released
