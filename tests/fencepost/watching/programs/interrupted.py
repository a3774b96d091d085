import contextlib
import signal
import threading

from fencepost import watch

signal.signal(signal.SIGALRM, signal.default_int_handler)  # as Ctrl-C does
plain = threading.Lock()
lock = watch(plain, key="k")
for turn in range(1000):
    with contextlib.suppress(KeyboardInterrupt):
        signal.setitimer(signal.ITIMER_REAL, 0.0001 + turn * 3e-7)
        for _ in range(1_000_000):
            with lock:
                pass
    assert not plain.locked(), f"still locked after its with block, at interrupt {turn + 1}"
