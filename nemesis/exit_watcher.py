"""Records nodes that are dead although no fault holds them down, and applies their restart policies.

A process may give up on a failing disk. Like an operator, the watcher then starts it once the disk works again.
`checker.claims.node_exits` judges these events.

A backend is watched too, once a fault has hit its process or its disk. Until then, it may be a job that ends by itself.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from checker.claims.node_exits import EXIT, FAILING_DISKS
from checker.faults.known_limits import GIVING_UP_S
from checker.faults.traits import traits
from checker.history import NEMESIS
from cluster.errors import PlaceError
from cluster.places.base import Place, ProcessState, SupportsHealthCheck, SupportsProcessIds, SupportsRestartPolicies
from nemesis import other_services
from nemesis.injector import Fault
from nemesis.nemesis import ActiveFault, Recorder

#: A poll of a container may be a request to its engine.
POLL_S = 1.0
#: A node that keeps exiting is left dead.
RESTARTS_MAX = 3


class ExitWatcher:
    """Watches some `nodes`. `active` returns the faults in effect. A `shared` cluster had earlier faults.

    `healed` returns the faults that have ended within so many seconds.
    """

    def __init__(
        self,
        place: Place,
        nodes: Sequence[str],
        record: Recorder,
        active: Callable[[], Collection[ActiveFault]],
        *,
        shared: bool = False,
        healed: Callable[[float], Collection[Fault]] = lambda _: (),
    ) -> None:
        self._place, self._record, self._active, self._shared = place, record, active, shared
        self._processes = place if isinstance(place, SupportsProcessIds) else None
        self.nodes = nodes
        self._reported: set[str] = set()
        self._restarts: Counter[str] = Counter()
        self._healed = healed
        #: The nodes that have given up on their disks and are yet to start again, and the faults that this has used up.
        self._waiting: set[str] = set()
        self._given_up: set[tuple[str, str]] = set()
        self._suspended = False
        self._lock = asyncio.Lock()

    async def run(self) -> None:
        while True:
            await asyncio.sleep(POLL_S)
            await self.look()

    @contextlib.contextmanager
    def suspended(self) -> Iterator[None]:
        """Ignore dead nodes while the runner itself kills some."""
        self._suspended = True
        try:
            yield
        finally:
            self._suspended = False

    async def look(self) -> None:
        """Check every node now. A place that does not answer is left to its health check."""
        async with self._lock:
            for node in (*self.nodes, *self._hit_backends()):
                with contextlib.suppress(PlaceError):
                    # Twice, because a fault may have ended, and restarted the node, during the first request.
                    if not (await self._exited(node) and await self._exited(node)):
                        self._reported.discard(node)
                        self._waiting.discard(node)
                    elif node not in self._reported:
                        await self._report(node)
                    if node in self._waiting and not _disk_faults(node, (one.fault for one in self._active())):
                        self._waiting.discard(node)
                        await self._start(node)

    def _hit_backends(self) -> list[str]:
        if not (backends := other_services.backends(self._place)):
            return []
        faults = (*(one.fault for one in self._active()), *self._healed(math.inf))
        harmful = [fault for fault in faults if traits(fault.kind).may_end_process or fault.kind in FAILING_DISKS]
        return [name for name in backends if any(name in fault.targets for fault in harmful)]

    async def _exited(self, node: str) -> bool:
        # Many runs may share the nodes, and a process that is visible here needs no request to a container engine.
        if self._held(node) or (self._processes and await self._processes.process_id(node) is not None):
            return False
        return await self._place.state(node) is ProcessState.DEAD and not self._held(node)

    def _held(self, node: str) -> bool:
        faults = (one.fault for one in self._active())
        return self._suspended or any(node in one.targets and traits(one.kind).may_end_process for one in faults)

    async def _place_failed(self) -> bool:
        """Return whether the place took the node with it. An engine that stops may end the node before its agent."""
        if not isinstance(self._place, SupportsHealthCheck):
            return False
        await asyncio.sleep(POLL_S)
        return await self._place.lost() is not None

    async def _report(self, node: str) -> None:
        value: dict[str, object] = {"node": node, "says": await self._place.account(node)}
        restarts = False
        if isinstance(self._place, SupportsRestartPolicies):
            ended = await self._place.exit_of(node)
            restarts = ended.restarts and self._restarts[node] < RESTARTS_MAX
            value |= {"clean": ended.clean, "restarted": restarts, "earlier_faults": self._shared}
        if await self._place_failed():
            return
        if self._gives_up(node):
            value["restarted"], restarts = True, False
            self._waiting.add(node)
        self._record(NEMESIS, "info", EXIT, value=value)
        self._reported.add(node)
        if restarts:
            await self._start(node)

    def _gives_up(self, node: str) -> bool:
        """Return whether this is the node's first exit since a recent fault of its disk."""
        faults = (*(one.fault for one in self._active()), *self._healed(GIVING_UP_S))
        met = {(node, fault.id) for fault in _disk_faults(node, faults)} - self._given_up
        self._given_up |= met
        return bool(met)

    async def _start(self, node: str) -> None:
        if not self._held(node):
            self._restarts[node] += 1
            await self._place.start_node(node)
            self._reported.discard(node)


def _disk_faults(node: str, faults: Iterable[Fault]) -> list[Fault]:
    return [fault for fault in faults if fault.kind in FAILING_DISKS and node in fault.targets]
