"""Faults in stored data: bit flips, truncation, rollback to an old copy, and total loss.

The node is killed, its data is modified, and it is restarted. The evidence is the data's size and digest before and
after and, for corruption, the node's reaction. Refusing to start with corrupt data is correct; healing then restores
the original bytes, so its peers see only downtime. A node that starts anyway keeps its data, since it may already have
sent messages that depend on it.

A rollback uses a copy taken earlier while the node was briefly paused, like a volume snapshot. If another fault has
corrupted the data at that time, the intact original is copied, so that healed corruption does not return. Rollbacks and
wipes are not undone: healing restarts the nodes with the old data, or with none.
"""

from __future__ import annotations

import asyncio
import hashlib
import random
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.places.base import Place, ProcessState, SupportsDataAccess
from cluster.plurals import counted
from cluster.systems.base import NodeUnreachable
from nemesis.faults.processes import ProcessFaults, ProcessOwners
from nemesis.injector import Fault, Skipped
from nemesis.kinds import DISK_FLIP, DISK_RESTORE, DISK_TRUNCATE, DISK_WIPE
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec

#: How long a restarted node has to respond or exit. A slower reaction is recorded at healing time.
TAKE_BUDGET_S = 6.0
TAKE_POLL_S = 0.05
STATUS_TIMEOUT_S = 0.3
DIGEST_DIGITS = 8

Files = Mapping[str, bytes]


class FileCorruptions(ProcessFaults):
    """The base class of bit flips and truncations."""

    _changes = frozenset({ProcessState.RUNNING})

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners, kept: dict[str, Files]) -> None:
        super().__init__(place, nodes, holds)
        #: The original files of corrupted nodes that have not started since, shared by this module's injectors.
        self._kept = kept
        #: The eventual reactions of nodes that neither exited nor responded in time.
        self._later: dict[str, str] = {}

    @abstractmethod
    def _damage(self, data: bytes, spec: FaultSpec, draws: random.Random) -> tuple[bytes, str]:
        """Return the corrupted contents and a description of the change."""

    async def apply(self, fault: Fault) -> str:
        await self._drive_to_state(fault, self._place.kill_node, ProcessState.DEAD)
        done = await all_of(self._change(fault, node) for node in fault.targets)
        await all_of(map(self._place.start_node, fault.targets))
        taken = await all_of(map(self._await_reaction, fault.targets))
        return "; ".join(f"{what}; {how}" for what, how in zip(done, taken, strict=True))

    async def _change(self, fault: Fault, node: str) -> str:
        place, spec = data_access(self._place), fault.explicit
        files = await place.read_data(node)
        pattern = str(spec.given()["file"])
        used = {name: len(data.rstrip(b"\0")) for name, data in sorted(files.items()) if fnmatchcase(name, pattern)}
        if not any(used.values()):
            raise Skipped(f"{node} has no non-empty file that matches {pattern}")
        draws = random.Random(f"{fault.id}/{node}/{spec}")
        (name,) = draws.choices(list(used), weights=list(used.values()))
        damaged, summary = self._damage(files[name], spec, draws)
        self._kept[node] = files
        await place.replace_data(node, {**files, name: damaged})
        return f"{node}: {summary} of {name} (sha256 {_digest(files[name])} became {_digest(damaged)})"

    async def _await_reaction(self, node: str) -> str:
        """Wait for the node to start or exit, and describe its reaction."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + TAKE_BUDGET_S
        while clock() < deadline:
            if (how := await self._reaction(node)) is not None:
                return how
            await asyncio.sleep(TAKE_POLL_S)
        self._later[node] = f"{node} neither exited nor responded"
        return f"{node} neither exited nor responded within {TAKE_BUDGET_S:g} s"

    async def _reaction(self, node: str) -> str | None:
        """Describe whether the node exited or started with its corrupt data; return None if it has done neither yet.

        A node that starts keeps the corrupt data.
        """
        if await self._place.state(node) is ProcessState.DEAD:
            how, _, log = (await self._place.account(node)).partition(";")
            return f"{how}: {log.strip().splitlines()[-1].strip()}"
        try:
            await self._place.system.status(self._place.address(node), STATUS_TIMEOUT_S)
        except NodeUnreachable:
            return None
        self._kept.pop(node, None)
        return f"{node} started despite the corrupt data"

    async def _heal_node(self, node: str) -> None:
        how = await self._reaction(node)
        if node in self._later and how is not None:
            self._later[node] = how
        kept = self._kept.get(node)
        if kept is not None:
            await self._place.kill_node(node)
            await data_access(self._place).replace_data(node, kept)
            del self._kept[node]
        await self._place.start_node(node)

    async def confirm(self, fault: Fault) -> str:
        later = [self._later.pop(node) for node in fault.targets if node in self._later]
        return "; ".join([*later, await super().confirm(fault)])


class BitFlips(FileCorruptions):
    kind = DISK_FLIP

    def _damage(self, data: bytes, spec: FaultSpec, draws: random.Random) -> tuple[bytes, str]:
        damaged = bytearray(data)
        reach = max(1, int(len(data.rstrip(b"\0")) * spec.number("share")))
        places = sorted(draws.sample(range(8 * reach), min(int(spec.number("bits")), 8 * reach)))
        for place in places:
            damaged[place // 8] ^= 1 << place % 8
        where = f"in byte {places[0] // 8}" + (f" and {len(places) - 1} more" if len(places) > 1 else "")
        return bytes(damaged), f"{counted(len(places), 'bit')} flipped, {where}"


class Truncations(FileCorruptions):
    kind = DISK_TRUNCATE

    def _damage(self, data: bytes, spec: FaultSpec, draws: random.Random) -> tuple[bytes, str]:
        used = len(data.rstrip(b"\0"))
        left = used - max(1, int(used * spec.number("share")))
        return data[:left], f"the last {used - left} of {used} bytes cut off"


class Rollbacks(ProcessFaults):
    kind = DISK_RESTORE
    _changes = frozenset({ProcessState.RUNNING, ProcessState.PAUSED})

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners, kept: Mapping[str, Files]) -> None:
        super().__init__(place, nodes, holds)
        self._kept = kept
        self._copies: dict[str, dict[str, Files]] = {}
        self._errors: dict[str, str] = {}

    def lookahead_ns(self, planned: PlannedFault) -> int:
        return _age_ms(planned) * 1_000_000

    async def look_ahead(self, planned: PlannedFault) -> None:
        """Copy every node's data for a later rollback, because the targets are not chosen yet."""
        try:
            self._copies[planned.id] = {node: await self._copy(node) for node in self._nodes}
        except PlaceError as problem:
            self._errors[planned.id] = str(problem)

    async def _copy(self, node: str) -> Files:
        place = data_access(self._place)
        if node in self._kept:
            return self._kept[node]
        if await self._place.state(node) is not ProcessState.RUNNING:
            return await place.read_data(node)
        await self._place.pause_node(node)
        try:
            return await place.read_data(node)
        finally:
            await self._place.resume_node(node)

    async def prepare(self, planned: PlannedFault) -> Fault:
        if planned.id not in self._copies:
            raise Skipped(f"there is no copy of the nodes' data: {self._errors.get(planned.id, 'none was made')}")
        fault = await super().prepare(planned)
        age_ms = _age_ms(planned)
        explicit = replace(fault.explicit, options=(("age", (age_ms, age_ms)),))
        return replace(fault, detail={**fault.detail, "age_ms": age_ms}, explicit=explicit)

    async def apply(self, fault: Fault) -> str:
        await self._drive_to_state(fault, self._place.kill_node, ProcessState.DEAD)
        copies = self._copies.pop(fault.id)
        summaries = await all_of(replace_data(self._place, node, copies[node]) for node in fault.targets)
        if not any(summaries):
            raise Skipped(f"the data of {', '.join(fault.targets)} has not changed since the copy was taken")
        return f"{'; '.join(filter(None, summaries))}; the copy is {fault.detail['age_ms']} ms old"

    async def _heal_node(self, node: str) -> None:
        await self._place.start_node(node)


