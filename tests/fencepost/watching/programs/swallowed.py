import contextlib
import signal
import threading

from small import use

from fencepost import watch


def late(*_):
    raise TimeoutError


signal.signal(signal.SIGALRM, late)
lock = watch(threading.RLock(), key="k")
for turn in range(300):
    with contextlib.suppress(TimeoutError):
        signal.setitimer(signal.ITIMER_REAL, 0.0001)
        for _ in range(300_000):
            use(lock)
        raise SystemExit(f"time-out {turn + 1} never reached the program")
