"""Forks a run into a user namespace, so that users other than root can create network namespaces for nodes.

Only a single-threaded process can enter a user namespace, and it cannot return to the machine's network afterwards. So
the run gets its own fork, while the caller waits and forwards signals.
"""

from __future__ import annotations

import logging
import multiprocessing
import os
import signal
import sys
import traceback
from collections.abc import Callable
from multiprocessing.connection import Connection
from typing import Any, NoReturn, TypeVar

from cluster.errors import PlaceError
from cluster.places.networks import namespace_syscalls, privileges
from cluster.places.networks.selection import PROXIES
from fencepost.runs.interrupts import SIGNALS
from fencepost.scenario import Scenario

#: The polling interval. A signal delivered to another thread does not wake this one, which must forward it.
POLL_S = 0.2

T = TypeVar("T")

logger = logging.getLogger(__name__)


def is_needed(scenario: Scenario) -> bool:
    """Return whether the run needs network namespaces and can create them only by forking into a user namespace."""
    wanted = scenario.place == "local" and scenario.network != PROXIES
    return wanted and not privileges.held() and privileges.unsupported() is None


def run(work: Callable[[], T]) -> T:
    """Call `work` in a forked process, and return its result or raise its exception.

    This function must run on the main thread. Raises PlaceError if the forked process dies without a result.
    """
    ours, theirs = multiprocessing.Pipe(duplex=False)
    for stream in (sys.stdout, sys.stderr):
        stream.flush()  # otherwise both processes would print the buffered output
    # Defer signals until both processes have their handlers: block them, and queue those that other threads receive.
    early: list[int] = []
    before = {number: signal.signal(number, lambda number, _: early.append(number)) for number in SIGNALS}
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    caller = os.getpid()
    child = os.fork()
    if child == 0:
        for number, handler in before.items():
            signal.signal(number, handler)
        _work(theirs, work, caller)
    theirs.close()
    for number in SIGNALS:
        signal.signal(number, lambda number, _: os.kill(child, number))
    for waiting in early:
        os.kill(child, waiting)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
    try:
        while not ours.poll(POLL_S):
            pass
        result, problem = ours.recv()
    except EOFError:
        result, problem = None, PlaceError("the run's process exited before the run finished")
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        os.waitpid(child, 0)
        ours.close()
    if problem is not None:
        raise problem
    return result  # type: ignore[no-any-return]


def _work(pipe: Connection, work: Callable[[], Any], caller: int) -> NoReturn:
    """Run in the fork, then exit without running the parent's clean-up handlers."""
    try:
        os.setpgid(0, 0)  # terminal signals then arrive only once, through the parent
        try:
            privileges.take()
        except OSError as problem:
            logger.warning(
                "no privileges to create network namespaces: %s", problem
            )  # the run reports its fallback network
        namespace_syscalls.die_with_parent(caller)
        result: tuple[Any, BaseException | None]
        try:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
            result = work(), None
        except BaseException as problem:
            problem.add_note(traceback.format_exc())
            result = None, problem
        pipe.send(result)
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
    finally:
        os._exit(0)
