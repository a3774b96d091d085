"""The faults of a mounted disk: those that the control file requests, and power cuts.

1. A stall blocks writes and syncs, but not changes of directories: the kernel holds the directory's lock meanwhile, so
   other processes would block on it and could not be killed. A blocked call returns if its process is killed, because
   the process could not exit otherwise.
2. After a power cut no sync returns, and every later change will be undone. So the disk stores nothing more, however
   late the node is killed. The node sees no error, to which it could react as it cannot in a real power failure.
3. Losing unsynced data is a separate command (`lose`), because the file system cannot distinguish a writer's death from
   a close. A kill alone loses nothing, and what was unsynced stays so.
"""

from __future__ import annotations

import errno
import os
import signal
import time
from collections import Counter
from collections.abc import Callable

from cluster.faulty.control import FORGETFUL, ControlFile, DiskMode, Order, Report
from cluster.faulty.power import WRITE, Activity, Keeps, Loss, Trap
from cluster.fuse_disk.journal import Journal
from cluster.fuse_disk.protocol import Session

#: How often a blocked call checks whether it may continue.
WAIT_POLL_S = 0.01
#: A sync without power fails after this long, in case the process that is killed first waits for its caller.
POWERLESS_S_MAX = 8.0
#: A report lists the first kinds of call only, so that it fits a line of the pipe.
LABELS_MAX = 200

_KILLED = 1 << (signal.SIGKILL - 1)


