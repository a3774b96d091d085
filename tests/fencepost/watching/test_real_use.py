"""Programs use locks in many ways. None of them changes under `watch`, and each gets the right verdict."""

import asyncio
import concurrent.futures
import contextlib
import copy
import functools
import multiprocessing
import os
import subprocess
import sys
import threading
import weakref
from pathlib import Path

import pytest

from checker import recordings
from checker.recordings import watch_reader
from checker.recordings.check import Assumptions, check
from fencepost import watch
from fencepost.watching import recorder
from tests.fencepost.typed import fencepost
from tests.fencepost.watching.programs.small import FileLike, in_thread, use
from tests.patience import PATIENCE_S

PROGRAMS = {
    **dict.fromkeys(["interrupted", "swallowed", "is-async"]),
    **dict.fromkeys(["closes-a-file", "future", "condition", "handed-over", "with-says-no", "odd-key"], "valid"),
    **dict.fromkeys(["tries-again", "stray-release", "with-acquire", "decorator", "two-leaders"], "invalid"),
    "extended": "unknown",
}


def results(folder):
    return check(watch_reader.read(recordings.files(folder)), None, Assumptions())[0]


@pytest.mark.parametrize(("name", "verdict"), PROGRAMS.items())
def test_program(folder, name, verdict):
    program = Path(__file__).with_name("programs") / f"{name}.py"
    done = subprocess.run([sys.executable, program], capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    assert done.returncode == 0, done.stderr
    assert "recording stopped" not in done.stderr
    if verdict is not None:
        assert results(folder).verdict == verdict


def intrude():
    in_thread(lambda: use(watch(threading.Lock(), key="k")))


@pytest.mark.parametrize(
    "make", [threading.Lock, FileLike, threading.Semaphore, lambda: multiprocessing.Lock()._semlock]
)
@pytest.mark.parametrize("block", [True, False])
@pytest.mark.parametrize("step", range(5))
@pytest.mark.usefixtures("folder")
def test_an_interrupt_in_any_write_arrives_and_leaves_the_lock_free(monkeypatch, make, block, step):
    plain, write, steps = make(), recorder._write, iter(range(99))

    def interrupted(file, data):
        if next(steps) == step:
            raise TimeoutError(110, "from a signal handler")
        return write(file, data)

    def enter(lock):
        with lock:
            pass

    monkeypatch.setattr(recorder, "_write", interrupted)
    with pytest.raises(TimeoutError):
        (enter if block else use)(watch(plain, key="k"))
    inner = getattr(plain, "lock", plain)
    assert [inner.acquire(False), inner.acquire(False)] == [True, False]


class Lazy:
    """`acquire` returns at once, and entering its result waits for the lock."""

    def __init__(self):
        self.lock = threading.Lock()

    @contextlib.contextmanager
    def acquire(self):
        with self.lock:
            yield "token"


def test_a_lazy_acquire_holds_from_entry(folder):
    pending = watch(Lazy(), key="k").acquire()
    intrude()
    with pending as token:
        assert token == "token"
    assert results(folder).verdict == "valid"
    with watch(Lazy(), key="k").acquire():
        intrude()
    assert results(folder).verdict == "invalid"


@pytest.mark.parametrize(
    "make",
    [
        lambda: threading.Condition(watch(threading.RLock(), key="k")),
        lambda: threading.Condition(watch(threading.Lock(), key="k")),
        lambda: watch(threading.Condition(), key="k"),
    ],
)
@pytest.mark.parametrize("broken", [False, True])
def test_a_condition_is_free_during_wait_and_held_afterwards(folder, make, broken):
    condition = make()

    def wake():
        with condition:
            condition.notify()

    with condition:
        thread = threading.Thread(target=wake)
        thread.start()
        assert condition.wait(PATIENCE_S)
        if broken:
            intrude()
    thread.join()
    assert results(folder).verdict == ("invalid" if broken else "valid")


async def test_an_asynchronous_decorator_is_followed(folder):
    class Decorating(contextlib.AsyncContextDecorator, asyncio.Lock):
        pass

    @watch(Decorating(), key="k")
    async def work(action):
        await asyncio.sleep(0)
        return action()

    assert await asyncio.gather(work(int), work(str)) == [0, ""]
    assert results(folder).verdict == "valid"
    await work(intrude)
    assert results(folder).verdict == "invalid"


async def test_a_lock_used_through_a_thread_pool_is_valid(folder):
    lock = watch(threading.Lock(), key="k")

    async def work():
        for _ in range(30):
            await asyncio.to_thread(lock.acquire)
            await asyncio.to_thread(lock.release)

    await asyncio.gather(work(), work(), work())
    assert results(folder).verdict == "valid"


def test_a_future_is_returned_itself(folder):
    future = concurrent.futures.Future()
    lock = watch(type("Remote", (), {"acquire": lambda _: future, "release": lambda _: None})(), key="k")
    assert lock.acquire() is future
    intrude()
    future.set_result(True)
    lock.release()
    assert (results(folder).verdict, results(folder).claims["alone"].judged) == ("valid", 2)


def test_another_threads_release_does_not_end_a_with_block(folder):
    lock = watch(threading.Lock(), key="k")
    with contextlib.suppress(RuntimeError), lock:
        in_thread(lock.release)
        in_thread(lambda: use(lock))
    assert results(folder).verdict == "invalid"


def test_nested_acquires_through_separate_proxies_hold_until_the_last_release(folder):
    plain = threading.RLock()
    watch(plain, key="k").acquire()
    use(watch(plain, key="k"))
    intrude()
    watch(plain, key="k").release()
    assert results(folder).verdict == "invalid"


def test_a_method_that_cannot_be_followed_is_named(folder):
    class Custom(FileLike):
        def try_lock(self):
            return self.lock.acquire(False)

    assert watch(Custom(), key="k").try_lock()
    intrude()
    assert results(folder).verdict == "unknown"
    assert "try_lock()" in results(folder).claims["alone"].findings[0].message


def test_a_context_manager_with_the_name_of_a_query_is_not_followed(folder):
    class Custom(Lazy):
        locked = Lazy.acquire

    with watch(Custom(), key="k").locked():
        pass
    assert "locked()" in results(folder).claims["alone"].findings[0].message
    intrude()
    assert results(folder).verdict == "unknown"


def test_the_result_of_acquire_can_decorate_a_partial_function(folder):
    work = watch(Lazy(), key="k").acquire()(functools.partial(lambda action: action()))
    intrude()
    assert work(int) == 0
    assert results(folder).verdict == "valid"
    work(intrude)
    assert results(folder).verdict == "invalid"


@pytest.mark.parametrize(("options", "verdict"), [({}, "unknown"), ({"granted": lambda _: True}, "invalid")])
def test_an_acquire_that_returns_none_is_not_a_pass(folder, options, verdict):
    lock = watch(type("Silent", (), {"acquire": lambda _: None, "release": lambda _: None})(), key="k", **options)
    lock.acquire()
    in_thread(lambda: watch(threading.Lock(), key="k").__enter__())
    lock.release()
    assert results(folder).verdict == verdict


@pytest.mark.parametrize(("args", "named"), [((True,), {}), ((), {"force": True})])
def test_a_forced_release_ends_every_level(folder, args, named):
    lock = watch(type("Counting", (), {"acquire": lambda _: True, "release": lambda *_, **__: None})(), key="k")
    lock.acquire()
    lock.acquire()
    lock.release(*args, **named)
    intrude()
    lock.release()
    assert results(folder).verdict == "valid"


def test_two_jobs_of_one_thread_that_hold_the_lock_at_once_are_not_a_pass(folder):
    lock = watch(threading.Semaphore(2), key="k")
    lock.acquire()
    lock.acquire()
    in_thread(lock.release)
    in_thread(lock.release)
    assert results(folder).verdict == "unknown"


def test_two_objects_that_one_thread_holds_at_once_are_not_a_pass(folder):
    with watch(threading.Lock(), key="k"), watch(threading.Lock(), key="k"):
        pass
    assert results(folder).verdict == "unknown"


def test_the_suggested_option_lets_availability_be_judged(folder):
    with (lock := watch(threading.Lock(), key="k")):
        in_thread(lambda: lock.acquire(blocking=False))
    assert "--all-recorded" in fencepost("check", folder, "--claims", "available").stdout
    assert fencepost("check", folder, "--claims", "available", "--all-recorded").returncode == 0


def test_a_process_that_exits_with_the_lock_has_stopped_working(folder):
    program = "import fencepost, threading; fencepost.watch(threading.Lock(), key='k').acquire()"
    for ending, verdict in [("", "valid"), ("; import os; os._exit(0)", "unknown")]:
        subprocess.run([sys.executable, "-c", program + ending], check=True)
        intrude()
        assert results(folder).verdict == verdict


def test_the_proxy_compares_prints_and_dies_like_the_lock(folder):
    plain = FileLike()
    lock = watch(plain, key=os.fsdecode(b"\xff"))
    assert (lock, hash(lock), repr(lock), vars(lock)) == (plain, hash(plain), repr(plain), vars(plain))
    assert not hasattr(lock, "__aenter__")
    use(copy.copy(lock))
    with lock.acquire():
        pass
    assert results(folder).claims["alone"].judged == 2
    alive = weakref.ref(plain)
    del plain, lock
    assert alive() is None
