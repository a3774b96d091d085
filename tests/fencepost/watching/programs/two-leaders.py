import os
import time

from small import Leased

from fencepost import watch


def lead(turns):
    lock = watch(Leased(30), key="leader", lease_s=30)  # each process has its own: no exclusion at all
    lock.acquire()
    for _ in range(turns):
        time.sleep(0.1)
        lock.extend(30, replace_ttl=True)


os.fork()
lead(20)
