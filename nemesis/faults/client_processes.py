"""Faults that require each client to have its own process, as library clients do."""

from __future__ import annotations

import asyncio

from cluster.concurrency import all_of
from cluster.libraries.process import ClientProcess
from cluster.places.base import ClockSetting, ProcessState
from nemesis.faults.clients import ClientFaults, client_number
from nemesis.injector import Fault, Skipped
from nemesis.kinds import CLIENT_CLOCK, CLIENT_KILL

#: How long to wait for a client's next reply, which carries its clock reading.
ANSWER_BUDGET_S = 5.0
ANSWER_POLL_S = 0.01
#: The tolerance for reply latency on a busy machine. For small jumps it is capped at half the jump.
CLOCK_SLACK_NS = 400_000_000


class ClientKills(ClientFaults):
    """Kills clients with SIGKILL. Each restarts as a new process without state."""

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
        """Report whether the clients have restarted. A failed or slow start is retried on the client's next call."""
        if missing := [one.name for one in self._processes(fault.targets) if not one.opened]:
            return f"undone, but {', '.join(missing)} has not restarted yet"
        return await super().confirm(fault)


class ClientClocks(ClientFaults):
    """Steps the wall clock of a running client process."""

    kind = CLIENT_CLOCK

    async def apply(self, fault: Fault) -> str:
        step_ns = int(fault.explicit.number("jump"))
        processes = self._processes(fault.targets)
        before = {one.name: one.ahead_ns for one in processes}
        await all_of(one.turn_clock(ClockSetting(step_ns)) for one in processes)
        # Choosing a holder freezes it. Let it continue with the shifted clock.
        self._clients.thaw([client_number(name) for name in fault.targets])
        told = await all_of(self._verify_jump(one, before[one.name], step_ns) for one in processes)
        return f"as the clients report: {', '.join(told)}"

    async def _verify_jump(self, process: ClientProcess, before_ns: int, step_ns: int) -> str:
        """Wait for a reply whose timestamp shows the jump, and return the evidence. Raises Skipped on timeout."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + ANSWER_BUDGET_S
        slack_ns = min(CLOCK_SLACK_NS, abs(step_ns) // 2)
        while abs(process.ahead_ns - before_ns - step_ns) > slack_ns:
            if clock() > deadline:
                raise Skipped(f"no reply from {process.name} within {ANSWER_BUDGET_S:g} s showed the clock jump")
            await asyncio.sleep(ANSWER_POLL_S)
        return f"{process.name} is {process.ahead_ns / 1e9:+.3f} s off"

    async def undo(self, fault: Fault) -> None:
        await all_of(one.reset_clock() for one in self._processes(fault.targets))

    async def confirm(self, fault: Fault) -> str:
        return f"the clocks of {', '.join(fault.targets)} are reset"
