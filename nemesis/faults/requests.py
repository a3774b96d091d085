"""Faults that act on one client's proxy: on a single request or reply, or on all its connections."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from checker.faults.fault_scope import PEERS
from cluster.libraries.clients import LibraryClients
from cluster.wire.proxy import HeldMessage, WireProxy
from cluster.wire.trap import Held, Trap
from nemesis.faults.clients import ClientControl, ClientFaults, client_number
from nemesis.injector import Fault, Inapplicable, Skipped
from nemesis.kinds import (
    ACCEPTED,
    CLIENT_DISCONNECT,
    CLIENT_PAUSE,
    CONNECT,
    DROP_REPLY,
    DROPS,
    ERROR_REPLY,
    GATEWAY,
    HOLD_REPLY,
)
from nemesis.schedule import PlannedFault
from nemesis.step_signals import Signals

#: A fault without a `step` waits this long for its message, or for its own duration if that is longer.
MESSAGE_BUDGET_S = 5.0
#: A closed socket with unread data raises no event, so it has to be polled.
POLL_S = 0.05


class _ProxyFaults(ClientFaults):
    patient = True

    def __init__(self, clients: ClientControl, proxies: Mapping[str, WireProxy]) -> None:
        super().__init__(clients)
        self._proxies = proxies

    async def prepare(self, planned: PlannedFault) -> Fault:
        fault = await super().prepare(planned)
        if planned.spec.target == "holder":  # choosing a holder freezes it
            self._clients.thaw([client_number(name) for name in fault.targets])
        return fault


class MessageFaults(_ProxyFaults):
    """Drops, delays or rejects one request or reply.

    The fault starts when a client's proxy intercepts that message. `prepare` blocks until then.
    """

    def __init__(self, kind: str, clients: ClientControl, proxies: Mapping[str, WireProxy], signals: Signals) -> None:
        super().__init__(clients, proxies)
        self.kind = kind
        self._reply = kind in (DROP_REPLY, HOLD_REPLY)
        self._signals = signals
        self._held: dict[str, Held] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        fault = await super().prepare(planned)
        held = self._held[fault.id] = await self._catch(planned, fault.targets)
        targets = (held.request.client,)
        detail = {"request": held.request.label, "node": held.request.node}
        if held.request.file:
            detail["lock_file"] = held.request.label.partition(" ")[2]
        return replace(fault, targets=targets, detail=detail, explicit=replace(fault.explicit, target=targets))

    async def _catch(self, planned: PlannedFault, clients: tuple[str, ...]) -> Held:
        spec = planned.spec
        label, nth = str(spec.given().get("request", "")), int(spec.number("nth"))
        trap = Trap(label, nth, reply=self._reply)
        for client in clients:
            self._proxies[client].traps.append(trap)
        budget_s = max(MESSAGE_BUDGET_S, spec.for_ns / 1e9)
        over = asyncio.create_task(asyncio.sleep(budget_s) if spec.step is None else self._signals.wait([spec.step]))
        try:
            await asyncio.wait((trap.caught, over), return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            if trap.caught.done():
                trap.caught.result().deliver()
            raise
        finally:
            over.cancel()
            for client in clients:
                self._proxies[client].traps.remove(trap)
        if trap.caught.done():
            return trap.caught.result()
        request = f"{label} request number {nth}".strip()
        missing = f"sent no {request}" if trap.request is None else f"got no reply to {request}"
        when = f"within {budget_s:g} s" if spec.step is None else f"during step {spec.step}"
        raise Inapplicable(f"{', '.join(clients)} {missing} {when}")

    async def apply(self, fault: Fault) -> str:
        held = self._held[fault.id]
        message = f"{'the reply to ' * self._reply}{held.request.label} from {held.request.client}"
        if self.kind in DROPS:
            if not isinstance(held, HeldMessage):
                raise Inapplicable(f"{message} cannot be lost, since it is a file operation; use {ERROR_REPLY}")
            held.drop()
            return f"{message} was dropped and the connection reset"
        if self.kind == ERROR_REPLY:
            if fault.explicit.given().get("sender") == GATEWAY:
                if not isinstance(held, HeldMessage):
                    raise Inapplicable(f"{message} passes no gateway, since it is a file operation")
                held.fail_at_gateway()
            if held.error is None:
                raise Inapplicable(f"the proxy knows no error reply to {message}")
            held.reject()
            return f"{message} was not executed, and was answered with an error"
        return f"{message} is held in the {'client' if held.request.file else 'proxy'}"

    async def client_timeout(self, fault: Fault) -> None:
        step = fault.explicit.step
        while not (self._held[fault.id].abandoned or (step is not None and self._signals.given(step))):
            await asyncio.sleep(POLL_S)

    async def undo(self, fault: Fault) -> None:
        if (held := self._held.pop(fault.id, None)) is not None:
            held.deliver()

    async def confirm(self, fault: Fault) -> str:
        return f"the proxy forwards the messages of {fault.targets[0]} again"


class ClientDisconnects(_ProxyFaults):
    """Cuts individual clients off from every node."""

    kind = CLIENT_DISCONNECT

    def __init__(
        self, clients: ClientControl, proxies: Mapping[str, WireProxy], library: LibraryClients | None = None
    ) -> None:
        super().__init__(clients, proxies)
        self._library = library
        self._active: dict[str, Fault] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        fault = await super().prepare(planned)
        if not any(self._proxies[client].used for client in fault.targets):
            raise Skipped(f"{', '.join(fault.targets)} never connected to the server address that Fencepost provided")
        if PEERS in self._noting_peers(fault).detail:
            raise Skipped(f"the clients connect to one another, and no proxy can cut that; use {CLIENT_PAUSE}")
        return replace(fault, detail=dict(planned.spec.given()))

    async def apply(self, fault: Fault) -> str:
        self._active[fault.id] = fault
        self._update(fault.targets)
        action = "resets" if fault.detail["mode"] == "reset" else "black-holes"
        new = "but still accepts new ones" if fault.detail[CONNECT] == ACCEPTED else "and accepts no new ones"
        return f"the proxy {action} the connections of {', '.join(fault.targets)}, {new}"

    async def undo(self, fault: Fault) -> None:
        self._active.pop(fault.id, None)
        self._update(fault.targets)

    def _update(self, clients: tuple[str, ...]) -> None:
        for client in clients:
            details = [fault.detail for fault in self._active.values() if client in fault.targets]
            modes = {detail["mode"] for detail in details}
            accepts = all(detail[CONNECT] == ACCEPTED for detail in details)
            self._proxies[client].disconnect(silent="silent" in modes, reset="reset" in modes, accepts=accepts)

    async def confirm(self, fault: Fault) -> str:
        return f"the proxy forwards the connections of {', '.join(fault.targets)} again"
