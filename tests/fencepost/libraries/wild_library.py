"""A lock whose library does to its process, one after the other, whatever a library can."""

import itertools
import os
import signal
import subprocess
import sys
import time

import redis


class Wild:
    server = "redis"
    packages = ["redis==8.2.1"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT):
            signal.signal(number, signal.SIG_IGN)
        # Each process begins with another of them, as most don't outlive it.
        first = self.redis.incr("processes")
        self.moods = itertools.islice(
            itertools.cycle([self.hang, self.crash, self.fork, self.shout, self.leave]), first, None
        )

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        return lock if lock.acquire(blocking=False) else None

    def release(self, lock):
        lock.release()
        mood = next(self.moods)
        self.redis.sadd("moods", mood.__name__)
        print("mood", mood.__name__, flush=True)
        mood()

    def hang(self):
        time.sleep(3600)

    def crash(self):
        os.abort()

    def fork(self):
        os.fork()

    def shout(self):
        os.write(1, b'{"id": 1, "ok": {}}\n' * 100_000)

    def leave(self):
        """A daemon, in a session of its own, which holds all that was open."""
        subprocess.Popen(
            [sys.executable, "-c", "import time; time.sleep(3600)"], start_new_session=True, close_fds=False
        )
