"""Where the CPU time of a live cluster search goes, in ms per successful call, and how many faults it makes a minute.

python -m bench.search_cpu [SERVICE...] [--seconds N] [--seed N] [--against REVISION]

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
from collections.abc import Sequence
from pathlib import Path

import psutil
from docker.errors import NotFound

from bench import baseline
from bench.releases import images
from cluster.libraries.clients import DRIVER
from cluster.places.docker import engine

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


def measure(tree: Path, service: str, seconds: int, seed: int, store: Path) -> dict[str, str]:
    """Search with the code in `tree`, and return the figures by column."""
    adapter, image, tag = SERVICES[service]
    images.ensure(f"{image}:{tag}")
    options = f"--for {seconds}s --seed {seed} --keep-going --json".split()
    command = [sys.executable, "-P", "-m", "fencepost", "fuzz", adapter, *options, "--store", store]
    folder = baseline.ROOT / "bench" / "releases" / service
    environment = {**os.environ, "PYTHONPATH": str(tree), "VERSION": tag}
    loads = []
    with (store / "output.json").open("w+") as output:
        with subprocess.Popen(command, cwd=folder, env=environment, stdout=output) as search:
            meter = Meter(search.pid, store)
            while search.poll() is None:
                meter.sample()
                loads.append(os.getloadavg()[0])
                time.sleep(SAMPLE_S)
        output.seek(0)
        figures = json.load(output).get("search")
    if not figures or not figures["calls"]:
        raise SystemExit(f"the search of {service} made no calls in {tree}; its exit code was {search.returncode}")
    return {
        "exit": str(search.returncode),
        "load": f"{statistics.mean(loads):.0f}",
        "clusters": str(figures["clusters"]),
        "faults/min": f"{60 * figures['node_faults'] / seconds:.1f}",
        "calls": f"{figures['calls']:,}",
        **{part: f"{1000 * meter.seconds[part] / figures['calls']:.2f}" for part in PARTS},
    }


def main(arguments: Sequence[str] = ()) -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.search_cpu")
    parser.add_argument("services", nargs="*", metavar="SERVICE", help=f"any of {', '.join(SERVICES)} (default: all)")
    parser.add_argument("--seconds", type=int, default=180, help="the length of each search")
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
                with tempfile.TemporaryDirectory() as store:
                    figures = measure(tree, service, chosen.seconds, chosen.seed, Path(store).resolve())
                rows.append({"service": service, "code": name, **figures})
    for cells in (rows[0], *(row.values() for row in rows)):
        print(" ".join(f"{cell:>10}" for cell in cells))


if __name__ == "__main__":
    main(sys.argv[1:])
