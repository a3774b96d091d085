"""A run in a process of its own, for users who aren't root: it may make hosts there (`cluster.places.networks`).

A process can take the rights for that only while it has a single thread, and its way back from the hosts' network to
the machine's is barred. So the run has a fork to itself, which ends with it. Whoever asked for the run stays where he
was, waits, and passes signals on.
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
from cluster.places.networks import namespaces, privileges
from cluster.places.networks.choice import PROXIES
from fencepost.runs.interrupts import SIGNALS
from fencepost.scenario import Scenario

#: A signal that another thread takes does not wake this one, which has to pass it on.
LOOK_S = 0.2

T = TypeVar("T")

logger = logging.getLogger(__name__)


def helps(scenario: Scenario) -> bool:
    """Whether a process of its own gives the run a better network."""
    wanted = scenario.place == "local" and scenario.network != PROXIES
    return wanted and not privileges.held() and privileges.unsupported() is None


def run(work: Callable[[], T]) -> T:
    """What `work` returns or raises; on the main thread. Raises PlaceError when its process ended before."""
    ours, theirs = multiprocessing.Pipe(duplex=False)
    for stream in (sys.stdout, sys.stderr):
        stream.flush()  # else both would print what waits there
    # Until it is clear whose they are, signals wait: in the kernel, or here where another thread has taken them.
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
        while not ours.poll(LOOK_S):
            pass
        result, problem = ours.recv()
    except EOFError:
        result, problem = None, PlaceError("the run's process ended before the run did")
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        os.waitpid(child, 0)
        ours.close()
    if problem is not None:
        raise problem
    return result  # type: ignore[no-any-return]


def _work(pipe: Connection, work: Callable[[], Any], caller: int) -> NoReturn:
    """In the fork, which ends here: what belongs to the caller is not its to clean up."""
    try:
        os.setpgid(0, 0)  # a terminal's signals come by the caller, once
        try:
            privileges.take()
        except OSError as problem:
            logger.warning("no rights to make hosts: %s", problem)  # the run says which network it has, and why
        namespaces.end_with(caller)
        said: tuple[Any, BaseException | None]
        try:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
            said = work(), None
        except BaseException as problem:
            problem.add_note(traceback.format_exc())
            said = None, problem
        pipe.send(said)
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
    finally:
        os._exit(0)
