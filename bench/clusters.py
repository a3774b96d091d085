"""`fencepost test` on three nodes of lockd in a Compose project, as a black box: mutants found, time and memory.

python -m bench.clusters [MUTANT...] [-k PATTERN] [--jobs N] [--store DIR] [--against REVISION]

With `--against`, this checkout runs twice: with the cases of that revision, and with all of its own.

"Every kind" is when one case of each kind of fault had ended: of each row of the result, and of each cluster fault. The
long partition counts as a split. Memory is the peak proportional set size of the harness, its clients and the
containers' processes. A test takes minutes, so this has no `main` and is not part of `make bench`.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import docker
import psutil

from bench import baseline
from cluster.places.docker import engine, image_build

PROJECT = Path(__file__).with_name("black_box")
CORRECT = "correct"
MUTANTS = ("expire-ignores-token", "no-ghost-clean-up", "counter-not-in-snapshot", "lease-on-wall-clock")
#: A sample takes a fifth of a second of CPU, which the test then lacks.
SAMPLE_S = 15


@contextlib.contextmanager
def image(client: docker.DockerClient, mutant: str) -> Iterator[str]:
    """Build an image that serves as lockd or one of its mutants, and remove it afterwards."""
    module = ["cluster.node"] if mutant == CORRECT else ["cluster.mutants", mutant]
    serve = ["python3", "-m", *module, "serve", "--listen=0.0.0.0:7000", "--data=/data", "--insecure", "--secluded"]
    dockerfile = f"FROM {image_build.ensure(client, print)}\nEXPOSE 7000\nENTRYPOINT {json.dumps(serve)}\n"
    name = f"fencepost/black-box:{mutant}-{os.getpid()}"
    client.images.build(fileobj=io.BytesIO(dockerfile.encode()), tag=name, rm=True)
    try:
        yield name
    finally:
        client.images.remove(name, force=True, noprune=True)  # an interrupted test may still be stopping


def _bytes(client: docker.DockerClient, root: psutil.Process, store: Path) -> int:
    roots, total = [root], 0
    for container in client.containers.list(filters={"label": engine.FOLDER_LABEL}, ignore_removed=True):
        if Path(container.labels[engine.FOLDER_LABEL]).is_relative_to(store):
            with contextlib.suppress(psutil.Error):
                roots.append(psutil.Process(container.attrs["State"]["Pid"]))
    for one in roots:
        with contextlib.suppress(psutil.Error):
            total += sum(process.memory_full_info().pss for process in (one, *one.children(recursive=True)))
    return total


def _every_kind_s(result: dict[str, Any], began_s: float) -> float:
    first: dict[str, float] = {}
    for case in (one for one in (*result.get("cases", ()), *result.get("reruns", ())) if one["folder"]):
        kind = (
            case["name"].split(".")[1].removeprefix("long-") if case["name"].startswith("cluster.") else case["fault"]
        )
        ended_s = Path(result["folder"], case["folder"], "results.json").stat().st_mtime - began_s
        first[kind] = min(ended_s, first.get(kind, ended_s))
    return max(first.values(), default=0)


def row(
    client: docker.DockerClient, mutant: str, options: Sequence[str], store: Path, tree: Path
) -> tuple[list[str], list[str]]:
    """Return the figures of one test, run by the code in `tree`, and the names of its cases."""
    command = [sys.executable, "-m", "fencepost", "test", "lockd_client", "--json", "--quiet", f"--store={store}"]
    command += options
    with image(client, mutant) as name, tempfile.TemporaryFile("w+") as output:
        began, peak, loads = time.time(), 0, []
        variables = {**os.environ, "LOCKD_IMAGE": name, "PYTHONPATH": str(tree)}
        with subprocess.Popen(command, stdout=output, cwd=PROJECT, env=variables) as process:
            root = psutil.Process(process.pid)
            while process.poll() is None:
                peak = max(peak, _bytes(client, root, store))
                loads.append(os.getloadavg()[0])
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(SAMPLE_S)
        seconds = time.time() - began
        output.seek(0)
        result = json.loads(output.read() or "{}")
    failures = "; ".join(f"`{one['claim']}`: {one['title']}" for one in result.get("failures", ()))
    figures: tuple[float, ...] = len(result.get("cases", ())), process.returncode, _every_kind_s(result, began), seconds
    figures += peak / 1e6, sum(loads) / len(loads)
    names = [case["name"] for case in result.get("cases", ())]
    return [f"`{mutant}`", *(f"{figure:.0f}" for figure in figures), failures], names


def selecting(names: Sequence[str]) -> list[str]:
    """Return the options that select these cases. The basic checks, `try.1` and so on, are selected as one."""
    return [f"-k{name}" for name in dict.fromkeys("try" if one.startswith("try.") else one for one in names)]


def compare() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.clusters", description=__doc__)
    parser.add_argument("mutants", nargs="*", default=[CORRECT, *MUTANTS])
    parser.add_argument("-k", action="append", default=[], dest="only", help="run only the cases with this name")
    parser.add_argument("--store", type=Path, help="keep the runs here")
    parser.add_argument("--jobs", type=int, help="as for the test")
    baseline.add_option(parser)
    options = parser.parse_args()
    words = [f"-k{pattern}" for pattern in options.only] + [f"--jobs={options.jobs}"] * bool(options.jobs)
    head = ["code", "image", "cases", "exit code", "every kind, s", "whole, s", "MB", "mean load", "failures"]
    print(f"| {' | '.join(head)} |\n{'|---' * len(head)}|")
    with contextlib.closing(engine.connect()) as client, baseline.checkout(options.against) as earlier:

        def measure(code: str, tree: Path, mutant: str, selection: Sequence[str] = ()) -> list[str]:
            with tempfile.TemporaryDirectory() as scratch:
                store = ((options.store or Path(scratch)) / mutant).resolve()
                figures, names = row(client, mutant, [*words, *selection], store, tree)
            print(f"| {code} | {' | '.join(figures)} |", flush=True)
            return names

        for mutant in options.mutants:
            if earlier is not None and (names := measure(options.against, earlier, mutant)) and not options.only:
                measure("this checkout, those cases", baseline.ROOT, mutant, selecting(names))
            measure("this checkout", baseline.ROOT, mutant)


if __name__ == "__main__":
    compare()
