"""Turning the wall clock of real processes, busy ones among them, and of one that is not CPython."""

from __future__ import annotations

import asyncio
import contextlib
import email.utils
import errno
import os
import signal
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import psutil
import pytest

from cluster.places.networks.async_process import start_process
from cluster.places.processes import tracing, vdso_clock
from cluster.places.processes.vdso_clock import VdsoClock, VdsoError
from tests.needed import needs_program
from tests.patience import PATIENCE_S
from tests.ports import free_ports

S = 1_000_000_000
#: An answer that took longer says too little.
WINDOW_NS = 50_000_000

pytestmark = pytest.mark.skipif(not vdso_clock.supported(), reason="needs Linux on x86-64 or arm64")

#: Three threads that read the clock all the time, so that some thread stands in the function more often than not.
BUSY = """
import sys, threading, time
def read():
    while True:
        time.time()
for _ in range(3):
    threading.Thread(target=read, daemon=True).start()
print("ready", flush=True)
for _ in sys.stdin:
    print(time.time_ns(), time.clock_gettime_ns(5), time.monotonic_ns(), flush=True)
"""


class Child:
    def __init__(self) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-c", BUSY], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        assert self.process.stdout is not None
        assert self.process.stdout.readline() == "ready\n"

    def ahead_s(self) -> tuple[float, float, float]:
        """How far its wall clock, the coarse one and its monotonic one are ahead of ours. Asked again where the answer
        was long on its way."""
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        for _ in range(100):
            asked = time.monotonic_ns()
            self.process.stdin.write("\n")
            self.process.stdin.flush()
            wall, coarse, monotonic = map(int, self.process.stdout.readline().split())
            now, steady = time.time_ns(), time.monotonic_ns()
            if steady - asked < WINDOW_NS:
                break
        return (wall - now) / S, (coarse - now) / S, (monotonic - steady) / S


@pytest.fixture(autouse=True)
def _threads_take_their_time_to_stop(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vdso_clock, "STOP_BUDGET_S", PATIENCE_S)


@pytest.fixture
def child() -> Iterator[Child]:
    child = Child()
    yield child
    child.process.kill()
    child.process.wait()
    for pipe in (child.process.stdin, child.process.stdout):
        assert pipe is not None
        pipe.close()


def about(seconds: float) -> object:
    return pytest.approx(seconds, abs=0.3)


def test_jumps_add_up_and_are_taken_back(child: Child) -> None:
    clock = VdsoClock(child.process.pid)
    assert child.ahead_s() == (about(0), about(0), about(0))
    clock.shift(3600 * S)
    assert child.ahead_s() == (about(3600), about(3600), about(0))
    clock.shift(-7200 * S)
    assert child.ahead_s() == (about(-3600), about(-3600), about(0))
    clock.restore()
    clock.restore()
    assert child.ahead_s() == (about(0), about(0), about(0))


def test_a_rate_counts_from_when_it_was_set(child: Child) -> None:
    clock = VdsoClock(child.process.pid)
    began = time.monotonic()
    clock.shift(0, 5.0)
    time.sleep(0.5)
    ahead_s = child.ahead_s()[0]
    assert 1.9 <= ahead_s < 4 * (time.monotonic() - began) + 0.1
    clock.shift(0, 1.0)
    first = child.ahead_s()[0]
    time.sleep(0.2)
    assert child.ahead_s()[0] == pytest.approx(first, abs=0.1), "what it is ahead stays"
    clock.restore()
    assert child.ahead_s()[0] == about(0)


def test_ours_and_the_machines_clock_stay_as_they_are(child: Child) -> None:
    before = time.time() - time.monotonic()
    VdsoClock(child.process.pid).shift(3600 * S)
    assert time.time() - time.monotonic() == pytest.approx(before, abs=0.5)


@pytest.mark.live
@pytest.mark.slow
def test_busy_processes_survive_thousands_of_changes(child: Child) -> None:
    clock = VdsoClock(child.process.pid)
    for number in range(2000):
        clock.shift(S if number % 2 else -S)
    for number in range(100):
        clock.shift(0, 1.5 if number % 2 else 1.0)
    clock.restore()
    assert child.process.poll() is None
    assert child.ahead_s()[0] == about(0)


@pytest.mark.live
@pytest.mark.slow
def test_many_busy_processes_survive_being_patched() -> None:
    for _ in range(8):
        child = Child()
        try:
            VdsoClock(child.process.pid).shift(60 * S)
            assert child.ahead_s()[0] == about(60)
        finally:
            child.process.kill()
            child.process.communicate()


def test_c_functions_are_turned_too(child: Child) -> None:
    VdsoClock(child.process.pid)  # not patched by looking alone
    assert child.ahead_s()[0] == about(0)
    script = (
        "import ctypes, sys; libc = ctypes.CDLL(None); libc.time.restype = ctypes.c_long\n"
        "print('ready', flush=True); sys.stdin.readline()\n"
        "tv = (ctypes.c_long * 2)(); libc.gettimeofday(tv, None); print(libc.time(None), tv[0], tv[1], flush=True)"
    )
    process = subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert process.stdout is not None
    assert process.stdout.readline() == "ready\n"
    VdsoClock(process.pid).shift(3600 * S)
    asked = time.time()
    out, _ = process.communicate("\n", timeout=PATIENCE_S)
    seconds, tv_seconds, microseconds = map(int, out.split())
    assert asked - 2 < seconds - 3600 <= time.time()
    assert asked - 2 < tv_seconds - 3600 <= time.time()
    assert 0 <= microseconds < 1_000_000


