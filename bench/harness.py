"""What `fencepost test` costs besides its servers, in this checkout and in an earlier revision.

python -m bench.harness [library] [busy] [cluster] --against REVISION [--rounds N] [--store DIR]

`library` tests celery-once, `busy` does so beside four busy loops, and `cluster` tests lockd as a black box. This
checkout runs the cases of the earlier revision, and the table counts those that it lacks.

CPU time is that of the whole machine, less the servers', the loops' and this program's, so it includes Docker and the
kernel. Run nothing else meanwhile. A test takes minutes, so this has no `main` and is not part of `make bench`.

The speed of a shared machine drifts from minute to minute. With several rounds, the two versions take turns, and the
last rows compare their means.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from operator import attrgetter
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

import psutil

from bench import baseline, clusters
from cluster.places.docker import engine

WORK = ("library", "busy", "cluster")
BUSY_LOOPS, LOOP = 4, "while True: pass"
#: What a server uses after its last sample counts against the harness.
SAMPLE_S = 0.5


class Cost(NamedTuple):
    wall_s: float
    cpu_s: float
    exit_code: int
    cases: set[str]
    bugs: list[str]


class Others:
    """Tracks the CPU time of the servers and the busy loops."""

    def __init__(self) -> None:
        self._cpu_s: dict[psutil.Process, float] = {}
        self._unrelated: set[int] = set()

    def total_s(self) -> float:
        for pid in set(psutil.pids()) - self._unrelated:
            with contextlib.suppress(psutil.Error):
                process = psutil.Process(pid)
                if process.name() == "redis-server" or {LOOP, "--secluded"} & set(process.cmdline()):
                    self._cpu_s[process] = sum(process.cpu_times()[:2])
                elif time.time() - process.create_time() > 10 * SAMPLE_S:  # a younger one may yet execute a server
                    self._unrelated.add(pid)
        return sum(self._cpu_s.values())


def _harness_s(others: Others) -> float:
    used = psutil.cpu_times()
    return used.user + used.nice + used.system + used.irq + used.softirq - others.total_s() - time.process_time()


def measure(tree: Path, arguments: list[str], variables: dict[str, str]) -> Cost:
    command = [sys.executable, "-m", "fencepost", "test", *arguments, "--json", "--quiet"]
    environment, others = {**os.environ, **variables, "PYTHONPATH": str(tree)}, Others()
    with tempfile.TemporaryFile("w+") as output:
        began_s, before_s = time.monotonic(), _harness_s(others)
        with subprocess.Popen(command, stdout=output, cwd=clusters.PROJECT, env=environment) as process:
            while process.poll() is None:
                others.total_s()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(SAMPLE_S)
        wall_s, cpu_s = time.monotonic() - began_s, _harness_s(others) - before_s
        output.seek(0)
        result = json.load(output)
    bugs = sorted(one["claim"] for one in result.get("failures", ()))
    return Cost(wall_s, cpu_s, process.returncode, {one["name"] for one in result["cases"]}, bugs)


@contextlib.contextmanager
def prepared(work: str) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield the adapter to test, and its environment variables."""
    with contextlib.ExitStack() as stack:
        for _ in range(BUSY_LOOPS if work == "busy" else 0):
            # Linux shares CPU time out by session, and other programs have their own.
            loop = subprocess.Popen([sys.executable, "-c", LOOP], start_new_session=True)
            stack.callback(stack.enter_context(loop).kill)
        if work == "cluster":
            client = stack.enter_context(contextlib.closing(engine.connect()))
            yield "lockd_client", {"LOCKD_IMAGE": stack.enter_context(clusters.image(client, clusters.CORRECT))}
        else:
            yield "celery-once", {}


def take_turns(work: str, trees: dict[str, Path], rounds: int, store: Path, scratch: str) -> None:
    """Print a row for each run. Its ratios are to the first tree's run of the same round."""
    costs: dict[str, list[Cost]] = {code: [] for code in trees}
    first = next(iter(costs.values()))
    with prepared(work) as (adapter, variables):
        # This installs the library and builds the images. Its other cases always run, and as patterns their short names
        # would select too much.
        warm_up = [adapter, f"--store={scratch}/warm-up", "-k", "nested"]
        always = {code: measure(tree, warm_up, variables).cases for code, tree in trees.items()}
        for code, own in [*costs.items()] * rounds:
            same = [] if own is first else clusters.selecting(sorted(first[-1].cases - always[code] | {"nested"}))
            own.append(cost := measure(trees[code], [adapter, f"--store={store}", *same], variables))
            counts = len(cost.cases), len(first[-1].cases - cost.cases), cost.exit_code
            _row(work, code, *_times([cost], first[-1:]), *counts, ", ".join(cost.bugs))
    for code, own in costs.items() if rounds > 1 else ():
        _row(work, f"{code}, mean", *_times(own, first), *[""] * 4)


def _times(now: list[Cost], then: list[Cost]) -> Iterator[str]:
    for field in map(attrgetter, ("wall_s", "cpu_s")):
        mean = fmean(map(field, now))
        yield f"{mean:.0f} | {mean / fmean(map(field, then)):.2f}"


def _row(*cells: object) -> None:
    print(f"| {' | '.join(map(str, cells))} |", flush=True)


def compare() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.harness", description=__doc__)
    parser.add_argument("work", nargs="*", default=WORK)
    parser.add_argument("--store", type=Path, help="keep the runs here")
    parser.add_argument("--rounds", type=int, default=1, help="how often each version runs")
    baseline.add_option(parser)
    options = parser.parse_args()
    if unknown := set(options.work) - set(WORK):
        parser.error(f"found {', '.join(unknown)}; expected {', '.join(WORK)}")
    head = ["work", "code", "wall, s", "ratio", "CPU, s", "ratio", "cases", "lacking", "exit code", "bugs"]
    print(f"| {' | '.join(head)} |\n{'|---' * len(head)}|")
    with baseline.checkout(options.against) as earlier, tempfile.TemporaryDirectory() as scratch:
        trees = ({options.against: earlier} if earlier else {}) | {"this checkout": baseline.ROOT}
        for work in options.work:
            take_turns(work, trees, options.rounds, (options.store or Path(scratch)).resolve() / work, scratch)


if __name__ == "__main__":
    compare()
