import contextlib

from small import Leased, in_thread, use

from fencepost import watch

lock = watch(Leased(1), key="k", lease_s=1)
lock.acquire()
assert not lock.acquire(blocking=False)
in_thread(lambda: use(lock))  # gets it when the lease is over, while the first still works
with contextlib.suppress(RuntimeError):
    lock.release()
