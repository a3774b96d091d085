"""Four processes share a till, under a lock that is a file: it says who has the till, and until when."""

import contextlib
import fcntl
import multiprocessing
import os
import random
import tempfile
import time

import fencepost

LEASE_S = 0.2


class FileLock:
    def __init__(self, path):
        self.path = path

    @contextlib.contextmanager
    def entry(self):
        with open(self.path, "r+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)  # so that nobody writes between another one's look and its answer
            yield file

    def acquire(self):
        while True:
            with self.entry() as file:
                _, until = file.read().split()
                if time.monotonic() > float(until):
                    self.write(file, time.monotonic() + LEASE_S)
                    return True
            time.sleep(0.002)

    def release(self):
        with self.entry() as file:
            owner, _ = file.read().split()
            if int(owner) != os.getpid():
                raise TimeoutError("the lease was over, and somebody else has had the lock")
            self.write(file, 0)

    def write(self, file, until):
        file.seek(0)
        file.truncate()
        file.write(f"{os.getpid()} {until}")


def serve(number, path, once):
    till = fencepost.watch(FileLock(path), key="till", lease_s=LEASE_S)
    chance = random.Random(number)
    for customer in range(20):
        time.sleep(chance.uniform(0.001, 0.01))
        till.acquire()
        slow = customer == 5 and once.acquire(block=False)  # the first to get there, so the others have work left
        time.sleep(1 if slow else chance.uniform(0.001, 0.01))
        with contextlib.suppress(TimeoutError):
            till.release()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        path = f"{folder}/till"
        with open(path, "w") as file:
            file.write("0 0")
        once = multiprocessing.Lock()
        tills = [multiprocessing.Process(target=serve, args=(n, path, once)) for n in range(4)]
        for one in tills:
            one.start()
        for one in tills:
            one.join()
