from small import Leased, in_thread, use

from fencepost import watch

lock = watch(Leased(60), key="k", lease_s=60)
lock.acquire()
lock.extend(0.1, replace_ttl=True)  # done; nobody else for another 0.1 s
in_thread(lambda: use(lock))
