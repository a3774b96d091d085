"""A lockd state machine (`Core`) with a simulated disk, network and clock: the counterpart of `cluster.node.server`.

Each input goes to the core immediately, and its outputs are collected right after it. A paused node buffers its inputs
and processes them as one batch when it resumes, before its timer fires.

If the core raises an exception, the node dies as a real process would, and records the reason in `failures`.
"""

from __future__ import annotations

import functools
import traceback
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from cluster.faulty.control import FORGETFUL, DiskMode
from cluster.node.core import Core
from cluster.node.follower_progress import DEFAULT_SIZES, Sizes
from cluster.node.leader_requests import Proposed
from cluster.node.members import Members
from cluster.node.messages import Batch
from cluster.node.protocol import LockRequest, Ping, Pong, StatusReply, StatusRequest
from cluster.node.raft import Role, Timing
from cluster.node.storage import LOG_NAME, DamageError, Storage, StorageError
from cluster.places.base import Clock, ClockSetting, DiskReport, Limits, ProcessState, Usage
from cluster.places.sim.applied_entries import AppliedEntries
from cluster.places.sim.clocks import START_MAX_NS, SimClock
from cluster.places.sim.coverage import Coverage, idle, state
from cluster.places.sim.disk import SimDisk
from cluster.places.sim.election_quorum_check import Elections
from cluster.places.sim.loop import VirtualLoop
from cluster.places.sim.network import MS, Connection, Latency, SimLink
from cluster.places.sim.random_streams import stream
from cluster.places.simulation_options import DEFAULT_OPTIONS, SimulationOptions
from cluster.systems.base import Member, NodeStatus

#: A function and its extra arguments. It is called with the core and the clock reading first.
Input = tuple[Callable[..., object], tuple[Any, ...]]

#: A batch for the disk, and the messages that wait for it.
Write = tuple[Batch | None, list[tuple[str, Any]]]

#: The usual range of the time from process start until the node listens.
BOOT_NS = (20 * MS, 150 * MS)

#: The average CPU time per input.
INPUT_NS = 200_000

#: The initial wall-clock time, in 2026.
WALL_START_NS = 1_780_000_000_000_000_000


