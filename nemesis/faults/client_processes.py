"""Faults that require each client to have its own process, as library clients do."""

from __future__ import annotations

from dataclasses import replace

from cluster.concurrency import all_of
from cluster.places.base import ClockSetting, ProcessState
from nemesis.faults.clients import ClientFaults, client_number
from nemesis.injector import Fault, Inapplicable, Skipped
from nemesis.kinds import CLIENT_CLOCK, CLIENT_KILL
from nemesis.schedule import PlannedFault


class ClientKills(ClientFaults):
    """Ends clients, by default with SIGKILL. Each restarts as a new process without state."""

    kind = CLIENT_KILL

    async def prepare(self, planned: PlannedFault) -> Fault:
        fault = await super().prepare(planned)
        by = planned.spec.given()["by"]
        return self._noting_peers(fault if by == "sigkill" else replace(fault, detail={"shape": by}))

    async def apply(self, fault: Fault) -> str:
        assert self._library is not None
        summary = self._take(fault)
        by = fault.explicit.given()["by"]
        for process in self._processes(fault.targets):
            process.exiting = by != "sigkill"  # first, or the end of its open call would kill it
        self._clients.mark_killed(self._frozen[fault.id])
        ending = "were killed"
        if by != "sigkill":
            exited = await all_of(one.exit(sigterm=by == "sigterm") for one in self._processes(fault.targets))
            asked = "got SIGTERM" if by == "sigterm" else "were told to exit"
            ending = f"{asked}, and {'exited' if all(exited) else 'were killed when they did not end'}"
        await self._library.kill(fault.targets)
        alive = [one.name for one in self._processes(fault.targets) if one.state() is not ProcessState.DEAD]
        if alive:
            raise Skipped(f"{', '.join(alive)} did not exit on SIGKILL")
        return f"the processes of {', '.join(fault.targets)} {ending}; {summary}"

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
            return f"the fault was undone, but {', '.join(missing)} has not restarted yet"
        return await super().confirm(fault)


class ClientClocks(ClientFaults):
    """Steps the wall clock of a running client process."""

    kind = CLIENT_CLOCK

    async def apply(self, fault: Fault) -> str:
        step_ns = int(fault.explicit.number("jump"))
        processes = self._processes(fault.targets)
        try:
            if unreachable := [one.name for one in processes if one.starts_programs]:
                names = ", ".join(unreachable)
                raise Inapplicable(f"{names} starts a new program for each call, which a clock shift cannot reach")
            offsets_ns = await all_of(one.shift_clock(ClockSetting(step_ns)) for one in processes)
        finally:
            self._clients.thaw([client_number(name) for name in fault.targets])  # a holder is frozen when chosen
        return ", ".join(
            f"{one.name}'s clock is {ns / 1e9:+.3f} s off" for one, ns in zip(processes, offsets_ns, strict=True)
        )

    async def undo(self, fault: Fault) -> None:
        await all_of(one.reset_clock() for one in self._processes(fault.targets))

    async def confirm(self, fault: Fault) -> str:
        return f"the clocks of {', '.join(fault.targets)} are reset"
