"""Cache warming: one process rebuilds a page. This is a hot path, so it bypasses the connection pool."""

import math
import os
import random
import time

import redis

TAKE = "return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) and 1 or 0"
DROP = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
REPLY_BUDGET_S = 0.75


class PageLock:
    server = "redis"
    packages = ["redis==8.2.1"]

    def __init__(self, server):
        self.conn = redis.Connection(host=server.host, port=server.port, socket_timeout=2, socket_connect_timeout=1)
        self.misses = 0

    def acquire(self, key, lease_s, wait_s):
        name, owner = f"warm:{key}", os.urandom(16).hex()
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self._script(TAKE, name, owner, math.ceil(lease_s * 1000)):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0.005, 0.03)))
        return name, owner

    def release(self, lock):
        return self._script(DROP, *lock) == 1

    def _script(self, source, name, *args):
        try:
            self.conn.send_command("EVAL", source, 1, name, *args)
            if self.conn.can_read(timeout=REPLY_BUDGET_S):
                self.misses = 0
                return self.conn.read_response()
        except redis.ConnectionError:
            self._reset()
            raise
        # Reconnecting at each latency spike caused connection storms.
        self.misses += 1
        if self.misses >= 3:
            self._reset()
        raise redis.TimeoutError(f"Redis did not reply within {REPLY_BUDGET_S} s")

    def _reset(self):
        self.conn.disconnect()
        self.misses = 0
