"""The pace of a live search or test, its situations, and where its CPU time goes, in ms per successful call.

python -m bench.search_cpu [SERVICE...] [--test] [--seconds N] [--seed N] [--against REVISION]

Processes are sampled from the first client's start on. The engine's time includes its work for other programs.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path

import psutil
from docker.errors import NotFound

from bench import baseline
from bench.releases import images
from checker import read
from checker.timeline import Timeline
from cluster.libraries.clients import DRIVER
from cluster.places.docker import engine
from nemesis.kinds import KINDS, TargetType
from nemesis.walk.situations import LEAVES, Follows, InFlight, Leases, Misses

#: The adapter, the image and its tag for each directory of `bench/releases`.
SERVICES = {
    "etcd": ("txn_lock:Plain", "release-etcd", "trixie"),
    "zookeeper": ("recipe_lock:RecipeLock", "release-zookeeper", "bookworm"),
}
PARTS = "searcher", "workers", "agents", "clients", "engine", "nodes"
SAMPLE_S = 0.5


class Meter:
    """Sums up by part the CPU time of the search with this process ID and store."""

    def __init__(self, searcher: int, store: Path) -> None:
        self._searcher = searcher
        self._store = store
        self._docker = engine.connect()
        #: The part of each process, and its CPU seconds at the last sample.
        self._seen: dict[psutil.Process, tuple[str | None, float]] = {}
        self.seconds: Counter[str] = Counter()

    def sample(self) -> None:
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error, OSError, NotFound):
                if process not in self._seen:
                    self._seen[process] = self._part(process), 0
                part, before_s = self._seen[process]
                if part is not None:
                    used_s = _used_s(process, part)
                    self.seconds[part] += used_s - before_s
                    self._seen[process] = part, used_s
        if "clients" not in self.seconds:  # imports and the first boot would weigh on a short search only
            self.seconds.clear()

    def _part(self, process: psutil.Process) -> str | None:
        if process.pid == self._searcher:
            return "searcher"
        if process.name().startswith(("dockerd", "containerd")):
            return "engine"
        if any(parent.pid == self._searcher for parent in process.parents()):
            return "clients" if DRIVER.name in " ".join(process.cmdline()) else "workers"
        if container := re.search("[0-9a-f]{64}", Path(f"/proc/{process.pid}/cgroup").read_text()):
            labels = self._docker.containers.get(container[0]).labels
            if Path(labels.get(engine.FOLDER_LABEL, "")).is_relative_to(self._store):
                return "agents" if labels.get(engine.ROLE_LABEL) == engine.AGENT_ROLE else "nodes"
        return None


def _used_s(process: psutil.Process, part: str | None) -> float:
    """Return a process's CPU seconds. An agent's include its children, such as iptables, which no sample would see."""
    times = process.cpu_times()
    return sum(times[:4] if part == "agents" else times[:2])


def measure(tree: Path, service: str, command: str, seconds: int, seed: int) -> tuple[dict[str, str], dict[str, int]]:
    """Run `fuzz` or `test` with the code in `tree`. Return the figures by column, and the counts of its situations."""
    adapter, image, tag = SERVICES[service]
    images.ensure(f"{image}:{tag}")
    options = f"--for {seconds}s --seed {seed} --json".split() + ["--keep-going"] * (command == "fuzz")
    folder = baseline.ROOT / "bench" / "releases" / service
    environment = {**os.environ, "PYTHONPATH": str(tree), "VERSION": tag}
    loads = []
    with tempfile.TemporaryDirectory() as name, tempfile.TemporaryFile("w+") as output:
        store = Path(name).resolve()
        argv = [sys.executable, "-P", "-m", "fencepost", command, adapter, *options, "--store", store]
        with subprocess.Popen(argv, cwd=folder, env=environment, stdout=output) as process:
            meter = Meter(process.pid, store)
            while process.poll() is None:
                meter.sample()
                loads.append(os.getloadavg()[0])
                time.sleep(SAMPLE_S)
        output.seek(0)
        result = json.load(output)
        figures = result.get("search") or _of_cases(store)
    if not figures["calls"]:
        raise SystemExit(f"`{command}` on {service} made no calls in {tree}; its exit code was {process.returncode}")
    columns = {
        "exit": str(process.returncode),
        "load": f"{statistics.mean(loads):.0f}",
        "faults/min": f"{60 * figures['node_faults'] / result['seconds']:.1f}",
        "leaders/min": f"{60 * figures['leader_changes'] / result['seconds']:.1f}",
        "calls": f"{figures['calls']:,}",
        **{part: f"{1000 * meter.seconds[part] / figures['calls']:.2f}" for part in PARTS},
    }
    return columns, figures.get("situations", {})


def _of_cases(store: Path) -> Counter[str]:
    """Return the figures that a search reports itself, from the histories of a test."""
    figures = Counter[str]()
    for file in {file.resolve() for file in store.glob("*/*/cases/*/history.jsonl")}:
        history = read(file)
        timeline = Timeline.of(history.events)
        figures["calls"] += sum(call.outcome == "ok" for call in history.operations)
        if file.parent.name.startswith("cluster."):  # the other cases share their nodes
            effective = (fault for fault in timeline.faults if fault.took_effect)
            figures["node_faults"] += sum(KINDS[fault.kind].aims is not TargetType.CLIENTS for fault in effective)
            figures["leader_changes"] += sum(old.node != new.node for old, new in timeline.leader_changes())
    return figures


def _print_situations(counts: Mapping[str, int]) -> None:
    """Print how often each pair of aspects occurred. A dash marks a pair that is not possible."""
    rows, columns = [*LEAVES, *InFlight, *Misses, *Leases], [*InFlight, *Misses, *Leases, *Follows]
    print(f"{sum(map(bool, counts.values()))} of {len(counts)} pairs occurred")
    print(" " * 11, *(f"{column:>11}" for column in columns))
    for row in rows:
        print(f"{row:11}", *(f"{counts.get(f'{row}+{column}', '-'):>11}" for column in columns))


def main(arguments: Sequence[str] = ()) -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.search_cpu")
    parser.add_argument("services", nargs="*", metavar="SERVICE", help=f"any of {', '.join(SERVICES)} (default: all)")
    parser.add_argument("--seconds", type=int, default=180, help="the length of each run")
    parser.add_argument("--test", action="store_true", help="run `test` instead of `fuzz`")
    parser.add_argument("--seed", type=int, default=1)
    baseline.add_option(parser)
    chosen = parser.parse_args(arguments)
    if unknown := set(chosen.services) - set(SERVICES):
        parser.error(f"there is no service {', '.join(sorted(unknown))}; there are {', '.join(SERVICES)}")
    rows = []
    with baseline.checkout(chosen.against) as earlier:
        trees = ({"before": earlier} if earlier else {}) | {"now": baseline.ROOT}
        for service in chosen.services or SERVICES:
            for name, tree in trees.items():
                command = "test" if chosen.test else "fuzz"
                figures, situations = measure(tree, service, command, chosen.seconds, chosen.seed)
                rows.append({"service": service, "code": name, **figures})
                if situations:
                    _print_situations(situations)
    for cells in (rows[0], *(row.values() for row in rows)):
        print(" ".join(f"{cell:>11}" for cell in cells))


if __name__ == "__main__":
    main(sys.argv[1:])
