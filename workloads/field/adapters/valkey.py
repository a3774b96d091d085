"""valkey-py's Lock, with a lease."""

import valkey
from _access import redis_options


class ValkeyPy:
    server = "valkey"
    packages = ["valkey==6.2.0"]
    certain = (valkey.exceptions.LockNotOwnedError,)

    def __init__(self, server):
        self.valkey = valkey.Valkey(server.host, server.port, **redis_options(server))

    def acquire(self, key, lease_s, wait_s):
        lock = self.valkey.lock(key, timeout=lease_s)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    def release(self, lock):
        lock.release()

    def renew(self, lock):
        return lock.reacquire()