def test_a_process_that_is_gone_is_named(child: Child) -> None:
    clock = VdsoClock(child.process.pid)
    child.process.kill()
    child.process.wait()
    with pytest.raises(VdsoError, match=str(child.process.pid)):
        clock.shift(S)
    with pytest.raises(VdsoError, match=str(child.process.pid)):
        VdsoClock(child.process.pid)


def test_a_second_controller_is_refused(child: Child) -> None:
    VdsoClock(child.process.pid).shift(S)
    with pytest.raises(VdsoError, match="patched already"):
        VdsoClock(child.process.pid)


def test_other_machines_are_refused(child: Child, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.machine", lambda: "riscv64")
    with pytest.raises(VdsoError, match="not on riscv64"):
        VdsoClock(child.process.pid)


@needs_program("etcd")
def test_a_program_in_go_is_turned(tmp_path: Path) -> None:
    client, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
    argv = ["etcd", "--data-dir", str(tmp_path / "etcd"), "--listen-client-urls", client]
    argv += ["--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
    argv += ["--initial-cluster", f"default={peer}"]
    process = subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        assert _ahead_of(client) == pytest.approx(0, abs=2)
        clock = VdsoClock(process.pid)
        clock.shift(3600 * S)
        assert _ahead_of(client) == pytest.approx(3600, abs=2)
        for number in range(100):
            clock.shift(S if number % 2 else -S, 1.0 if number % 3 else 2.0)
        clock.restore()
        assert _ahead_of(client) == pytest.approx(0, abs=2)
        assert process.poll() is None
    finally:
        process.kill()
        process.wait()


def _ahead_of(url: str) -> float:
    """What a server's Date header says, less our time."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        asked = time.time()
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{url}/version", timeout=PATIENCE_S) as answer:
            if time.time() - asked < 1:  # a slower answer says too little
                return email.utils.parsedate_to_datetime(answer.headers["Date"]).timestamp() - asked
        assert time.monotonic() < deadline, "etcd did not come up"
        time.sleep(0.1)


def protect_code(monkeypatch: pytest.MonkeyPatch, *, from_tracers: bool = False) -> None:
    """Imitate proc_mem.force_override=ptrace, or never. tests/emulated runs the real kernel."""
    write = os.pwrite

    def guarded(file: int, data: bytes, at: int) -> int:
        pid = int(os.readlink(f"/proc/self/fd/{file}").split("/")[2])
        if from_tracers or tracing.tracer_of(pid) != threading.get_native_id():
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return write(file, data, at)

    monkeypatch.setattr(os, "pwrite", guarded)


def test_a_clock_moves_where_only_a_tracer_may_write(child: Child, monkeypatch: pytest.MonkeyPatch) -> None:
    protect_code(monkeypatch)
    VdsoClock(child.process.pid).shift(3600 * S)
    assert child.ahead_s()[0] == about(3600)
    assert tracing.tracer_of(child.process.pid) == 0


async def test_a_paused_child_that_is_traced_stays_paused_and_is_not_taken_for_dead() -> None:
    process = await start_process("sleep", "600")
    try:
        os.kill(process.pid, signal.SIGSTOP)
        while psutil.Process(process.pid).status() != psutil.STATUS_STOPPED:
            await asyncio.sleep(0.001)
        assert tracing.as_tracer(process.pid, lambda: process.returncode) is None
        assert psutil.Process(process.pid).status() == psutil.STATUS_STOPPED
    finally:
        os.kill(process.pid, signal.SIGKILL)
    assert await process.wait() == -signal.SIGKILL


@pytest.mark.parametrize(
    ("forbidden", "user", "scope", "remedy", "stops_helpers"),
    [
        ("writes", 0, 0, "proc_mem.force_override", True),
        ("ptrace", 0, 0, "CAP_SYS_PTRACE", False),
        ("ptrace", 1000, 2, "run as root", False),
        ("ptrace", 1000, 3, "reboot", True),
    ],
)
def test_a_refusal_has_the_remedy_that_applies(monkeypatch, tmp_path, forbidden, user, scope, remedy, stops_helpers):
    protect_code(monkeypatch, from_tracers=forbidden == "writes")
    if forbidden == "ptrace":
        monkeypatch.setattr(tracing, "ptrace", mock.Mock(side_effect=OSError(errno.EPERM, "not permitted")))
    (tmp_path / "scope").write_text(f"{scope}\n")
    monkeypatch.setattr(vdso_clock, "_YAMA", tmp_path / "scope")
    monkeypatch.setattr(os, "geteuid", lambda: user)
    assert remedy in vdso_clock.refusal.__wrapped__().partition("; ")[2]
    assert bool(vdso_clock.refusal.__wrapped__(privileged=True)) == stops_helpers
