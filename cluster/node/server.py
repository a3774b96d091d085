"""The I/O shell around the core: sockets, the disk thread and the clock.

Inputs go to the core immediately. Outputs are collected once per event-loop iteration, which batches appends, read
rounds and fsyncs.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import secrets
import signal
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from cluster.address import split_address
from cluster.node.applied_log import AppliedLogWriter
from cluster.node.config import Config
from cluster.node.core import Core, Outputs
from cluster.node.group_commit import DiskThread, WriteRequest
from cluster.node.handshake_queue import BATCH_SIZE
from cluster.node.inbound_connections import CONNECTIONS_MAX, Connection, Connections
from cluster.node.members import Members
from cluster.node.outbound_connections import PeerLink
from cluster.node.protocol import (
    Hello,
    LockRequest,
    PeerMessage,
    versioned_cluster_name,
)
from cluster.node.storage import DamageError, Storage, StorageError

if TYPE_CHECKING:
    from cluster.node.admin_http import AdminServer

log = logging.getLogger("lockd")

#: A new node tries this many times to start the first election early, each after a random delay of up to EARLY_MS_MAX.
#: After that it relies on the election timeout.
EARLY_TRIES = 8
EARLY_MS_MAX = 150


class NodeFailedError(Exception):
    """The node stopped because of a fatal error."""


class Server:
    """Runs one lockd node with real sockets and disk. `clock` returns monotonic nanoseconds."""

    def __init__(
        self,
        config: Config,
        *,
        core_type: type[Core] = Core,
        storage_type: type[Storage] = Storage,
        clock: Callable[[], int] = time.monotonic_ns,
    ) -> None:
        """Recover the node from its data directory. Raises StorageError, or OSError if the applied log is
        unwritable."""
        self.config = config
        self.connections = Connections(self.call_soon)
        self._clock = clock
        self._record = None if config.applied is None else AppliedLogWriter(config.applied)
        self._storage = self._open_storage(storage_type)
        self.core = core_type(
            id=config.id,
            members=config.first_members(),
            incarnation=secrets.randbits(62),
            draw=secrets.randbelow,
            now=clock(),
            found=self._storage.found,
            snapshot_every=config.snapshot_every,
        )
        self._links: dict[str, PeerLink] = {}
        self._linked: Members | None = None
        self._disk: DiskThread
        self._writing = 0
        self._next_connection = 0
        self._flush_planned = False
        self._timer: asyncio.TimerHandle | None = None
        self._stop: asyncio.Future[None]
        self._role_logged = ""
        self._leaving = False
        self._admin: AdminServer | None = None

    def _open_storage(self, storage_type: type[Storage]) -> Storage:
        try:
            return storage_type(self.config.data, self.config.id, joins=self.config.join)
        except StorageError as problem:
            # OS errors and disk damage are not the node's fault. Any other storage error is a bug in the node.
            blameless = isinstance(problem, DamageError) or isinstance(problem.__cause__, OSError)
            if self._record is not None and not blameless:
                self._record.fail(f"StorageError: {problem}")
            raise

    async def run(self) -> None:
        """Serve until SIGTERM or SIGINT; hand over leadership before stopping. Raises NodeFailedError when the disk
        fails, OSError when it can't listen."""
        loop = asyncio.get_running_loop()
        self._stop = loop.create_future()
        loop.set_exception_handler(self._on_error)
        for signum in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(signum, self._on_signal)
        config = self.config
        listener = await loop.create_server(self._connection, config.host, config.port, backlog=BATCH_SIZE)
        for listening in listener.sockets:
            # asyncio uses `backlog` both for accepts per iteration and for the listen queue. Enlarge the queue, because
            # a client that overflows it retries only after one or three seconds.
            with listening.dup() as same:
                same.listen(CONNECTIONS_MAX)
        self._disk = DiskThread(self._storage, self._on_written, self._on_disk_failure)
        if config.admin is not None:
            self._admin = self._serve_admin(*config.admin)
        self._follow_members()
        log.info(
            "node=%s event=started listen=%s:%d term=%d last=%d torn_bytes=%d",
            config.id, config.host, config.port, self.core.raft.term, self.core.raft.log.last_index,
            self._storage.torn_bytes,
        )  # fmt: skip
        self._plan_flush()
        hastening = asyncio.create_task(self._campaign_early())
        try:
            await self._stop
        finally:
            hastening.cancel()
            await self._shut_down(listener)

    async def _campaign_early(self) -> None:
        """Start an election early, so that a new cluster serves as soon as a majority is up."""
        for _ in range(EARLY_TRIES):
            await asyncio.sleep(secrets.randbelow(EARLY_MS_MAX) / 1000)
            self.core.raft.campaign_early(self._clock())
            self._plan_flush()

    def _serve_admin(self, host: str, port: int) -> AdminServer:
        # Few nodes use the admin port, and this import takes a third of the start-up time.
        from cluster.node.admin_http import AdminServer

        try:
            return AdminServer(host, port, self.status)
        except OSError as error:
            raise NodeFailedError(f"cannot serve the admin port at {host}:{port}: {error.strerror}") from error

    def status(self, *, digest: bool = False) -> dict[str, Any]:
        """Return the core's status with I/O statistics and clock readings added."""
        status = dict(self.core.status())
        status |= {"connections": len(self.connections.open), "log_bytes": self._storage.log_bytes}
        status |= {"clock_ns": self._clock(), "wall_ns": time.time_ns()}
        status["counters"] |= {"fsyncs": self._disk.fsyncs, "fsync_seconds": self._disk.fsync_seconds}
        if digest:
            status["digest"] = self.core.table.digest()
        return status

    # ---- inputs

    def on_request(self, number: int, request: LockRequest) -> None:
        self.core.request(self._clock(), number, request)
        self._plan_flush()

    def on_peer_message(self, peer: str, message: PeerMessage) -> None:
        self.core.receive(self._clock(), peer, message)
        self._plan_flush()

    def client_gone(self, number: int) -> None:
        if not self._stop.done():
            self.core.gone(self._clock(), number)
            self._plan_flush()

    def _on_timer(self) -> None:
        self._timer = None
        self.core.tick(self._clock())
        self._plan_flush()

    def _on_written(self, items: list[WriteRequest]) -> None:
        now = self._clock()
        for item in items:
            self._writing -= 1
            if item.batch is not None:
                self.core.persisted(now, item.batch)
            self._send(item.sends)
        self._plan_flush()

    def _on_disk_failure(self, error: OSError) -> None:
        self._stop_with(NodeFailedError(f"the disk failed ({error}); stopping because its contents are now unknown"))

    # ---- outputs

    def _plan_flush(self) -> None:
        if not self._flush_planned:
            self._flush_planned = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        self._flush_planned = False
        if self._stop.done():
            return
        out = self.core.collect(self._clock())
        if not self._log_applied(out):
            return
        self._send(out.now)
        for number, answer in out.answers:
            connection = self.connections.open.get(number)
            if connection is not None:
                connection.send(answer)
        if out.persist is not None or (out.after_persist and self._writing):
            self._writing += 1
            self._disk.put(WriteRequest(out.persist, out.after_persist))
        else:
            self._send(out.after_persist)
        self._log_role()
        self._follow_members()
        if self._leaving and not (self.core.leads and self._has_connected_peer()):
            self._stop_with(None)
            return
        if self._timer is not None:
            self._timer.cancel()
        wait_ns = self.core.deadline() - self._clock()
        self._timer = asyncio.get_running_loop().call_later(max(0, wait_ns) / 1e9, self._on_timer)

    def _log_applied(self, out: Outputs) -> bool:
        """Write the outputs to the applied log before they are sent. On failure, stop the node and return False."""
        if self._record is None:
            return True
        try:
            self._record.add(out.proposed, out.applied, self.core.raft.term if self.core.leads else 0)
        except OSError as error:
            self._stop_with(NodeFailedError(f"cannot write to {self.config.applied}: {error.strerror or error}"))
            return False
        return True

    def _send(self, messages: list[tuple[str, PeerMessage]]) -> None:
        by_peer: dict[str, list[PeerMessage]] = {}
        for peer, message in messages:
            by_peer.setdefault(peer, []).append(message)
        for peer, together in by_peer.items():
            link = self._links.get(peer) or self._link(peer)
            if link is not None:
                link.send(together)

    def _has_connected_peer(self) -> bool:
        """Return whether any peer is connected. When the whole cluster stops, none is left to take over."""
        return any(link.connected for link in self._links.values())

    def _follow_members(self) -> None:
        """Connect in advance to every member, and to the configured peers, which may be about to add this node."""
        members = self.core.raft.members
        if members is not self._linked:
            self._linked = members
            for peer in {member.id for member in members.all} | self.config.peers.keys():
                if peer != self.config.id and peer not in self._links:
                    self._link(peer)

    def _link(self, peer: str) -> PeerLink | None:
        """Start connecting to `peer` at its --peer address, or else at its address in the Raft configuration."""
        member = self.core.raft.members.get(peer)
        address = self.config.peers.get(peer) or (split_address(member.address) if member else None)
        if address is None:
            return None
        hello = Hello(self.config.id, versioned_cluster_name(self.config.cluster))
        link = self._links[peer] = PeerLink(hello, peer, *address, self.config.secret, self._plan_flush)
        return link

    def _log_role(self) -> None:
        raft = self.core.raft
        role = f"role={raft.role} term={raft.term} leader={raft.leader}"
        if role != self._role_logged:
            self._role_logged = role
            log.info("node=%s event=role %s commit=%d last=%d", self.config.id, role, raft.commit, raft.log.last_index)

    # ---- start and stop

    def call_soon(self, action: Callable[[], None]) -> None:
        asyncio.get_running_loop().call_soon(action)

    def call_later(self, seconds: float, action: Callable[[], None]) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(seconds, action)

    def _connection(self) -> Connection:
        self._next_connection += 1
        return Connection(self, self._next_connection)

    def _stop_with(self, error: Exception | None) -> None:
        if self._stop.done():
            return
        if error is None:
            self._stop.set_result(None)
        else:
            self._stop.set_exception(error)

    def _on_error(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Stop the node on an unexpected exception, since it can no longer be trusted. A network error affects only its
        connection and is just logged."""
        loop.default_exception_handler(context)
        error = context.get("exception")
        if error is None or isinstance(error, OSError):
            return
        message = f"{type(error).__name__}: {error}"
        if self._record is not None:
            with contextlib.suppress(OSError):
                self._record.fail(message)
        self._stop_with(NodeFailedError(f"the node violated an internal invariant ({message}); this is a bug"))

    def _on_signal(self) -> None:
        """Stop the node. On the first signal a leader transfers leadership first; on the second it does not wait."""
        if self._leaving or not self.core.leave(self._clock()):
            self._stop_with(None)
            return
        self._leaving = True
        self._plan_flush()

    async def _shut_down(self, listener: asyncio.Server) -> None:
        listener.close()
        if self._timer is not None:
            self._timer.cancel()
        for connection in list(self.connections.open.values()):
            connection.abort()
        for link in self._links.values():
            await link.close()
        if self._admin is not None:
            await asyncio.to_thread(self._admin.close)
        await asyncio.to_thread(self._disk.close)
        self._storage.close()
        if self._record is not None:
            self._record.close()
        log.info("node=%s event=stopped", self.config.id)
