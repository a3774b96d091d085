import threading

from small import in_thread, use

from fencepost import watch

plain = threading.Lock()
watch(plain, key="k", lease_s=60).acquire()
in_thread(watch(plain, key="k", lease_s=60).release)  # the worker has an object of its own
in_thread(lambda: use(watch(plain, key="k", lease_s=60)))
