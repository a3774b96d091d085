"""Small locks that act as those of libraries do."""

import contextlib
import threading
import time


def in_thread(work):
    thread = threading.Thread(target=work)
    thread.start()
    thread.join()


def use(lock):
    lock.acquire()
    lock.release()


class Leased:
    """As redis-py's: it ends by itself, and only its owner's release counts."""

    def __init__(self, lease_s):
        self.lease_s, self.until, self.owner = lease_s, 0, None

    def acquire(self, blocking=True):
        while time.monotonic() < self.until:
            if not blocking:
                return False
            time.sleep(0.01)
        self.until, self.owner = time.monotonic() + self.lease_s, threading.current_thread()
        return True

    def extend(self, seconds, replace_ttl=False):
        self.until = (time.monotonic() if replace_ttl else self.until) + seconds

    def release(self):
        if self.owner is not threading.current_thread():
            raise RuntimeError("not owned")
        self.until = 0


class FileLike(contextlib.ContextDecorator):
    """As filelock's: `with lock.acquire():` and `@lock` work. Two of them don't exclude each other."""

    def __init__(self):
        self.lock = threading.Lock()

    def acquire(self):
        self.lock.acquire()
        proxy = contextlib.ExitStack()
        proxy.callback(self.release)
        return proxy

    def release(self):
        self.lock.release()

    def __enter__(self):
        self.acquire()
        return self

    def __exit__(self, *_):
        self.release()
