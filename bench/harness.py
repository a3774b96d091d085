"""What `fencepost test` costs besides its servers, in this checkout and in an earlier revision.

python -m bench.harness [library] [busy] [cluster] --against REVISION [--store DIR]

`library` tests celery-once, `busy` does so beside four busy loops, and `cluster` tests lockd as a black box. This
checkout runs the cases of the earlier revision, and the table counts those that it lacks.

CPU time is that of the whole machine, less the servers', the loops' and this program's, so it includes Docker and the
kernel. Run nothing else meanwhile. A test takes minutes, so this has no `main` and is not part of `make bench`.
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
from pathlib import Path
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


def compare() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.harness", description=__doc__)
    parser.add_argument("work", nargs="*", default=WORK)
    parser.add_argument("--store", type=Path, help="keep the runs here")
    baseline.add_option(parser)
    options = parser.parse_args()
    if unknown := set(options.work) - set(WORK):
        parser.error(f"found {', '.join(unknown)}; expected {', '.join(WORK)}")
    head = ["work", "code", "wall, s", "ratio", "CPU, s", "ratio", "cases", "lacking", "exit code", "bugs"]
    print(f"| {' | '.join(head)} |\n{'|---' * len(head)}|")
    with baseline.checkout(options.against) as earlier, tempfile.TemporaryDirectory() as scratch:
        trees = ({options.against: earlier} if earlier else {}) | {"this checkout": baseline.ROOT}
        for work in options.work:
            store = (options.store or Path(scratch)).resolve() / work
            first: Cost | None = None
            with prepared(work) as (adapter, variables):
                for code, tree in trees.items():
                    # This installs the library and builds the images. Its other cases always run, and as patterns
                    # their short names would select too much.
                    always = measure(tree, [adapter, f"--store={scratch}/warm-up", "-k", "nested"], variables).cases
                    same = clusters.selecting(sorted(first.cases - always | {"nested"})) if first else []
                    cost = measure(tree, [adapter, f"--store={store}", *same], variables)
                    first = first or cost
                    times = (f"{now:.0f} | {now / then:.2f}" for now, then in zip(cost[:2], first[:2], strict=True))
                    counts = len(cost.cases), len(first.cases - cost.cases), cost.exit_code
                    print(
                        f"| {' | '.join(map(str, (work, code, *times, *counts, ', '.join(cost.bugs))))} |", flush=True
                    )


if __name__ == "__main__":
    compare()
