"""Public bug reports of filelock, written as steps for plain adapters, on the affected and the fixed release."""

import json
from dataclasses import replace

import pytest

from fencepost.scenario import ScenarioError, load
from tests.fencepost.typed_apart import fencepost

ADAPTERS = """
import filelock

class Kept:
    server = "files"
    packages = ["filelock==3.30.0"]
    promises = {"lease": "session"}

    def __init__(self, server):
        self.folder, self.locks = server.folder, {}
        self.refused = filelock.Timeout

    def acquire(self, key, lease_s, wait_s):
        if key not in self.locks:
            self.locks[key] = filelock.FileLock(f"{self.folder}/{key}.lock")
        self.locks[key].acquire(timeout=wait_s)
        return self.locks[key]

    def release(self, lock):
        lock.release()

class Async(Kept):
    async def acquire(self, key, lease_s, wait_s):
        if key not in self.locks:
            self.locks[key] = filelock.AsyncSoftReadWriteLock(f"{self.folder}/{key}.lock")
        await self.locks[key].acquire_write(timeout=wait_s)
        return self.locks[key]

    async def release(self, lock):
        await lock.release()
"""
TRY = "do: acquire, value: {lease_ms: 2000, wait_ms: 0}"
WAIT = "do: acquire, value: {lease_ms: 2000, wait_ms: 8000}"
THREADS = [
    f"client: 0, {TRY}, grant: one, thread: 0",
    f"client: 0, {TRY}, grant: two, thread: 1",
    "client: 0, do: release, grant: two",
    "client: 0, do: raise, grant: one",
]
FORK = [
    f"client: 0, {TRY}, grant: parent",
    "client: 0, do: fork, grant: parent",
    f"client: 1, {TRY}, grant: other",
    "client: 1, do: release, grant: other",
    "client: 0, do: release, grant: parent",
]
CANCEL = [
    f"client: 0, {TRY}, grant: first",
    f"client: 1, {WAIT}, grant: gone, cancel: 500ms",
    "client: 0, do: release, grant: first",
    f"at: 2s, client: 0, {WAIT}, grant: third",
    "client: 0, do: release, grant: third",
]


def write(folder, name, steps, version="3.30.0"):
    (folder / "locks.py").write_text(ADAPTERS)
    ordered = [f"{{id: s{n + 1}, after: [{f's{n}' if n else ''}], key: k1, {step}}}" for n, step in enumerate(steps)]
    (folder / "story.yaml").write_text(
        f"library: locks:{name}\nversion: '{version}'\ntime_limit: 60s\n"
        f"workload: {{kind: mutex, clients: 2, keys: 1, rate: 10/s, lease: 2s, hold: 10ms,"
        f" steps: [{','.join(ordered)}]}}"
    )
    return folder / "story.yaml"


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "steps", "version", "violated"),
    [
        ("Kept", THREADS, "3.10.7", "mutual-exclusion"),
        ("Kept", THREADS, "3.11.0", None),
        ("Kept", FORK, "3.29.7", "mutual-exclusion"),
        ("Kept", FORK, "3.30.0", None),
        ("Async", CANCEL, "3.32.0", "available"),
        ("Async", CANCEL, "3.32.3", None),
    ],
)
def test_reported_bugs_and_their_fixes(tmp_path, name, steps, version, violated):
    story = write(tmp_path, name, steps, version)
    for _ in range(3):
        ran = fencepost("run", story, "--json", cwd=tmp_path)
        result = json.loads(ran.stdout)
        folder = tmp_path / result["run"]["folder"]
        if ran.returncode == 1 or '"busy"' not in (folder / "history.jsonl").read_text():
            break  # otherwise CPU starvation may have left the result open
    assert ran.returncode == bool(violated), ran.stdout
    assert violated is None or result["claims"][violated]["verdict"] == "invalid"
    replayed, original = (load(file).workload.steps for file in (folder / "repro.yaml", story))
    assert [replace(step, grant=None) for step in replayed] == [replace(step, grant=None) for step in original]


@pytest.mark.parametrize(
    ("name", "steps", "message"),
    [
        ("Kept", CANCEL, "an asynchronous Python adapter"),
        ("Async", FORK, "a synchronous Python adapter"),
        ("Kept", [f"client: 0, {TRY}, reuse: true"], "returns a context manager"),
        ("Kept", ["client: 0, do: fork"], "without a grant"),
    ],
)
def test_usage_that_the_adapter_cannot_carry_out_is_rejected(tmp_path, name, steps, message):
    with pytest.raises(ScenarioError, match=message):
        load(write(tmp_path, name, steps))
