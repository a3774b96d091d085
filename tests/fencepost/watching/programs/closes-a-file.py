import os
import threading

from small import use

from fencepost import watch

lock = watch(threading.Lock(), key="k")
use(lock)
os.closerange(3, 64)  # as a daemon does that does not fork
files = [os.open(os.devnull, os.O_WRONLY) for _ in range(4)]
for _ in range(1000):
    use(lock)
for file in files:
    os.write(file, b"x")