class DiskFaults:
    """Decides what happens to each call of one disk. Every method must be called under the session's lock."""

    def __init__(
        self, node: str, control: ControlFile, journal: Journal, session: Session, *, receives_syncfs: bool
    ) -> None:
        self._node = node
        self._control = control
        self._journal = journal
        self._session = session
        self._receives_syncfs = receives_syncfs
        self._report = Report()
        self._waiting = 0
        self._calls: Counter[str] = Counter()
        self._used = False
        self._trap: Trap | None = None
        self._trapped: str | None = None
        #: The journal's marks at the end of the set-up, and at the power cut if there is one.
        self._setup = 0
        self._cut: int | None = None
        self._keeps = Keeps.NOTHING
        self._losses = 0

    # ---- the testbed's requests

    def settle(self) -> None:
        """Make everything durable, as the files are with which a node is installed."""
        self._journal.sync_all()
        self._used = False

    def begin_run(self) -> None:
        """Restart the count of calls. The first run on a cluster also ends its set-up."""
        self._setup, self._calls = self._setup or self._journal.mark(), Counter()

    def watch(self, trap: Trap | None) -> None:
        """Replace the trap, and restore the power if the previous one has cut it."""
        self._trap, self._trapped, self._cut = trap, None, None

    def activity(self) -> Activity:
        return Activity(
            dict(list((+self._calls).items())[:LABELS_MAX]), self._trapped, self._used, self._receives_syncfs
        )

    def cut(self, keeps: Keeps) -> None:
        """Cut the power, unless the trap has done so."""
        self._cut, self._keeps, self._trap = self._cut or self._journal.mark(), keeps, None

    def lose(self) -> Loss:
        """Handle the node's death: discard what is unsynced if the power is cut or the disk is volatile."""
        order = self._control.order()
        self._calls = Counter()
        if self._cut is None and order.mode not in FORGETFUL:
            return Loss()
        if self._cut is not None and self._keeps is not Keeps.NOTHING:
            self._journal.keep(
                names_before=self._setup if self._keeps is Keeps.SETUP else self._cut,
                writes_before=self._cut if self._keeps is Keeps.WRITES else self._setup,
            )
        draws = order.draws(f"{self._node}/{self._losses}")
        self._cut, self._keeps, self._losses = None, Keeps.NOTHING, self._losses + 1
        lost = self._journal.lose(draws)
        self._report = self._report._replace(serial=order.serial, unsynced_bytes=sum(lost))
        self._control.tell(self._report)
        return lost

    # ---- the node's calls

    def before(self, label: str) -> None:
        """Count a call, and spring the trap."""
        if self._cut is not None:
            return
        self._calls[label] += 1
        self._used |= label.startswith(WRITE)
        if (trap := self._trap) is None or not trap.matches(label):
            return
        if trap.nth > 1:
            self._trap = trap._replace(nth=trap.nth - 1)
            return
        self._trap, self._trapped = None, label
        if trap.fails:
            raise error(errno.EIO)
        self._cut = self._journal.mark()

    def check_space(self) -> None:
        """Raise ENOSPC if the disk is full."""
        if (order := self._control.order()).mode is DiskMode.FULL:
            self._update_report(order, hits=1)
            raise error(errno.ENOSPC)

    def write(self, label: str, work: Callable[[], int]) -> int:
        """Return the result of `work`, which writes to a file, unless the disk is full or fails."""
        order = self.await_order()
        if order.mode in (DiskMode.FULL, DiskMode.ERROR):
            self._update_report(order, hits=1)
            raise error(errno.ENOSPC if order.mode is DiskMode.FULL else errno.EIO)
        self.before(label)
        if self._cut is None:
            self._journal.make_room()
        written = work()
        if order.mode in FORGETFUL:
            self._update_report(order, hits=1)
        return written

    def sync(self, label: str, work: Callable[[], None]) -> None:
        """Do `work`, which makes something durable, as late as the fault demands."""
        losses, order = self._losses, self.await_order()
        if order.mode is DiskMode.ERROR:
            self._update_report(order, hits=1)
            raise error(errno.EIO)
        if order.mode in FORGETFUL:
            self._update_report(order, hits=1)
            order = self._delay_sync(order)
        self.before(label)
        deadline = time.monotonic() + POWERLESS_S_MAX
        while True:
            if self._losses != losses or time.monotonic() > deadline:
                raise error(errno.EIO)
            if self._cut is None:
                work()
                break
            self._wait(WAIT_POLL_S)
        if order.mode in FORGETFUL:
            self._update_report(order, hits=1)

    def await_order(self) -> Order:
        """Block while the disk is stalled, then return the currently requested disk fault."""
        order = self._control.order()
        if order.mode is not DiskMode.STALL:
            return order
        self._update_report(order, hits=1, waits=1)
        try:
            while (now := self._control.order()).mode is DiskMode.STALL and self._cut is None:
                self._wait(WAIT_POLL_S)
        finally:
            self._update_report(self._control.order(), hits=0, waits=-1)
        return now

    def _delay_sync(self, order: Order) -> Order:
        """Delay a sync for as long as the requested disk fault demands. Return the request in effect afterwards."""
        began = time.monotonic()
        while (left_s := order.sync_left_s(began, self._unsynced())) > 0:
            self._wait(min(WAIT_POLL_S, left_s))
            now = self.await_order()
            if now != order and now.mode in FORGETFUL:
                self._update_report(now, hits=1)
            order = now
        return order

    def _wait(self, seconds: float) -> None:
        _raise_if_killed(self._session.caller.thread)
        self._session.wait(seconds)

    def _unsynced(self) -> int:
        """Return the unsynced bytes. A change of a directory counts as one."""
        return sum(self._journal.unsynced)

    def _update_report(self, order: Order, *, hits: int, waits: int = 0) -> None:
        self._waiting += waits
        before = self._report.hits if self._report.serial == order.serial else 0
        self._report = Report(order.serial, before + hits, self._unsynced(), self._waiting > 0)
        self._control.tell(self._report)


def _raise_if_killed(thread: int) -> None:
    """Raise EINTR if the thread has SIGKILL pending, since it cannot exit until its call returns."""
    try:
        with open(f"/proc/{thread}/status") as status:
            masks = [int(line.split()[1], 16) for line in status if line.startswith(("SigPnd:", "ShdPnd:"))]
    except OSError:
        return
    if any(mask & _KILLED for mask in masks):
        raise error(errno.EINTR)


def error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
