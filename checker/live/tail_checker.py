"""Checks a history file while it is being written, in a separate process so that the writer is not slowed down.

    python -m checker.live.tail_checker HISTORY [--clock-error E] [--tokens-span-keys] [--promises JSON]

It follows the file until its standard input closes, and then reads the rest. At the first violation it prints one line
of JSON and exits; see `checker.live.safety_monitor` for what an alarm means.
"""

from __future__ import annotations

import argparse
import os
import select
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from checker.events import Event
from checker.live.safety_monitor import Alarm, Monitor
from checker.promises import Promises

#: The polling interval while the file does not grow.
POLL_S = 0.05
READ_BYTES = 1 << 20
#: The run being checked has priority.
NICENESS = 5


def lines(path: Path, ends: Callable[[float], bool]) -> Iterator[bytes]:
    """Yield chunks of complete lines as they are appended to the file, which need not exist yet.

    `ends(seconds)` waits, and returns whether the writer has finished.
    """
    over = False
    while not path.exists():
        if over:
            return
        over = ends(POLL_S)
    rest = b""
    with path.open("rb", buffering=0) as file:
        while True:
            data = file.read(READ_BYTES)
            if data:
                whole, newline, rest = (rest + data).rpartition(b"\n")
                if newline:
                    yield whole
            elif over:
                return
            else:
                over = ends(POLL_S)


def follow(pieces: Iterator[bytes], monitor: Monitor) -> Alarm | None:
    """Return the first alarm of a history that arrives in chunks. Raises msgspec.DecodeError for a malformed line."""
    decode = msgspec.json.Decoder(Event).decode_lines
    for piece in pieces:
        for event in decode(piece):
            alarm = monitor.observe(event)
            if alarm is not None:
                return alarm
    return monitor.finish()


def _input_ends(seconds: float) -> bool:
    ready, _, _ = select.select([sys.stdin], [], [], seconds)
    return bool(ready) and not os.read(sys.stdin.fileno(), 1024)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m checker.live.tail_checker", description=__doc__)
    parser.add_argument("history", type=Path)
    parser.add_argument("--clock-error", type=float, default=0.0)
    parser.add_argument("--tokens-span-keys", action="store_true")
    parser.add_argument("--promises", type=lambda text: Promises.of(msgspec.json.decode(text)))
    chosen = parser.parse_args()
    os.nice(NICENESS)
    monitor = Monitor(
        clock_error=chosen.clock_error, tokens_span_keys=chosen.tokens_span_keys, promises=chosen.promises
    )
    alarm = follow(lines(chosen.history, _input_ends), monitor)
    if alarm is not None:
        print(msgspec.json.encode(alarm).decode(), flush=True)


if __name__ == "__main__":
    main()
