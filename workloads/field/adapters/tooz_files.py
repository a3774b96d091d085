"""tooz's file lock. The adapter reuses one lock object per key, and releases it until `is_still_owner` is false."""

from tooz import coordination


class ToozFiles:
    server = "files"
    packages = ["tooz==9.2.0"]
    promises = {"lease": "session"}

    def __init__(self, server):
        self.coordinator = coordination.get_coordinator(f"file://{server.folder}", server.client.encode())
        self.coordinator.start()
        self.locks = {}

    def acquire(self, key, lease_s, wait_s):
        lock = self.locks.setdefault(key, self.coordinator.get_lock(key.encode()))
        return lock if lock.acquire(blocking=wait_s > 0, timeout=wait_s or None) else None

    def release(self, lock):
        released = lock.release()
        while lock.is_still_owner():
            lock.release()
        return released
