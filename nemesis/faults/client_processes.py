"""Faults that only clients with processes of their own can have, as those of a library under test do."""

from __future__ import annotations

import asyncio

from cluster.concurrency import all_of
from cluster.libraries.process import ClientProcess
from cluster.places.base import ClockSetting, ProcessState
from nemesis.faults.clients import ClientFaults, client_number
from nemesis.injector import Fault, Skipped
from nemesis.kinds import CLIENT_CLOCK, CLIENT_KILL

#: How long a client may be in a call before it tells its time, and how often that is looked at.
ANSWER_BUDGET_S = 5.0
ANSWER_POLL_S = 0.01
#: What an answer may be late on a busy machine, for jumps that are larger.
CLOCK_SLACK_NS = 400_000_000


class ClientKills(ClientFaults):
    """SIGKILL. The client begins again with a new process that knows nothing."""

    kind = CLIENT_KILL

    async def apply(self, fault: Fault) -> str:
        assert self._library is not None
        told = self._take(fault)
        self._clients.bury(self._frozen[fault.id])
        await self._library.kill(fault.targets)
        alive = [one.name for one in self._processes(fault.targets) if one.state() is not ProcessState.DEAD]
        if alive:
            raise Skipped(f"{', '.join(alive)} did not end on SIGKILL")
        return f"the processes of {', '.join(fault.targets)} are gone; {told}"

    async def undo(self, fault: Fault) -> None:
        assert self._library is not None
        try:
            if fault.id in self._frozen:
                await self._library.restart(fault.targets)
        finally:
            await super().undo(fault)

    async def confirm(self, fault: Fault) -> str:
        """A start that failed, or took too long, is tried again by the client's next call."""
        if missing := [one.name for one in self._processes(fault.targets) if not one.opened]:
            return f"undone, but no new process of {', '.join(missing)} is at work yet"
        return await super().confirm(fault)


class ClientClocks(ClientFaults):
    """The wall clock of a client's process jumps, while it works on."""

    kind = CLIENT_CLOCK

    async def apply(self, fault: Fault) -> str:
        step_ns = int(fault.explicit.number("jump"))
        processes = self._processes(fault.targets)
        before = {one.name: one.ahead_ns for one in processes}
        await all_of(one.turn_clock(ClockSetting(step_ns)) for one in processes)
        # A holder was frozen when it was chosen. With another clock it goes on.
        self._clients.thaw([client_number(name) for name in fault.targets])
        told = await all_of(self._shown(one, before[one.name], step_ns) for one in processes)
        return f"as their own clocks tell: {', '.join(told)}"

    async def _shown(self, process: ClientProcess, before_ns: int, step_ns: int) -> str:
        """Each answer of a client has its time. Raises Skipped when none comes that shows the fault."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + ANSWER_BUDGET_S
        slack_ns = min(CLOCK_SLACK_NS, abs(step_ns) // 2)
        while abs(process.ahead_ns - before_ns - step_ns) > slack_ns:
            if clock() > deadline:
                raise Skipped(f"{process.name} gave no answer in {ANSWER_BUDGET_S:g} s that shows another clock")
            await asyncio.sleep(ANSWER_POLL_S)
        return f"{process.name} is {process.ahead_ns / 1e9:+.3f} s off"

    async def undo(self, fault: Fault) -> None:
        await all_of(one.reset_clock() for one in self._processes(fault.targets))

    async def confirm(self, fault: Fault) -> str:
        return f"the clocks of {', '.join(fault.targets)} tell the true time"
