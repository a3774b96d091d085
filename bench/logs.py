"""CPU time and peak memory of `fencepost check --fields` on text logs, and how quickly it refuses bad input.

python -m bench.logs

Every line is a grant or a release, which is the worst case. Each log ends with one overlap that must be found.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from pathlib import Path

FIELDS = {
    "events": {"granted": {"regex": r"took (?P<lock>\S+)"}, "released": {"regex": r"freed (?P<lock>\S+)"}},
    "key": "lock",
    "process": "pid",
    "host": {"is": "here"},
}


def _lines(count: int) -> Iterator[str]:
    for number in range(count):
        seconds = number + 10 * (number == count - 3)
        moment = datetime(2026, 6, 11) + timedelta(seconds=seconds)
        yield f"{moment}.250 INFO {'freed' if number % 2 else 'took'} job{number // 100 % 20} pid={number // 2 % 7}\n"


def _measure(name: str, lines: Iterable[str], expected: int, **more: str) -> tuple[float, float]:
    with tempfile.TemporaryDirectory() as folder:
        with Path(folder, "app.log").open("w") as log:
            log.writelines(lines)
        Path(folder, "fields.yaml").write_text(json.dumps(FIELDS | more))
        command = [sys.executable, "-m", "fencepost", "check", "app.log", "--fields", "fields.yaml"]
        with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            _, status, usage = os.wait4(process.pid, 0)
    if (code := os.waitstatus_to_exitcode(status)) != expected:
        raise SystemExit(f"{name}: exit code {code}, expected {expected}")
    seconds, megabytes = usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024
    print(f"{name:<26}{seconds:>7.1f} s{megabytes:>8.0f} MB")
    return seconds, megabytes


def main() -> None:
    small, large = (_measure(f"{count:,} lines", _lines(count), 1) for count in (100_000, 1_000_000))
    print(f"{'ratio':<26}{large[0] / small[0]:>7.1f}  {large[1] / small[1]:>8.1f}")
    _measure("refused: a 100 MB line", ["x" * 1_000_000] * 100, 254)
    _measure("refused: runaway pattern", ["a" * 80 + "!\n"] * 1000, 254, pattern="(a|aa)+$")


if __name__ == "__main__":
    main()
