"""Redis locks that end in two stages, and correct ones.

When a lease ends, a lock delay begins. No other client gets the lock until that is over, but its holder may still
release or renew it. The delay's timer cannot be stopped, so it has to check what it frees.
"""

import threading
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

SCRIPT = """
local DELAY_MS = 1500
local client, grant, lease_ms = ARGV[1], ARGV[2], tonumber(ARGV[3])
local time = redis.call('time')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local lock = cjson.decode(redis.call('get', KEYS[1]) or '{"timers": []}')
local timers = {}
for _, timer in ipairs(lock.timers) do
  if timer.ends + DELAY_MS > now then
    table.insert(timers, timer)
  elseif FREES then
    lock.grant = nil
  end
end
local function set_lease(ms)
  if (lock.ends or 0) > now then table.remove(timers) end
  lock.ends = ms and now + ms
  if ms then table.insert(timers, {ends = lock.ends, client = client, grant = grant}) end
end
local done = lock.grant == grant
ACTION
lock.timers = timers
redis.call('set', KEYS[1], cjson.encode(lock))
return done
"""
ACTIONS = {
    "acquire": "done = not lock.grant if done then lock.client, lock.grant = client, grant set_lease(lease_ms) end",
    "renew": "if done then set_lease(lease_ms) end",
    "release": "if done then lock.grant = nil set_lease(nil) end",
    "held": "",
}


class Correct:
    server = "redis"
    packages = ["redis==6.4.0"]
    promises = {"expiry_factor": 1.5}
    frees = "timer.ends == lock.ends"

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, retry=Retry(NoBackoff(), 0))
        self.client = uuid.uuid4().hex

    def call(self, action, key, grant, lease_ms):
        script = SCRIPT.replace("FREES", self.frees).replace("ACTION", ACTIONS[action])
        return bool(self.redis.eval(script, 1, key, self.client, grant, lease_ms))

    def acquire(self, key, lease_s, wait_s):
        lock, end = (key, uuid.uuid4().hex, int(lease_s * 1000)), time.monotonic() + wait_s
        while not self.call("acquire", *lock):
            if time.monotonic() >= end:
                return None
            time.sleep(0.05)
        return lock

    def renew(self, lock):
        return self.call("renew", *lock)

    def held(self, lock):
        return self.call("held", *lock)

    def release(self, lock):
        return self.call("release", *lock)


class FreesNextHolder(Correct):
    """Mistake: after a release during the delay, the timer frees the lock of another client."""

    frees = "timer.ends == lock.ends or timer.client ~= lock.client"


class RenewalKeepsDelay(Correct):
    """Mistake: the timer frees a grant that was renewed during the delay."""

    frees = "timer.grant == lock.grant"


class ComparesClients(Correct):
    """Mistake: the timer frees a later grant of the same client."""

    frees = "timer.ends == lock.ends or (timer.client == lock.client and timer.grant ~= lock.grant)"


class Semaphore(Correct):
    """Each permit is such a lock."""

    promises = {"expiry_factor": 1.5, "permits": 2}

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        while True:
            for permit in range(2):
                if lock := super().acquire(f"{key}/{permit}", lease_s, 0):
                    return lock
            if time.monotonic() >= end:
                return None
            time.sleep(0.05)


class FreesNextPermit(Semaphore):
    frees = FreesNextHolder.frees


class Session(Correct):
    """Heartbeats keep each grant alive, whatever lease was asked for."""

    promises = {"lease": "session", "session_timeout_s": 4, "expiry_factor": 1.4}

    def acquire(self, key, lease_s, wait_s):
        if lock := super().acquire(key, 4, wait_s):
            threading.Thread(target=self.beat, args=[lock], daemon=True).start()
        return lock

    def beat(self, lock):
        while self.call("renew", *lock):
            time.sleep(0.5)


class FreesNextSession(Session):
    frees = FreesNextHolder.frees
