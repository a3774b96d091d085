"""Wall-clock steps through libfaketime, for when process memory is not writable. It must be set up at process start.

The library comes from the optional PyPI package `libfaketime`; Debian's build breaks CPython's timed waits. It is
preloaded into the node and reads the offset from a file on every call, in 2 to 3 us. Programs that bypass libc, such as
Go programs, are unaffected; the fault then has no evidence and is skipped.
"""

from __future__ import annotations

import functools
import importlib.util
import os
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

from cluster.errors import PlaceError

#: Enough to start an interpreter on a loaded machine.
TRIAL_BUDGET_S = 20.0
#: Tests that the library shifts the time by a day without making waits last a day.
_TRIAL = """
import sys, threading, time
sys.path[:] = []
began = time.monotonic()
time.sleep(0.01)
threading.Event().wait(0.01)
assert time.monotonic() - began < 60
print(time.time())
"""


def installed() -> bool:
    """Cheaply check whether the package is installed. `library` checks whether it works."""
    return _file() is not None


def _file() -> Path | None:
    spec = importlib.util.find_spec("libfaketime")
    if spec is None or spec.origin is None:
        return None
    path = Path(spec.origin).parent / "vendor" / "libfaketime" / "src" / "libfaketime.so.1"
    return path if path.is_file() else None


@functools.cache
def library() -> Path | None:
    """Return the library's path if it shifts Python's clock without breaking its waits, else None."""
    path = _file()
    if path is None:
        return None
    environment = {**os.environ, **_environment(path), "FAKETIME": "-86400"}
    try:
        trial = subprocess.run(
            [sys.executable, "-I", "-c", _TRIAL],
            env=environment,
            capture_output=True,
            text=True,
            timeout=TRIAL_BUDGET_S,
            check=True,
        )
        return path if abs(time.time() - 86_400 - float(trial.stdout)) < TRIAL_BUDGET_S + 60 else None
    except (OSError, ValueError, subprocess.SubprocessError):
        return None


def _environment(path: Path) -> dict[str, str]:
    preloaded = os.environ.get("LD_PRELOAD")
    return {
        "LD_PRELOAD": f"{path}:{preloaded}" if preloaded else str(path),
        "FAKETIME_NO_CACHE": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_DONT_RESET": "1",
    }


class FaketimeClock:
    """One node's wall clock under libfaketime, initially correct.

    `shift` and `restore` work as in `cluster.places.processes.vdso_clock.VdsoClock`, but they raise
    PlaceError.
    """

    def __init__(self, library: Path, file: Path) -> None:
        self._library = library
        self._file = file
        self._ahead_ns = 0
        self.restore()

    @property
    def environment(self) -> Mapping[str, str]:
        """The environment variables that the process must be started with."""
        return {**_environment(self._library), "FAKETIME_TIMESTAMP_FILE": str(self._file)}

    def shift(self, step_ns: int, rate: float = 1.0) -> None:
        """Shift the clock by `step_ns`."""
        if rate != 1.0:
            raise PlaceError(
                "libfaketime can only step a clock; changing its rate needs write access to the process's memory"
            )
        self._set(self._ahead_ns + step_ns)

    def restore(self) -> None:
        self._set(0)

    def _set(self, ahead_ns: int) -> None:
        draft = self._file.with_name(f"{self._file.name}.draft")
        try:
            draft.write_text(f"{ahead_ns / 1e9:+.6f}\n")
            draft.replace(self._file)
        except OSError as problem:
            raise PlaceError(f"the wall clock can't be skewed: {self._file}: {problem.strerror}") from problem
        self._ahead_ns = ahead_ns
