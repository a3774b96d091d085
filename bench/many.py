"""`fencepost check` on a directory of 102 Jepsen logs of a cas register, with timeouts, compared with an earlier
revision. That revision needs a command for each history, so its time is extrapolated from five; it is also timed on all
of them within one process. The other figures are the minimum of three runs.

python -m bench.many [--against REVISION|DIR]
"""

from __future__ import annotations

import argparse
import json
import random
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from bench import baseline, general
from bench.baseline import ROOT
from checker.formats import edn
from checker.search import Call

HISTORIES, SAMPLE, RUNS = 102, 5, 3

_IN_ONE_PROCESS = """
import pathlib
from fencepost.histories import check, external_formats
reading = external_formats.reading("auto", [], [], None, "lock", "cas-register", False, 60, 2000)
for path in sorted(pathlib.Path("logs").iterdir()):
    print(check.check(check.request(path, None, None, False, reading), False)[0].verdict)
"""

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


def _print(name: str, now: baseline.Usage, wall_s: float, cpu_s: float) -> None:
    print(f"{name:<30}{now.wall_s:>6.2f} s{now.cpu_s:>6.2f} s{wall_s:>8.2f} s{cpu_s:>6.2f} s{cpu_s / now.cpu_s:>8.1f}")


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    baseline.add_option(parser)
    against, check = parser.parse_args(arguments or []).against, ["-m", "fencepost", "check", "--model"]
    print(f"{'':<30}{'now: wall':>8}{'CPU':>7}{'before':>10}{'CPU':>8}{'ratio':>8}")
    with baseline.checkout(against) as earlier, tempfile.TemporaryDirectory() as name:
        _write(folder := Path(name))
        now = _least(ROOT, [*check, "cas-register", "logs", "--json"], folder, 1)
        found = json.loads(now.output)["histories"]
        each = [
            baseline.run(earlier, [*check, "cas-register", one["path"]], folder, one["exit_code"])
            for one in found[:SAMPLE]
        ]
        totals = (sum(run[part] for run in each) * HISTORIES / SAMPLE for part in (0, 1))
        _print(f"{HISTORIES} histories", now, *totals)
        before = baseline.run(earlier, ["-c", _IN_ONE_PROCESS], folder, 0)
        if before.output.split() != [one["verdict"] for one in found]:
            raise SystemExit("the revisions disagree about a verdict")
        _print("  before, in one process", now, before.wall_s, before.cpu_s)
        for row, command in {
            "key-value, 50 clients": [*check, "key-value", "kv.log"],
            "validate, 1,700 steps": ["-m", "fencepost", "validate", "long.yaml"],
        }.items():
            before = _least(earlier, command, folder, 0)
            _print(row, _least(ROOT, command, folder, 0), before.wall_s, before.cpu_s)


if __name__ == "__main__":
    main(sys.argv[1:])
