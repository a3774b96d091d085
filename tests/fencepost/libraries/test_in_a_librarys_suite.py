"""Ten lines in the tests that a lock library has, as its maker would add them, find what breaks its promise."""

from __future__ import annotations

import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from tests.needed import needs_program

LIBRARY = "python-redis-lock==4.0.1"

#: Its README has `auto_renewal` keep a lock for as long as its process runs.
ADDED = """\
from redis import Redis
from redis_lock import Lock

promises = {"lease": "renewed"}

def renewed(server, key, lease_s):
    return Lock(Redis(server.host, server.port), key, expire=int(lease_s), auto_renewal=True)

def test_it_is_held_while_its_process_runs(fencepost_lock):
    fencepost_lock(renewed, server="redis", faults=3 * ["kill"], lease="10s", hold="30s", time_limit="35s")
"""


def pip(*words: str | Path) -> None:
    subprocess.run([sys.executable, "-m", "pip", "--disable-pip-version-check", "--quiet", *words], check=True)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.timeout(900)
@needs_program("redis-server")
def test_a_lock_that_is_not_renewed_any_more(tmp_path: Path) -> None:
    pip("download", "--no-deps", "--no-binary", ":all:", "--dest", tmp_path, LIBRARY)
    with tarfile.open(next(tmp_path.glob("*.tar.gz"))) as source:
        source.extractall(tmp_path, filter="data")
    pip("install", "--target", tmp_path / "installed", LIBRARY, "redis==5.0.1", "process-tests")
    suite = next(tmp_path.glob("python_redis_lock-*/"))
    (suite / "tests" / "test_chaos.py").write_text(ADDED)
    # The suite turns warnings into errors, also those of plugins that it doesn't have.
    command = [sys.executable, "-m", "pytest", "-p", "no:asyncio", "tests/test_chaos.py", "tests/test_redis_lock.py"]
    chosen = ["-k", "held_while_its_process_runs or test_invalid_timeout"]
    environment = {**os.environ, "PYTHONPATH": str(tmp_path / "installed"), "PYTEST_ADDOPTS": ""}
    done = subprocess.run([*command, *chosen], cwd=suite, env=environment, capture_output=True, text=True)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "acquired k1 while client" in done.stdout, done.stdout
    assert "FAILED tests/test_chaos.py" in done.stdout
    assert " passed" in done.stdout, "the library's own tests go on as before"
