"""`fencepost check` on Jepsen EDN histories of 200,000 operations: a lock with fencing tokens, and a cas register.

python -m bench.edn [--operations N] [--against REVISION|DIR]
"""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import checker
from bench import baseline, general, histories
from checker import formats
from checker.formats import edn

OPERATIONS = 200_000


def _register(operations: int) -> Iterator[str]:
    events = []
    for call in general.history(random.Random(1), "cas-register", 5, operations, 5):
        events += [(call.start, "invoke", call, call.value)]
        events += [(call.end, "ok", call, call.result if call.f == "read" else call.value)]
    for index, (position, type, call, value) in enumerate(sorted(events, key=lambda event: event[0])):
        fields = f":type :{type}, :process {call.process}, :f :{call.f}, :value {edn.write(value)}"
        yield f"{{:index {index}, :time {position * 104_729}, {fields}}}\n"


def write(folder: Path, operations: int) -> None:
    events = histories.simulated(operations, keys=8, processes=10, unknown_share=0, seed=1)
    (folder / "lock.edn").write_text("".join(formats.export(checker.History.of(events), formats.Target("edn"))))
    (folder / "register.edn").write_text("".join(_register(operations)))


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--operations", type=int, default=OPERATIONS)
    baseline.add_option(parser)
    chosen = parser.parse_args(arguments or [])
    rows = {"lock": ["lock.edn"], "cas register": ["register.edn", "--model", "cas-register"]}
    print(f"{'':<14}{'CPU':>8}{'memory':>10}")
    with baseline.checkout(chosen.against) as earlier, tempfile.TemporaryDirectory() as name:
        write(folder := Path(name), chosen.operations)
        for row, options in rows.items():
            command = ["-m", "fencepost", "check", *options]
            now = baseline.run(baseline.ROOT, command, folder, 0)
            line = f"{row:<14}{now.cpu_s:>6.1f} s{now.megabytes:>7.0f} MB"
            if earlier is not None:
                then = baseline.run(earlier, command, folder, 0)
                line += f"   {now.cpu_s / then.cpu_s:.2f} of {then.cpu_s:.1f} s and {then.megabytes:.0f} MB before"
            print(line, flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
