"""`fencepost check` on a directory of 102 generated Jepsen logs of a cas register, on one key-value history, and
`validate` on a long scenario. Each figure is the minimum of three runs.

python -m bench.many [--against REVISION|DIR]
"""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from bench import baseline, general
from bench.baseline import ROOT
from checker.formats import edn
from checker.search import Call

HISTORIES, RUNS = 102, 3

_SCENARIO = """place: sim
time_limit: 3600s
workload: {kind: mutex, clients: 3, keys: 1, rate: 30/s, lease: 1s, hold: 50ms}
nemesis:
"""


def _log(calls: Sequence[Call], rng: random.Random, unknown_share: float) -> str:
    """Return the calls as Jepsen logs them. Some writes time out, and their client gets a new process number."""
    events, retries = [], dict.fromkeys((call.process for call in calls), 0)
    for call in calls:
        process, reads = int(call.process) + 100 * retries[call.process], call.f in ("read", "get")
        outcome = "info" if not reads and rng.random() < unknown_share else "ok"
        retries[call.process] += outcome == "info"
        events += [(call.start, process, "invoke", call.f, call.value)]
        events += [(call.end, process, outcome, call.f, call.result if reads else call.value)]
    return "".join(
        f"INFO  jepsen.util - {process}\t:{type}\t:{f}\t{edn.write(value)}\n"
        for _, process, type, f, value in sorted(events)
    )


def _write(folder: Path) -> None:
    rng = random.Random(1)
    (folder / "logs").mkdir()
    for number in range(HISTORIES):
        calls = general.history(rng, "cas-register", 5, 100, 5)
        (folder / "logs" / f"{number:03}.log").write_text(_log(general.stale(calls) if number % 4 else calls, rng, 0.2))
    (folder / "kv.log").write_text(_log(general.history(rng, "key-value", 50, 2000, 0), rng, 0))
    steps = (f"  - {{fault: pause, target: n1, at: {2 * step + 1}s, for: 1s}}\n" for step in range(1700))
    (folder / "long.yaml").write_text(_SCENARIO + "".join(steps))


def _least(tree: Path, arguments: Sequence[str], folder: Path, expected: int) -> baseline.Usage:
    runs = [baseline.run(tree, arguments, folder, expected) for _ in range(RUNS)]
    return runs[0]._replace(wall_s=min(run.wall_s for run in runs), cpu_s=min(run.cpu_s for run in runs))


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    baseline.add_option(parser)
    against, check = parser.parse_args(arguments or []).against, ["-m", "fencepost", "check", "--model"]
    rows = {
        f"{HISTORIES} histories": ([*check, "cas-register", "logs"], 1),
        "key-value, 50 clients": ([*check, "key-value", "kv.log"], 0),
        "validate, 1,700 steps": (["-m", "fencepost", "validate", "long.yaml"], 0),
    }
    print(f"{'':<30}{'wall':>8}{'CPU':>8}")
    with baseline.checkout(against) as earlier, tempfile.TemporaryDirectory() as name:
        _write(folder := Path(name))
        for row, (command, exit_code) in rows.items():
            now = _least(ROOT, command, folder, exit_code)
            line = f"{row:<30}{now.wall_s:>6.2f} s{now.cpu_s:>6.2f} s"
            if earlier:
                before = _least(earlier, command, folder, exit_code)
                line += f"   {against} needs {before.cpu_s / now.cpu_s:.1f} times the CPU"
            print(line)


if __name__ == "__main__":
    main(sys.argv[1:])