class SimNode:
    """One simulated node. `links` to its peers are added once all nodes exist. It reports its votes and election wins
    to `elections`."""

    def __init__(
        self,
        loop: VirtualLoop,
        seed: int,
        id: str,
        members: Members,
        core_type: type[Core],
        storage_type: type[Storage],
        fsync: Latency,
        snapshot_every: int,
        elections: Elections,
        odd: SimulationOptions = DEFAULT_OPTIONS,
    ) -> None:
        self.id, self.life = id, 0
        self.links: dict[str, SimLink] = {}
        self.core: Core | None = None
        self.applied = AppliedEntries()
        self.proposed: list[Proposed] = []
        self.failures: list[str] = []
        #: Coverage, collected only on request.
        self.reached: Coverage | None = None
        #: The number of times that the core has run.
        self.steps = 0
        self.log: list[str] = []
        self._loop, self._seed, self._members, self._elections = loop, seed, members, elections
        self._core_type, self._fsync, self._snapshot_every = core_type, fsync, snapshot_every
        self._timing, self._sizes = _timing(odd), _sizes(odd)
        draws = stream(seed, "node", id)
        self._clocks = {
            Clock.LEASE: SimClock(draws.randrange(START_MAX_NS), monotonic=True),
            Clock.WALL: SimClock(WALL_START_NS + draws.randrange(-MS, MS), monotonic=False),
        }
        self._lease = self._clocks[Clock.LEASE]
        self._disk_draws = stream(seed, "disk", id)
        self._disk = SimDisk(id, storage_type, self._disk_draws)
        self._mode: DiskMode | None = None
        self._slow_ns = self._hits = self._lost_bytes = 0
        self._booting = False
        self._paused: deque[Input] | None = None
        self._share: float | None = None
        self._used_ns = 0
        self._backlog: deque[Input] = deque()
        self._serving = self._tick_waits = False
        self._batch: list[Input] = []
        self._batch_ns = odd.batch_ms * MS
        self._connections: dict[int, Connection] = {}
        self._next_connection = 0
        self._writing: deque[Write] = deque()
        self._in_fsync = 0
        self._timer_at = 0
        self._timer_reading = 0  # the lease clock's reading at `_timer_at`
        self._role: Role | None = None
        self._term = 0
        self._leader: str | None = None
        self.draw_boot = draws
        self.boot_ns = BOOT_NS

    # ---- processes

    @property
    def state(self) -> ProcessState:
        if self.core is None and not self._booting:
            return ProcessState.DEAD
        return ProcessState.RUNNING if self._paused is None else ProcessState.PAUSED

    def start(self) -> None:
        if self.state is not ProcessState.DEAD:
            return
        self.life += 1
        self._booting = True
        low, high = self.boot_ns
        self._loop.after(low + self.draw_boot.randrange(high - low), self._boot, self.life)

    def _boot(self, life: int) -> None:
        if life != self.life or not self._booting:
            return
        self._booting = False
        draws = stream(self._seed, "life", self.id, life)
        now = self._lease.read(self._loop.now)
        more: dict[str, Any] = {}
        if getattr(self._core_type, "needs_wall_clock", False):
            more["wall"] = lambda: self._clocks[Clock.WALL].read(self._loop.now)
        try:
            found = self._disk.recover()
            self.core = self._core_type(
                id=self.id,
                members=self._members,
                incarnation=draws.getrandbits(62),
                draw=lambda below: int(draws.random() * below),
                now=now,
                found=found,
                timing=self._timing,
                sizes=self._sizes,
                snapshot_every=self._snapshot_every,
                **more,
            )
        except DamageError as problem:  # refusing damaged data is correct
            self._log_event(f"event=refused reason={str(problem)!r}")
            return
        except StorageError as problem:
            self._log_event(f"event=failed reason={str(problem)!r}")
            self.failures.append(f"{self.id} could not start: {problem}")
            return
        torn = self._disk.torn_bytes
        self._log_event(
            f"event=started term={self.core.raft.term} last={self.core.raft.log.last_index} torn_bytes={torn}"
        )
        self._timer_at = 0
        if self._paused is None:
            self._flush(self.core, now)

    def kill(self, *, keeps_cache: bool = False) -> None:
        """End the process. Unsynced writes may be lost, as in a power cut, unless the machine keeps its page cache."""
        if self.state is ProcessState.DEAD:
            return
        if keeps_cache:
            self._disk.sync()
        self._lost_bytes = self._disk.unsynced_bytes
        self._disk.crash(keep_nothing=self._mode in FORGETFUL)
        self._die("killed")

    def _die(self, why: str) -> None:
        self.life += 1
        self.core, self._paused, self._booting = None, None, False
        self._in_fsync = 0
        self._writing.clear()
        self._backlog.clear()
        self._batch.clear()
        self._serving = self._tick_waits = False
        self._used_ns = 0
        connections, self._connections = self._connections, {}
        for connection in connections.values():
            connection.drop()
        self._log_event(f"event={why}")

    def stop(self) -> None:
        """Complete a graceful stop, syncing pending writes."""
        if self.state is not ProcessState.DEAD:
            self._disk.sync()
            self._die("stopped")

    def leave(self) -> bool:
        """Start a leadership transfer. Return whether there is one to wait for."""
        core = self.core
        if core is None or self._paused is not None:
            return False
        left = core.leave(self._lease.read(self._loop.now))
        self._flush(core, self._lease.read(self._loop.now))
        return left

    def pause(self) -> None:
        if self._paused is None and self.state is not ProcessState.DEAD:
            self._paused = deque()

    def resume(self) -> None:
        waiting, self._paused = self._paused or (), None
        if self.core is not None:
            self._input(self._catch_up, waiting)
            self._serve_next()

    @staticmethod
    def _catch_up(core: Core, now: int, waiting: Iterable[Input]) -> None:
        for step, args in waiting:
            step(core, now, *args)

    def starve(self, share: float | None) -> None:
        """Limit the node to a CPU share: inputs are queued and each takes INPUT_NS / `share`. None removes the
        limit."""
        self._share = share
        if share is None:
            while self._backlog and self.core is not None and self._paused is None:
                self._handle(*self._backlog.popleft())

    def usage(self) -> Usage:
        return Usage(self._used_ns, Limits(self._share))

    # ---- inputs

    def _input(self, step: Callable[..., object], *args: Any) -> None:
        """Pass an input to the state machine, now or once the node is resumed. A dead node drops it."""
        if self.core is None:
            return
        if self._paused is not None:
            self._paused.append((step, args))
        elif self._batch_ns:
            if not self._batch:
                self._loop.after(self._batch_ns, self._take_batch, self.life)
            self._batch.append((step, args))
        elif self._share is not None or self._backlog:
            self._backlog.append((step, args))
            self._serve_next()
        else:
            self._handle(step, args)

    def _take_batch(self, life: int) -> None:
        if life != self.life:
            return
        batch, self._batch = self._batch, []
        if self._paused is None:
            self._handle(self._catch_up, (batch,))
        else:
            self._paused.extendleft(reversed(batch))

    def _serve_next(self) -> None:
        if self._backlog and not self._serving and self._paused is None:
            self._serving = True
            self._loop.after(round(INPUT_NS / (self._share or 1)), self._serve, self.life)

    def _serve(self, life: int) -> None:
        if life != self.life:
            return
        self._serving = False
        if self._backlog and self._paused is None:
            self._handle(*self._backlog.popleft())
            self._serve_next()

    def _handle(self, step: Callable[..., object], args: tuple[Any, ...]) -> None:
        core = self.core
        if core is None:
            return
        self._used_ns += INPUT_NS
        try:
            now = self._lease.read(self._loop.now)
            step(core, now, *args)
            self._flush(core, now)
        except Exception as problem:
            self._fail(problem)

    def _fail(self, problem: Exception) -> None:
        where = traceback.extract_tb(problem.__traceback__)[-1]
        message = f"{type(problem).__name__}: {problem} ({where.name}, line {where.lineno})"
        self.failures.append(f"{self.id} failed at {self._loop.now / 1e9:.6f} s: {message}")
        self._disk.crash()
        self._die("failed")
        self.log.append(traceback.format_exc())

    def receive(self, sender: str, message: Any) -> None:
        """Deliver a peer message. This is the hot path, so it inlines `_input`."""
        core = self.core
        if core is None or self._paused is not None or self._share is not None or self._backlog or self._batch_ns:
            self._input(self._receive, sender, message)
            return
        self._used_ns += INPUT_NS
        try:
            reached = self.reached
            before = None if reached is None or idle(message) else state(core)
            now = self._lease.read(self._loop.now)
            core.receive(now, sender, message)
            self._flush(core, now)
            if reached is not None and before is not None:
                reached.note(core, message, before)
        except Exception as problem:
            self._fail(problem)

    def _receive(self, core: Core, now: int, sender: str, message: Any) -> None:
        before = None if self.reached is None or idle(message) else state(core)
        core.receive(now, sender, message)
        if self.reached is not None and before is not None:
            self.reached.note(core, message, before)

    def accept(self, connection: Connection) -> bool:
        if self.core is None:
            return False
        self._next_connection += 1
        connection.number = self._next_connection
        self._connections[connection.number] = connection
        return True

    def client_message(self, connection: Connection, message: LockRequest | Ping | StatusRequest) -> None:
        self._input(self._take, connection, message)

    def _take(self, core: Core, now: int, connection: Connection, message: LockRequest | Ping | StatusRequest) -> None:
        match message:
            case Ping():
                connection.answer(Pong())
            case StatusRequest():
                connection.answer(StatusReply(message.id, self._status(core, now)))
            case _:
                core.request(now, connection.number, message)

    def client_gone(self, connection: Connection) -> None:
        self._connections.pop(connection.number, None)
        self._input(self._forget, connection.number)

    @staticmethod
    def _forget(core: Core, now: int, connection: int) -> None:
        core.gone(now, connection)

    def _on_timer(self, life: int, at: int) -> None:
        if life != self.life or at != self._timer_at or self.core is None:
            return
        self._timer_at = 0
        if self._paused is None and self._lease.read(self._loop.now) < self.core.deadline():
            self._set_timer(self.core)  # the deadline has moved meanwhile
        elif not self._tick_waits:
            self._tick_waits = True
            self._input(self._tick)

    def _tick(self, core: Core, now: int) -> None:
        self._tick_waits = False
        core.tick(now)

    # ---- outputs

    def _flush(self, core: Core, now: int) -> None:
        self.steps += 1
        out = core.collect(now)
        links = self.links
        for peer, message in out.now:
            links[peer].send(message)
        for number, answer in out.answers:
            connection = self._connections.get(number)
            if connection is not None:
                connection.answer(answer)
        if out.after_persist:
            self._elections.record_votes(self.id, out.after_persist)
        if out.persist is not None or (out.after_persist and self._writing):
            self._writing.append((out.persist, out.after_persist))
            if not self._in_fsync:
                self._begin_fsync()
        else:
            for peer, message in out.after_persist:
                links[peer].send(message)
        if out.applied:
            self.applied.add(self.life, self._loop.now, out.applied)
            if self.reached is not None and len(out.applied) > 1:
                self.reached.applied(out.applied)
        if out.proposed:
            self.proposed += out.proposed
        raft = core.raft
        if raft.leader != self._leader or raft.role is not self._role or raft.term != self._term:
            self._role, self._term, self._leader = raft.role, raft.term, raft.leader
            where = f"role={raft.role} term={raft.term} leader={raft.leader}"
            self._log_event(f"event=role {where} commit={raft.commit} last={raft.log.last_index}")
            if core.leads:
                self._elections.leads(self.id, raft.term, raft.members)
        self._set_timer(core)

    def _set_timer(self, core: Core) -> None:
        """Keep one active timer, no later than the core's deadline. A timer that fires early is set again."""
        reading = core.deadline()
        if self._timer_at and reading >= self._timer_reading:
            return
        loop = self._loop
        at = self._lease.moment(reading, loop.now)
        if not self._timer_at or at < self._timer_at:
            self._timer_at, self._timer_reading = at, reading
            loop.at(at, self._on_timer, self.life, at)

    def _log_event(self, message: str) -> None:
        self.log.append(f"{self._loop.now / 1e9:.6f} node={self.id} {message}")

    # ---- disk

    def _begin_fsync(self) -> None:
        """Write all pending batches with one fsync."""
        self._in_fsync = len(self._writing)
        batches = [batch for batch, _ in self._writing if batch is not None]
        if batches and self._mode is not None:
            self._hits += 1
            if self._mode in (DiskMode.ERROR, DiskMode.FULL):
                self._fail_write()
                return
        self._disk.write(batches)
        if self._mode in (DiskMode.STALL, DiskMode.HELD) and batches:
            return  # continues when the disk is healed
        took = self._fsync.draw(self._disk_draws) if batches else 0
        self._loop.after(max(took, self._slow_ns), self._synced, self.life)

    def _fail_write(self) -> None:
        self._disk.crash()
        self._die(f"failed reason='the disk failed ({self._mode})'")

    def _synced(self, life: int) -> None:
        if life != self.life or not self._in_fsync or (self._mode is DiskMode.HELD and self._disk.unsynced_bytes):
            return
        self._disk.sync()
        if self._in_fsync == len(self._writing):
            items: Iterable[Write] = self._writing
            self._writing = deque()
            self._in_fsync = 0
        else:
            items = [self._writing.popleft() for _ in range(self._in_fsync)]
            self._in_fsync = 0
            self._begin_fsync()

        self._input(self._persisted, items)

    def _persisted(self, core: Core, now: int, items: Iterable[Write]) -> None:
        for batch, sends in items:
            if batch is not None:
                core.persisted(now, batch)
            for peer, message in sends:
                self.links[peer].send(message)

    def break_disk(self, mode: DiskMode | None, slow_ms: int) -> None:
        waiting = (DiskMode.STALL, DiskMode.HELD)
        stalled = self._mode in waiting and mode not in waiting
        self._mode, self._slow_ns, self._hits = mode, slow_ms * MS, 0
        if stalled and self._in_fsync and mode in (DiskMode.ERROR, DiskMode.FULL):
            self._hits += 1
            self._fail_write()
        elif stalled and self._in_fsync:
            self._loop.after(self._fsync.draw(self._disk_draws), self._synced, self.life)

    def disk_report(self) -> DiskReport:
        unsynced = self._lost_bytes if self.state is ProcessState.DEAD else self._disk.unsynced_bytes
        return DiskReport(self._hits, unsynced)

    def read_data(self) -> Mapping[str, bytes]:
        data = self._disk.read()
        return {LOG_NAME: data} if data else {}

    def replace_data(self, files: Mapping[str, bytes]) -> None:
        self._disk.replace(files.get(LOG_NAME, b""))

    def wipe(self) -> None:
        """Erase the node's data and initial membership, so that it restarts as a joining node."""
        self._disk.replace(b"")
        self._members = Members(())

    # ---- clocks

    def skew_clock(self, clock: Clock, setting: ClockSetting) -> None:
        self._clocks[clock].shift(setting, self._loop.now)
        self._clock_changed()

    def reset_clock(self, clock: Clock) -> None:
        self._clocks[clock].remove_skew(self._loop.now)
        self._clock_changed()

    def _clock_changed(self) -> None:
        """Reschedule the timer, because the deadline may now come earlier."""
        self._timer_at = 0
        if self.core is not None:
            self._set_timer(self.core)

    # ---- inspection

    def seen(self) -> NodeStatus | None:
        """Return the node's status without a network round trip, or None if it is down or paused."""
        core = self.core
        if core is None or self._paused is not None:
            return None
        raft = core.raft
        return NodeStatus(
            self.id, core.incarnation, raft.term, core.leads, raft.leader, dict(core.counters),
            self._lease.read(self._loop.now), self._clocks[Clock.WALL].read(self._loop.now), _by_name(raft.members),
        )  # fmt: skip

    def _status(self, core: Core, now: int) -> dict[str, Any]:
        return {**core.status(), "clock_ns": now, "wall_ns": self._clocks[Clock.WALL].read(self._loop.now)}

    def account(self) -> str:
        tail = "\n".join(f"  {line}" for line in self.log[-15:])
        return f"{self.id} is {self.state}; its log ends:\n{tail}"


def _timing(odd: SimulationOptions) -> Timing:
    """Return the Raft timing, with several heartbeats per election timeout."""
    return Timing() if odd.election_ms is None else Timing(odd.election_ms * MS // 6, odd.election_ms * MS)


def _sizes(odd: SimulationOptions) -> Sizes:
    return Sizes(odd.append_entries or DEFAULT_SIZES.append_entries, odd.chunk_bytes or DEFAULT_SIZES.chunk_bytes)


@functools.cache
def _by_name(members: Members) -> Mapping[str, Member]:
    return {member.id: Member(member.address, member.voter) for member in members.all}
