"""The CPU seconds of `fencepost runs` and of the pages of `serve` in a store of 10,000 runs, which are copies of a few
real ones. On an idle machine this is the time that a user waits.

python -m bench.store [--runs N]
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path

import psutil

from fencepost.runs.store.layout import STAMP

FENCEPOST = [sys.executable, "-c", "import sys; sys.argv[0] = 'fencepost'; from fencepost.cli import main; main()"]

SCENARIO = """
place: sim
nodes: 3
time_limit: 2s
workload: {kind: mutex, clients: 4, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..100ms}
checks: [mutual-exclusion]
"""
PAGES = ("/", "/releases", "/runs", "/runs?verdict=invalid", "/live")
#: The repetitions of each measurement.
TIMES = 10


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=10_000)
    runs = parser.parse_args([] if arguments is None else arguments).runs
    with tempfile.TemporaryDirectory() as name:
        store = Path(name) / "store"
        _fill(store, runs)
        command = [*FENCEPOST, "runs", "--store", str(store)]
        print(f"{'fencepost runs, without an index':<34} {_run(command):.2f} s")
        print(f"{'fencepost runs':<34} {min(_run(command) for _ in range(TIMES)):.2f} s")
        with subprocess.Popen(
            [*FENCEPOST, "serve", "--port", "0", "--store", str(store)], stdout=subprocess.PIPE, text=True
        ) as server:
            try:
                assert server.stdout is not None
                address = server.stdout.readline().strip().removeprefix("http://").rstrip("/")
                for page in PAGES:
                    print(f"{'serve, ' + page:<34} {_served(server.pid, address, page):.2f} s")
            finally:
                server.terminate()


def _fill(store: Path, count: int) -> None:
    """Fill the store with two real runs and copies of them, a minute apart."""
    for name, mutant in (("sound", ""), ("broken", "mutant: every-node-grants")):
        scenario = store.parent / f"{name}.yaml"
        scenario.write_text(f"name: {name}\n{mutant}{SCENARIO}")
        _run([*FENCEPOST, "suite", str(scenario), "--store", str(store)])
    real = [run for run in store.glob("*/*") if (run / "results.json").exists()]
    assert len(real) == 2, "a suite left no run"
    for number in range(count - len(real)):
        run = real[number % len(real)]
        began = datetime.now(UTC) - timedelta(minutes=number + 1)
        copy = run.with_name(began.strftime(STAMP))
        copy.mkdir()
        for file in filter(Path.is_file, run.iterdir()):
            if file.name == "results.json":
                shutil.copyfile(file, copy / file.name)
            else:
                os.link(file, copy / file.name)


def _run(command: list[str]) -> float:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    return used.ru_utime + used.ru_stime


def _served(server: int, address: str, page: str) -> float:
    """Return the server's mean CPU seconds per request for the page."""
    before = _used(server)
    for _ in range(TIMES):
        connection = HTTPConnection(address)
        connection.request("GET", page)
        response = connection.getresponse()
        assert response.status == 200
        response.read()
        connection.close()
    return (_used(server) - before) / TIMES


def _used(pid: int) -> float:
    times = psutil.Process(pid).cpu_times()
    return times.user + times.system


if __name__ == "__main__":
    main(sys.argv[1:])
