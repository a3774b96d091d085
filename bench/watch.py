"""The time that `fencepost.watch` adds to a lock, alone and with redis-py's lock on a local Redis.

python -m bench.watch

Watched and plain cycles alternate in random order, so other load affects both alike. The figure is the median
difference with its 95% interval. The control compares the plain lock with itself and should be near 0.
"""

from __future__ import annotations

import os
import random
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any

#: The acquire-release cycles of each lock per row of the table.
CYCLES = 3_000


class Nothing:
    """A lock that takes no time."""

    def acquire(self) -> bool:
        return True

    def release(self) -> None:
        pass


def main() -> None:
    """Start Redis, and run the measurement in an environment that has redis-py."""
    from cluster import venvs

    python = venvs.prepare(["redis==8.2.1"], print)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder:
        server = ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--save", "", "--dir", folder]
        with subprocess.Popen(server, stdout=subprocess.DEVNULL) as redis:
            try:
                variables = {"PYTHONPATH": str(Path(__file__).parents[1]), "FENCEPOST_RECORD": f"{folder}/record"}
                command = [str(python), __file__, str(port)]
                done = subprocess.run(command, env={**os.environ, **variables}, stdout=subprocess.PIPE, text=True)
                print(done.stdout, end="")
            finally:
                redis.terminate()


def measure(port: int) -> None:
    import redis

    import fencepost

    def watch(lock: Any) -> Any:
        return fencepost.watch(lock, key="bench", lease_s=10)

    _, more = _compared(_called(Nothing()), _called(watch(Nothing())), 200)
    print(f"a call of a lock that does nothing takes {median(more) / 2:.1f} us more")
    client = redis.Redis("127.0.0.1", port)
    while not _answers(client):
        time.sleep(0.05)
    lock = client.lock("bench", timeout=10)
    watched = watch(lock)
    print(f"{'a lock of redis-py, acquired and released':<42}{'plain':>8}{'more':>9}{'share':>7}  95% interval")
    for name, one, other, cycles in (
        ("control: plain again", _called(lock), _called(lock), 1),
        ("watched", _called(lock), _called(watched), 1),
        ("watched, by `with`", _entered(lambda: lock), _entered(lambda: watched), 1),
        ("watched again for each `with`", _entered(lambda: lock), _entered(lambda: watch(lock)), 1),
    ):
        plain, more = _compared(one, other, cycles)
        # The number of differences below the true median is binomial, whatever their distribution.
        outside = int(len(more) / 2 - 0.98 * len(more) ** 0.5)
        interval = f"{more[outside] / plain:.1%} to {more[-1 - outside] / plain:.1%}"
        print(f"{name:<42}{plain:>5.0f} us{median(more):>6.1f} us{median(more) / plain:>7.1%}  {interval}")


def _answers(client: Any) -> bool:
    try:
        return bool(client.ping())
    except OSError:
        return False
    except Exception as problem:
        if type(problem).__name__ not in ("ConnectionError", "BusyLoadingError"):
            raise
        return False


def _called(lock: Any) -> Callable[[], None]:
    def cycle() -> None:
        lock.acquire()
        lock.release()

    return cycle


def _entered(lock: Callable[[], Any]) -> Callable[[], None]:
    def cycle() -> None:
        with lock():
            pass

    return cycle


def _compared(one: Callable[[], None], other: Callable[[], None], cycles: int) -> tuple[float, list[float]]:
    """Return the median microseconds per cycle of `one`, and the sorted extra time of `other` in each pair of turns."""
    chance = random.Random(1)
    pairs = [
        {cycle: _timed(cycle, cycles) for cycle in chance.sample([one, other], 2)} for _ in range(CYCLES // cycles)
    ]
    return median(pair[one] for pair in pairs), sorted(pair[other] - pair[one] for pair in pairs)


def _timed(cycle: Callable[[], None], cycles: int) -> float:
    began = time.perf_counter()
    for _ in range(cycles):
        cycle()
    return (time.perf_counter() - began) / cycles * 1e6


if __name__ == "__main__":
    if len(sys.argv) > 1:
        measure(int(sys.argv[1]))
    else:
        main()
