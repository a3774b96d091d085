"""`fencepost.watch`: the lock behaves as before, and its use is recorded however the program ends."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import inspect
import json
import os
import pickle
import signal
import subprocess
import sys
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import fencepost
from checker import HistoryError, recordings
from checker.recordings import watch_reader
from checker.recordings.calls import Call, Recording
from checker.recordings.check import Assumptions, check
from fencepost.watching import recorder
from tests.patience import PATIENCE_S

ROOT = Path(__file__).parents[3]


def read(folder: Path) -> Recording:
    return watch_reader.read(recordings.files(folder))


def calls(folder: Path) -> list[Call]:
    return sorted(read(folder).calls, key=lambda call: call.began)


class Busy(Exception):
    pass


class Lock:
    """A third-party lock."""

    name = "till"

    def __init__(self) -> None:
        self.held = False

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self.held and blocking:
            raise Busy(timeout)
        free, self.held = not self.held, True
        return free

    def release(self) -> str:
        if not self.held:
            raise RuntimeError("not held")
        self.held = False
        return "done"

    def __enter__(self) -> Lock:
        self.acquire()
        return self

    def __exit__(self, *_: object) -> None:
        self.release()

    def __len__(self) -> int:
        return 7

    def owned(self) -> bool:
        return self.held

    def reset(self) -> None:
        self.held = False


class Bare:
    def acquire(self) -> None:
        """Return None on success."""

    def release(self) -> None:
        pass


def test_nothing_happens_unless_it_is_asked_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(recorder.VARIABLE, raising=False)
    lock = Lock()
    assert fencepost.watch(lock, key="till") is lock


def test_it_answers_and_raises_what_the_lock_does(folder: Path) -> None:
    lock = Lock()
    till = fencepost.watch(lock, key="till", lease_s=2)
    assert till.acquire() is True
    assert till.acquire(blocking=False) is False
    with pytest.raises(Busy, match="3"):
        till.acquire(timeout=3)
    assert till.release() == "done"
    with pytest.raises(RuntimeError, match="not held"):
        till.release()
    found = [(call.f, call.outcome, call.error, call.lease_s) for call in calls(folder)]
    assert found == [
        ("acquire", "ok", None, 2.0),
        ("acquire", "fail", None, 2.0),
        ("acquire", "info", "Busy", 2.0),
        ("release", "ok", None, 2.0),
        ("release", "info", "RuntimeError", 2.0),
    ]
    acquire, release = calls(folder)[0], calls(folder)[3]
    assert acquire.grant == release.grant is not None


def test_it_passes_for_the_lock(folder: Path) -> None:
    lock = Lock()
    till = fencepost.watch(lock, key="till")
    assert isinstance(till, Lock)
    assert (till.name, len(till), till.owned()) == ("till", 7, False)
    till.name = "other"
    assert lock.name == "other"
    with till as entered:
        assert entered is till
        assert lock.held
    assert isinstance(copy.copy(till), Lock)
    assert [call.f for call in calls(folder)] == ["acquire", "release"]


def test_its_methods_are_passed_around_like_any(folder: Path) -> None:
    till = fencepost.watch(Lock(), key="till")
    assert list(inspect.signature(till.acquire).parameters) == ["blocking", "timeout"]
    assert till.acquire == till.acquire
    assert pickle.loads(pickle.dumps(till.acquire))() is True
    with contextlib.ExitStack() as stack:
        assert stack.enter_context(till) is till
    with pytest.raises(TypeError):
        type(till).acquire()
    with pytest.raises((AttributeError, TypeError)):
        type(till).acquire(object())
    assert [call.f for call in calls(folder)] == ["acquire", "acquire", "release"]


def test_what_the_lock_cannot_do_it_cannot_either(folder: Path) -> None:
    bare = fencepost.watch(Bare(), key="bare", granted=lambda _: True)
    with pytest.raises(TypeError, match="'Bare' object does not support the context manager protocol"), bare:  # type: ignore[attr-defined]
        pass
    with pytest.raises(AttributeError, match="owned"):
        bare.owned()  # type: ignore[attr-defined]
    bare.acquire()
    assert [call.outcome for call in calls(folder)] == ["ok"]


def test_odd_values_are_no_error(folder: Path) -> None:
    def granted(_: object) -> bool:
        raise ValueError

    for key, lease in ((b"till", "long"), (("a", 1), float("nan")), (None, None)):
        till = fencepost.watch(Lock(), key=key, lease_s=lease, granted=granted)  # type: ignore[arg-type]
        assert till.acquire() is True
    assert {(call.key, call.lease_s, call.outcome) for call in calls(folder)} == {
        ("till", None, "info"),
        ("('a', 1)", None, "info"),
        ("None", None, "info"),
    }


def test_a_lock_that_was_reset_may_be_free(folder: Path) -> None:
    till = fencepost.watch(Lock(), key="till")
    till.acquire()
    assert till.owned()
    till.reset()
    assert [(call.f, call.outcome) for call in calls(folder)] == [("acquire", "ok"), ("release", "info")]


class Waiting:
    def __init__(self) -> None:
        self.lock = asyncio.Lock()

    async def acquire(self) -> bool:
        return await self.lock.acquire()

    async def release(self) -> None:
        self.lock.release()

    async def __aenter__(self) -> Waiting:
        await self.acquire()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.release()


async def test_asynchronous_locks_are_watched_by_task(folder: Path) -> None:
    lock = Waiting()

    async def work() -> None:
        till = fencepost.watch(lock, key="till")
        assert await asyncio.wait_for(till.acquire(), PATIENCE_S) is True
        await asyncio.sleep(0.001)
        await till.release()
        async with till as entered:
            assert entered is till
            await asyncio.sleep(0.001)

    await asyncio.gather(*(work() for _ in range(3)))
    found = calls(folder)
    assert [call.outcome for call in found] == ["ok"] * 12
    assert len({call.by for call in found}) == 3


async def test_a_cancelled_acquire_may_have_worked(folder: Path) -> None:
    lock = Waiting()
    await lock.acquire()
    till = fencepost.watch(lock, key="till")
    task = asyncio.create_task(till.acquire())
    await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert [(call.outcome, call.error) for call in calls(folder)] == [("info", "CancelledError")]


def test_each_thread_releases_its_own_grant_or_else_the_newest(folder: Path) -> None:
    shared = fencepost.watch(threading.Semaphore(2), key="till")
    with ThreadPoolExecutor(1) as other:
        shared.acquire()
        other.submit(shared.acquire).result()
        shared.release()
        other.submit(shared.release).result()
        shared.acquire()
        other.submit(shared.release).result()
    grants = [call.grant for call in calls(folder)]
    assert [grants.index(grant) for grant in grants] == [0, 1, 0, 1, 4, 4]


def another_client_works(lease_s: float | None = None) -> None:
    till = fencepost.watch(Lock(), key="till", lease_s=lease_s)
    with ThreadPoolExecutor(1) as other:
        other.submit(lambda: (till.acquire(), till.release())).result()


@pytest.mark.parametrize("lease_s", [None, 3600])
@pytest.mark.parametrize(("meanwhile", "verdict"), [(True, "invalid"), (False, "valid")])
def test_a_reentrant_lock_is_held_until_its_outermost_release(
    folder: Path, lease_s: float | None, meanwhile: bool, verdict: str
) -> None:
    till = fencepost.watch(threading.RLock(), key="till", lease_s=lease_s)
    with till:
        with till, till:
            pass
        if meanwhile:
            another_client_works(lease_s)
    another_client_works(lease_s)
    results, _ = check(read(folder), None, Assumptions())
    assert (results.verdict, results.claims["alone"].verdict, results.warnings) == (verdict, verdict, ())


def test_a_stray_release_is_no_end_of_a_grant_that_was_left_to_its_lease(folder: Path) -> None:
    till = fencepost.watch(Bare(), key="till", lease_s=1e-9, granted=lambda _: True)
    till.acquire()
    another_client_works()
    till.acquire()
    till.release()
    till.release()
    assert check(read(folder), None, Assumptions())[0].verdict == "valid"


def test_an_acquire_that_returns_none_gets_a_hint(folder: Path) -> None:
    till = fencepost.watch(Bare(), key="till")
    till.release()
    with pytest.raises(HistoryError, match="only releases were recorded"):
        check(read(folder), None, Assumptions())
    till.acquire()
    results, _ = check(read(folder), None, Assumptions())
    assert (results.verdict, "granted=" in results.claims["alone"].findings[-1].message) == ("unknown", True)


def test_threads_write_whole_lines(folder: Path) -> None:
    def work() -> None:
        for _ in range(500):
            till = fencepost.watch(Lock(), key="till")
            till.acquire()
            till.release()

    threads = [threading.Thread(target=work) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert [call.outcome for call in calls(folder)] == ["ok"] * 4000


def test_a_signal_handler_may_use_a_lock_while_the_file_is_created(folder, monkeypatch):
    write = recorder._write

    def interrupted(file, data):
        monkeypatch.setattr(recorder, "_write", write)
        fencepost.watch(Lock(), key="handler").acquire()
        return write(file, data)

    monkeypatch.setattr(recorder, "_write", interrupted)
    fencepost.watch(Lock(), key="till").acquire()
    assert [(call.key, call.outcome) for call in calls(folder)] == [("till", "ok"), ("handler", "ok")]


def run(folder: Path, text: str, *, check: bool = True) -> subprocess.CompletedProcess[str]:
    """A program of its own, without Fencepost's other packages."""
    program = (
        "import fencepost, os, sys\nclass Lock:\n    def acquire(self): return True\n    def release(self): pass\n"
    )
    return subprocess.run(
        [sys.executable, "-c", program + textwrap.dedent(text)],
        env={**os.environ, recorder.VARIABLE: str(folder), "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        check=check,
    )


def test_kill_9_loses_no_more_than_the_line_being_written(tmp_path: Path) -> None:
    done = run(
        tmp_path,
        """
        import signal
        till = fencepost.watch(Lock(), key="till", lease_s=1)
        for number in range(5000):
            till.acquire()
            till.release()
        till.acquire()
        os.kill(os.getpid(), signal.SIGKILL)
        """,
        check=False,
    )
    assert done.returncode == -signal.SIGKILL
    found = calls(tmp_path)
    assert (len(found), {call.outcome for call in found}) == (10_001, {"ok"})


def test_a_line_that_is_cut_is_dropped_with_a_warning(folder: Path) -> None:
    till = fencepost.watch(Lock(), key="till")
    till.acquire()
    (file,) = recordings.files(folder)
    file.write_bytes(file.read_bytes()[:-9] + bytes(100))
    assert [call.outcome for call in calls(folder)] == ["info"]
    assert any("last line is incomplete" in warning for warning in read(folder).warnings)


def test_a_file_may_end_at_any_byte_and_damage_before_its_end_is_refused(folder: Path) -> None:
    till = fencepost.watch(Lock(), key="till")
    for _ in range(2):
        till.acquire()
        till.release()
    (file,) = recordings.files(folder)
    data, whole = file.read_bytes(), calls(folder)
    begin = data.index(b'{"call"')
    for end in range(begin, len(data)):
        file.write_bytes(data[:end] + bytes(100))
        found = calls(folder)
        assert len(found) == data[:end].count(b'"till"}\n')
        assert all(call in whole or (call is found[-1] and call.ended is None) for call in found)
    file.write_bytes(data[:begin] + b"?" + data[begin + 1 :])
    with pytest.raises(HistoryError, match="line 3: not a line of"):
        read(folder)


def test_recordings_of_format_1_are_read() -> None:
    """Of a process and its fork. The files are never regenerated."""
    found = calls(Path(__file__).parent / "watched" / "format-1")
    assert [(call.f, call.outcome, call.error) for call in found] == [
        ("acquire", "ok", None),
        ("acquire", "fail", None),
        ("release", "ok", None),
        ("acquire", "ok", None),
        ("release", "info", "ZeroDivisionError"),
    ]
    assert {(call.key, call.lease_s) for call in found} == {("till", 2.0)}
    assert found[0].grant == found[2].grant != found[3].grant == found[4].grant


def test_recordings_of_format_2_are_read():
    """Another thread gets in after a nested release. The file is never regenerated."""
    results, _ = check(read(Path(__file__).parent / "watched" / "format-2"), None, Assumptions())
    assert results.violated == ("alone", "mutual-exclusion")


def test_recording_needs_nothing_specific_to_posix(tmp_path):
    run(
        tmp_path,
        """
        import time
        del os.O_CLOEXEC, os.pwrite, os.posix_fallocate, os.register_at_fork, time.CLOCK_BOOTTIME, time.clock_gettime_ns
        sys.modules["fcntl"] = sys.modules["mmap"] = None
        os.name = "nt"
        fencepost.watch(Lock(), key="till").acquire()
        """,
    )
    assert [call.outcome for call in calls(tmp_path)] == ["ok"]


def test_a_full_disk_ends_the_recording_and_not_the_program(tmp_path: Path) -> None:
    """A limit on the size of files is answered at the same place."""
    done = run(
        tmp_path,
        """
        import resource
        resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, 100_000))
        till = fencepost.watch(Lock(), key="till")
        for number in range(5000):
            assert till.acquire() is True
            till.release()
        print("done")
        """,
    )
    assert done.stdout == "done\n"
    assert "lock recording stopped" in done.stderr
    found = read(tmp_path)
    assert found.incomplete is not None
    assert "EFBIG" in found.incomplete
    assert check(found, None, Assumptions())[0].verdict == "unknown"
    assert 100 < len(found.calls) < 2000


def test_a_folder_that_cannot_be_written_is_no_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    done = run(tmp_path / "file" / "folder", "assert fencepost.watch(Lock(), key='till').acquire() is True")
    assert "Not a directory" in done.stderr


def test_a_forked_process_has_a_file_of_its_own_and_may_release_its_parents_grant(tmp_path: Path) -> None:
    run(
        tmp_path,
        """
        till = fencepost.watch(Lock(), key="till")
        till.acquire()
        if not os.fork():
            till.release()
            os._exit(0)
        os.wait()
        """,
    )
    assert len(recordings.files(tmp_path)) == 2
    acquire, release = calls(tmp_path)
    assert acquire.writer != release.writer
    assert acquire.grant == release.grant


def test_a_program_loads_no_more_than_it_needs(tmp_path: Path) -> None:
    done = run(
        tmp_path,
        """
        import json
        fencepost.watch(Lock(), key="till").acquire()
        print(json.dumps(sorted(sys.modules)))
        """,
    )
    loaded = set(json.loads(done.stdout))
    ours = {
        name for name in loaded if name.split(".")[0] in ("fencepost", "checker", "cluster", "nemesis", "workloads")
    }
    always = {"fencepost", "fencepost.basics", "fencepost.basics.moved_modules"}
    assert all(name.startswith("fencepost.watching") for name in ours - always)
    assert not loaded & {"yaml", "msgspec", "numpy", "typer", "asyncio", "logging"}