class Wipes(ProcessFaults):
    """Restarts a node without its data, like a server without persistence or with a new disk."""

    kind = DISK_WIPE
    _changes = frozenset({ProcessState.RUNNING, ProcessState.PAUSED})

    async def apply(self, fault: Fault) -> str:
        await self._drive_to_state(fault, self._place.kill_node, ProcessState.DEAD)
        summaries = await all_of(replace_data(self._place, node, {}) for node in fault.targets)
        if not any(summaries):
            raise Skipped(f"{', '.join(fault.targets)} had no data to wipe")
        return "; ".join(filter(None, summaries))

    async def _heal_node(self, node: str) -> None:
        await self._place.start_node(node)


async def replace_data(place: Place, node: str, files: Files) -> str:
    """Replace a dead node's data with `files`. Describe the change, or return "" if there is none."""
    now = await data_access(place).read_data(node)
    if now == files:
        return ""
    await data_access(place).replace_data(node, files)
    return f"the data of {node}, {_size_and_digest(now)}, was replaced by {_size_and_digest(files)}"


def _age_ms(planned: PlannedFault) -> int:
    return random.Random(f"{planned.stream}/age").randint(*planned.spec.span_ms("age"))


def _size_and_digest(files: Files) -> str:
    used = sum(len(data.rstrip(b"\0")) for data in files.values())
    whole = hashlib.sha256(b"".join(name.encode() + b"\0" + data for name, data in sorted(files.items())))
    return f"{used} bytes (sha256 {whole.hexdigest()[:DIGEST_DIGITS]})"


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:DIGEST_DIGITS]


def data_access(place: Place) -> SupportsDataAccess:
    assert isinstance(place, SupportsDataAccess), "this place does not support the fault"
    return place
