"""A web service of four processes and two workers, with redis-py's lock, recorded under load."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import psutil
import pytest

from checker import recordings
from cluster import venvs
from tests.needed import needs_program
from tests.patience import PATIENCE_S, until
from tests.ports import free_ports

ROOT = Path(__file__).parents[3]
HERE = Path(__file__).with_name("watched")

pytestmark = [pytest.mark.live, needs_program("redis-server")]


@pytest.fixture(scope="module")
def python() -> Path:
    return venvs.prepare(["redis==8.2.1", "gunicorn==23.0.0"], print)


@contextlib.contextmanager
def running(*command: object, **variables: str) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(list(map(str, command)), env={**os.environ, **variables}, cwd=HERE, text=True) as process:
        try:
            yield process
        finally:
            process.send_signal(signal.SIGCONT)
            process.terminate()


@dataclass
class Service:
    """A request is answered with the number of an invoice, which takes the lock."""

    url: str
    python: Path
    variables: dict[str, str]

    def request(self) -> str:
        with urllib.request.urlopen(self.url, timeout=PATIENCE_S) as answer:
            text: str = answer.read().decode()
            return text

    def answers(self) -> bool:
        try:
            return self.request().startswith("invoice")
        except (urllib.error.URLError, OSError):
            return False

    def load(self, more: Callable[[int], bool]) -> None:
        """Four clients that ask again as long as there is to be `more` after so many requests."""

        def client(_: int) -> None:
            number = 0
            while more(number):
                assert self.request().startswith("invoice")
                number += 4

        with ThreadPoolExecutor(4) as clients:
            list(clients.map(client, range(4)))

    def worker(self, count: int, stands_still_at: int = 0) -> contextlib.AbstractContextManager[subprocess.Popen[str]]:
        return running(self.python, "worker.py", count, stands_still_at, **self.variables)


@contextlib.contextmanager
def service(python: Path, folder: Path) -> Iterator[Service]:
    redis_port, port = free_ports(2)
    store = ["redis-server", "--port", redis_port, "--bind", "127.0.0.1", "--save", "", "--dir", folder.parent]
    variables = {
        "FENCEPOST_RECORD": str(folder),
        "REDIS_PORT": str(redis_port),
        "PYTHONPATH": str(ROOT),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    web = [python, "-m", "gunicorn", "--workers", 4, "--bind", f"127.0.0.1:{port}", "--log-level", "warning", "app:app"]
    with running(*store, "--loglevel", "warning"), running(*web, **variables):
        found = Service(f"http://127.0.0.1:{port}", python, variables)
        until(found.answers, "the service answers")
        yield found


def check(folder: Path, *options: str) -> tuple[int, dict[str, Any]]:
    command = [sys.executable, "-c", "from fencepost.cli import main; main()", "check", str(folder), "--json", *options]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    return done.returncode, json.loads(done.stdout)


@pytest.mark.slow
def test_a_worker_that_stands_still_past_its_lease_is_found(python: Path, tmp_path: Path) -> None:
    with (
        service(python, tmp_path / "record") as web,
        web.worker(10, stands_still_at=5) as worker,
    ):
        stopped = psutil.Process(worker.pid)
        until(lambda: stopped.status() == psutil.STATUS_STOPPED, "the worker stands still")
        since = datetime.now(UTC)
        with web.worker(20) as other:
            web.load(lambda number: number < 40)
            worker.send_signal(signal.SIGCONT)
            assert (worker.wait(PATIENCE_S), other.wait(PATIENCE_S)) == (0, 0)
    code, results = check(tmp_path / "record")
    assert code == 1
    findings = results["claims"]["alone"]["findings"]
    (finding,) = [one for one in findings if one["data"]["holders"][0]["who"] == f"worker.py pid {worker.pid}"]
    first, second = finding["data"]["holders"]
    assert datetime.fromisoformat(first["from"]) < since < datetime.fromisoformat(second["from"])
    assert datetime.fromisoformat(second["from"]) < datetime.fromisoformat(first["until"])
    assert second["who"] != first["who"]
    assert "after its lease of 1 s" in finding["message"]


@pytest.mark.slow
def test_a_wrong_clock_of_a_host_is_no_false_alarm(python: Path, tmp_path: Path) -> None:
    folder = tmp_path / "record"
    with service(python, folder) as web, web.worker(80) as one, web.worker(80) as other:
        # For longer than their clocks will differ.
        web.load(lambda _: one.poll() is None or other.poll() is None)
        assert (one.returncode, other.returncode) == (0, 0)
    assert check(folder)[0] == 0
    for file in recordings.files(folder):
        if b"worker.py" in file.read_bytes():
            _move(file, ahead_ns=3_000_000_000)
    code, results = check(folder)
    assert code == 2
    (hint,) = results["claims"]["alone"]["findings"]
    assert "--clock-error" in hint["message"]
    assert check(folder, "--clock-error", "3s")[0] == 0


def _move(file: Path, ahead_ns: int) -> None:
    """To another host, whose time of day is wrong."""
    first, _, rest = file.read_bytes().partition(b"\n")
    about = json.loads(first) | {"host": "jobs-1", "boot": "another"}
    rest = re.sub(rb'(\{"clock":\[\d+,)(\d+)', lambda clock: b"%s%d" % (clock[1], int(clock[2]) + ahead_ns), rest)
    file.write_bytes(json.dumps(about).encode() + b"\n" + rest)
