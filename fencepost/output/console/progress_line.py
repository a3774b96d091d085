"""Shows the progress of a long check on stderr."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Callable

#: The seconds between updates, and before the first: on a terminal, and in a file or pipe.
TERMINAL_S, LOG_S = 0.5, 10.0


class ProgressLine:
    """One line that is rewritten on a terminal, and an occasional new line elsewhere. Short work prints nothing."""

    def __init__(self, *, quiet: bool = False, clock: Callable[[], float] = time.monotonic) -> None:
        self._quiet, self._clock = quiet, clock
        self._terminal = sys.stderr.isatty()
        self._interval_s = TERMINAL_S if self._terminal else LOG_S
        self._due = clock() + self._interval_s
        self._shown = False

    def show(self, text: str) -> None:
        if self._quiet or self._clock() < self._due:
            return
        self._due = self._clock() + self._interval_s
        if self._terminal:
            self._shown = True
            print(f"\r\x1b[K{text[: shutil.get_terminal_size().columns - 1]}", end="", file=sys.stderr, flush=True)
        else:
            print(text, file=sys.stderr, flush=True)

    def clear(self) -> None:
        """Erase the line. Call this before printing anything else."""
        if self._shown:
            self._shown = False
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)

    def __enter__(self) -> ProgressLine:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()
