"""CPU time and peak memory of `fencepost check --fields` on text logs, and how quickly it refuses bad input. In the
sparse log, 1% of the lines are grants or releases; in the dense log, all are.

python -m bench.logs [--against REVISION|DIR] [--scale SHARE]

Each log ends with one overlap that must be found, and both revisions must match the same number of lines.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from pathlib import Path

from bench import baseline
from bench.baseline import ROOT, Usage

FIELDS = {
    "events": {"granted": {"regex": r"took (?P<lock>\S+)"}, "released": {"regex": r"freed (?P<lock>\S+)"}},
    "key": "lock",
    "process": "pid",
    "host": {"is": "here"},
}

#: A name, the lines per lock event, two sizes, and the size that the earlier revision also checks.
LOGS = [("sparse", 100, (200_000, 2_000_000), 200_000), ("dense", 1, (100_000, 1_000_000), 1_000_000)]


def _lines(count: int, spacing: int) -> Iterator[str]:
    events = count // spacing
    for number in range(events):
        seconds = number + 10 * (number == events - 3)
        moment = datetime(2026, 6, 11) + timedelta(seconds=seconds)
        yield f"{moment}.250 INFO {'freed' if number % 2 else 'took'} job{number // 100 % 20} pid={number // 2 % 7}\n"
        for other in range(1, spacing):
            yield f"{moment}.{250 + other} INFO GET /orders/{number + other} status=200 ms={other} pid={other % 7}\n"


def _measure(trees: Iterable[Path], lines: Iterable[str], expected: int, **more: str) -> list[Usage]:
    with tempfile.TemporaryDirectory() as folder:
        with Path(folder, "app.log").open("w") as log:
            log.writelines(lines)
        Path(folder, "fields.yaml").write_text(json.dumps(FIELDS | more))
        command = ["-m", "fencepost", "check", "app.log", "--fields", "fields.yaml", "--json"]
        return [baseline.run(tree, command, Path(folder), expected) for tree in trees]


def _print(name: str, now: Usage, before: Usage | None = None) -> None:
    row = f"{name:<28}{now.cpu_s:>6.1f} s{now.megabytes:>6.0f} MB"
    if before is not None:
        if json.loads(now.output)["matched"] != json.loads(before.output)["matched"]:
            raise SystemExit(f"{name}: the revisions match different lines")
        row += f"{before.cpu_s:>8.1f} s{before.megabytes:>6.0f} MB"
        row += f"{before.cpu_s / now.cpu_s:>8.1f}{before.megabytes / now.megabytes:>6.1f}"
    print(row, flush=True)


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    baseline.add_option(parser)
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the number of lines")
    chosen = parser.parse_args(arguments or [])
    if chosen.against:
        print(f"{'':<28}{'now':>17}{'before':>19}{'ratios':>14}")
    with baseline.checkout(chosen.against) as earlier:
        for name, spacing, sizes, compared in LOGS:
            for size in sizes:
                count, trees = round(size * chosen.scale), [ROOT, earlier] if earlier and size == compared else [ROOT]
                _print(f"{name}, {count:,} lines", *_measure(trees, _lines(count, spacing), 1))
    _print("refused: a 100 MB line", *_measure([ROOT], ["x" * 1_000_000] * 100, 254))
    _print("refused: runaway pattern", *_measure([ROOT], ["a" * 80 + "!\n"] * 1000, 254, pattern="(a|aa)+$"))


if __name__ == "__main__":
    main(sys.argv[1:])
