"""The clients of a run that tests a library: one process each, driven through the `LockClient` interface.

Answers become outcomes as follows:

- A grant is `ok`, and a refusal is `fail` with "held". A waiter that gave up may have held the lock briefly, so its
  outcome is `info` with "gave up".
- An exception is `info`, because its effect is unknown, or `fail` if the adapter lists it as `certain`.
- A timeout or an exit of the process is `info`, and the next call gets a new process.

After an `info` the harness closes its `LockClient` and opens another. The process continues with all of the library's
state, like a program that has caught an exception.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import logging
import math
import os
import socket
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any

import psutil

from checker.error_reasons import DECLARES_NONE, EXPECTED, GAVE_UP, HELD, NOT_HELD, RAISED, REASON, Reason
from checker.operations import CAMPAIGN_RAISED, SETUP_MS, SINGLE_USE, STACK, UNCONFIRMED, UNLIMITED
from cluster import local_modules, pip_requirements, venvs
from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.libraries import client_network, connections, fork_launcher, peer_links, process_tree
from cluster.libraries.adapter_metadata import SECOND_RELEASE, Adapter
from cluster.libraries.client_process import CHANNEL, ClientGoneError, ClientProcess, Spawn
from cluster.libraries.file_recorder import FileRecorder
from cluster.libraries.message_formats import ClientProtocol, JsonProtocol, LineProtocol
from cluster.libraries.program_adapter import Program, prepare
from cluster.libraries.runtime import file_operations, host_name, line_coverage, line_trace, request_sites
from cluster.places import ownership_markers
from cluster.places.base import Directory, HostsClients, Place, Process, SupportsClientAdoption
from cluster.places.networks.async_process import start_process
from cluster.places.processes.reaper import Reaper
from cluster.places.proxies.client_listener import SupportsClientListeners
from cluster.places.proxies.streams import ProxyListener
from cluster.proxy_bypass import bypassing
from cluster.reaping import MARK_VARIABLE
from cluster.redaction import redact
from cluster.systems.base import UNABLE, Address, NodeUnreachable, Outcome
from cluster.systems.credentials import Access

CAMPAIGN_ERROR_CHARACTERS_MAX = 200
DRIVER = Path(__file__).with_name("client_main.py")
#: The time that an adapter may take to connect on a busy machine.
OPEN_BUDGET_S = 60.0

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Server:
    """The server addresses given to one client: its own node's, and those of all nodes.

    `lease_s` is for libraries that take one lease for all locks of a client.
    """

    node: str
    nodes: Mapping[str, Address]
    lease_s: float
    access: Access = field(default_factory=Access)
    #: Where the client's connections to each node and other label of the cluster's `Directory` must go.
    routes: Mapping[str, Address] = field(default_factory=dict)
    #: The name of each node by position, such as n2, if that differs.
    numbered: Mapping[str, str] = field(default_factory=dict)

    def plain(self, client: str, clients: Collection[str], run: Path) -> dict[str, Any]:
        """Return the attributes of the `server` object that the adapter of `client` receives, as a JSON-ready dict.

        `run` is the run directory.
        """
        nodes = [
            {"name": self.numbered.get(name, name), "service": name}
            | {"host": at.host, "port": at.port, "url": self.access.url(at)}
            for name, at in self.nodes.items()
        ]
        own = self.nodes[self.node]
        folder = str(run / "nodes" / self.node / "data")
        where = {"host": own.host, "port": own.port, "nodes": nodes, "folder": folder, **self.access.for_adapter(own)}
        return {**where, "client": client, "clients": list(clients), "lease_s": self.lease_s}


class LibraryClients:
    """Starts, kills and connects to the client processes of a run that tests a library.

    `python` is the interpreter of the library's environment, and `folder` is the run directory.
    """

    def __init__(self, library: Adapter, python: Path, folder: Path) -> None:
        self.adapter = library
        self.python = python
        self._folder = folder.resolve()
        self._servers: dict[str, Server] = {}
        self._hosts: HostsClients | None = None
        self._networks: dict[str, client_network.ClientNetwork] = {}
        self._directory = Directory({})
        #: Where each node listens, which a client may learn from the cluster. Only a trace needs this.
        self.addresses: Mapping[str, Address] = {}
        #: The proxies that routes lead to, by their addresses.
        self.proxies: Mapping[Address, ProxyListener] = {}
        self._processes: dict[str, ClientProcess] = {}
        self._starting: dict[str, asyncio.Task[None]] = {}
        self._down: set[str] = set()
        self._launcher = fork_launcher.current.get()
        self._reaper = Reaper() if self._launcher is None else self._launcher.reaper
        #: Whether Python clients record each line of the lock's code that they run.
        self.traces = self._launcher is not None and self._launcher.traces
        self._numbers = itertools.count(1)
        self._released: set[int] | None = set() if SECOND_RELEASE in self.adapter.unpromised else None
        self._file_recorders: Mapping[str, FileRecorder] | None = None
        self._host_names = False
        self._serverless = False
        self._has_peers = False
        #: The calls, with their lines, that have blocked a client's event loop.
        self.blocking_calls: set[str] = set()
        #: Only a clock fault needs to know whether a client starts programs.
        self.shifts_clocks = True
        #: Whether each client makes one call at a time, in its main thread.
        self.serial = False
        #: The clients that use threads, although the others are `serial`.
        self.threaded: set[str] = set()
        #: The clients that start an interpreter of their own, although the others are forks.
        self.unforked: set[str] = set()
        #: The clients that start only when they are first connected to. The others are not told of them.
        self.standby: set[str] = set()
        #: Starts each key that the library gets, but none in the history.
        self.key_prefix = ""
        #: Called with the name of each client whose process ends by itself, and with an account of that.
        self.on_exit: Callable[[str, str], object] = lambda *_: None
        #: Called with a client's name and with what it has logged.
        self.on_output: Callable[[str, bytes], object] = lambda *_: None

    def use_files(self, recorders: Mapping[str, FileRecorder], *, host_names: bool) -> None:
        """Make the Python clients that start from now on report their file operations, if they have a recorder."""
        self._file_recorders, self._host_names = recorders, host_names
        self._serverless = True

    def has_peers(self, name: str) -> bool:
        """Return whether this client, or another before it, was seen to be connected to other clients.

        Only clients without a server are examined. They then are the cluster, as with an embedded Raft library.
        """
        if self._serverless and not self._has_peers and (own := self.process(name)) is not None:
            others = (pid for process in self._processes.values() if process is not own for pid in process.pids())
            self._has_peers = peer_links.are_linked(own.pids(), others)
        return self._has_peers

    def version(self) -> str | None:
        """Return the installed version of the first package, or None if there is none or it is a local directory."""
        if self.adapter.program is not None:
            return prepare(self.adapter.program, logger.info).version
        if not self.adapter.packages or pip_requirements.is_folder(self.adapter.packages[0]):
            return None
        return venvs.installed(self.python).get(pip_requirements.normalized_name(self.adapter.packages[0]))

    async def start(
        self,
        servers: Mapping[str, Server],
        place: Place | None = None,
        directory: Directory | None = None,
        outside: Collection[Address] = (),
    ) -> None:
        """Start a process for each named client, on its own host if the place offers hosts. Raises PlaceError.

        With a `directory`, clients see the cluster's real names and addresses, and the `outside` servers.
        """
        self._servers = dict(servers)
        if isinstance(place, HostsClients):
            self._hosts = place
            for name, server in servers.items():
                reached = await place.add_client(name)
                nodes = {node: reached[node] for node in server.nodes}
                self._servers[name] = replace(server, nodes=nodes, routes={**server.routes, **reached})
        (self._folder / "clients").mkdir(exist_ok=True)
        if directory is not None:
            routes = {name: server.routes for name, server in self._servers.items()}
            hosts = self._folder / "clients" / "hosts"
            proxies = dict(self.proxies)
            if isinstance(place, SupportsClientListeners):
                proxies.update(place.client_listeners())
            self._directory, self._networks = (
                directory,
                await client_network.open_networks(directory, routes, outside, hosts, proxies),
            )
            for name, server in self._servers.items():
                self._servers[name] = replace(server, nodes={node: directory.nodes[node] for node in server.nodes})
        try:
            if self._launcher is None:
                await self._reaper.start()
        except OSError as problem:
            raise PlaceError(f"the clients' processes could outlive Fencepost: {problem}") from problem
        await all_of(self._start(name) for name in servers if name not in self.standby)

    async def connect(self, name: str, timeout: float) -> LibraryClient:
        """Return a client for the named process. Raises NodeUnreachable while there is no such process.

        A replacement process starts in the background, so that its start-up time is not counted as part of a call.
        """
        process = self._processes.get(name)
        if name not in self._starting and process is not None and process.usable:
            return LibraryClient(process, self._numbers, timeout, self._released, self.adapter, self.key_prefix)
        if name not in self._starting and name not in self._down:
            task = self._starting[name] = asyncio.create_task(self._start(name), name=f"start of {name}")
            task.add_done_callback(lambda done: self._started(name, done))
        raise NodeUnreachable(f"the process of {name} is not running")

    def _started(self, name: str, task: asyncio.Task[None]) -> None:
        self._starting.pop(name, None)
        if not task.cancelled() and (problem := task.exception()) is not None:
            logger.warning("%s", problem)

    async def _start(self, name: str) -> None:
        if (previous := self._processes.get(name)) is not None:
            await previous.kill()
        process = self._processes[name] = ClientProcess(
            name,
            self._folder / "clients",
            self._protocol(),
            self._spawn(name),
            lambda output: self.on_output(name, output),
        )
        process.on_exit = lambda account: self.on_exit(name, account)
        if not self.shifts_clocks:
            process.acquires_to_watch = 0
        clients = [client for client in self._servers if client == name or client not in self.standby]
        server = self._servers[name].plain(name, clients, self._folder)
        try:
            if self.adapter.program is None:
                await self._open_adapter(process, server)
            else:
                await self._open_program(process, self.adapter.program, server)
        except BaseException:
            await process.kill()
            raise
        process.opened = True

    def _spawn(self, name: str) -> Spawn:
        launcher, hosts = self._launcher, self._hosts
        forks = launcher is not None and launcher.forks and self.adapter.program is None and name not in self.unforked
        spawn: Spawn = launcher.spawn if launcher and forks else start_process
        if hosts is None:
            return spawn
        if not (forks and isinstance(hosts, SupportsClientAdoption) and (adopt := hosts.client_adopter())):
            return partial(hosts.start_client, name)

        async def adopted(*argv: str, **options: Any) -> Process:
            process = await spawn(*argv, **options)
            adopt(name, process.pid)
            return process

        return adopted

    def _protocol(self) -> ClientProtocol:
        if (program := self.adapter.program) is None:
            return JsonProtocol()
        return LineProtocol(program.calls, releases_once=program.wrapper_options is not None)

    async def _open_program(self, process: ClientProcess, program: Program, server: Mapping[str, Any]) -> None:
        environment = {**os.environ, **self._environment(process.name), **program.environment(server)}
        failed = f"{process.name}: `{program.command}` did not print `@fencepost ready`"
        try:
            answer = await process.start(program.argv(), environment, self._watch, program.file.parent)
        except ClientGoneError as gone:
            raise PlaceError(f"{failed}: {gone}; {process.log_tail()}") from gone
        if "raised" in answer:
            raise PlaceError(f"{failed}: {answer['says']}")
        process.starts_programs = program.wrapper_options is not None or process_tree.only_shells(process.pids())

    async def _open_adapter(self, process: ClientProcess, server: Mapping[str, Any]) -> None:
        adapter = self.adapter
        argv = [self.python, "-u", DRIVER, CHANNEL, adapter.root, adapter.file, adapter.module, adapter.class_name]
        argv += self._local_modules
        stage = f"{process.name} did not start"
        environment = self._environment(process.name)
        process.on_blocked = self.blocking_calls.add
        if self._file_recorders is not None:
            process.files = self._file_recorders.get(process.name)
            environment[file_operations.VARIABLE] = "1"
            # A virtual host has its own name, which would hide from a PID lock that its holder has died.
            shared = "" if self._hosts is None else socket.gethostname()
            environment[host_name.VARIABLE] = f"host-of-{process.name}" if self._host_names else shared
        environment |= self._tracing(process.name)
        try:
            answer = await process.start([str(word) for word in argv], environment, self._watch)
            if "raised" in answer:
                raise PlaceError(
                    f"{adapter.file} can't be loaded: {answer['raised']}: {answer['says']} (Python {answer['python']};"
                    f" `packages` are {', '.join(adapter.packages) or 'none'}; `python` selects another interpreter)"
                )
            stage = f"{process.name}: {adapter.class_name}(server)"
            # A stopped file operation is told to proceed during its call.
            stops = process.files and process.files.stops
            serial = self.serial and process.files is None and process.name not in self.threaded
            answer = await process.ask(OPEN_BUDGET_S, "open", server=server, stops=stops, serial=serial)
        except ClientGoneError as gone:
            raise PlaceError(f"{stage}: {gone}; {process.log_tail()}") from gone
        if "raised" in answer:
            raise PlaceError(f"{stage} {_describe(answer)}; {process.log_tail()}")

    def _tracing(self, client: str) -> dict[str, str]:
        """Return the variables that make a client record the lines that it runs."""
        if (launcher := self._launcher) is None and not self.traces:
            return {}
        record = str(self._folder / "clients" / client)
        variables = {line_trace.LIBRARY_VARIABLE: self.library}
        if self.traces:
            variables[line_trace.VARIABLE] = record + line_trace.SUFFIX
            server = self._servers[client]
            addresses = (
                *self.addresses.items(),
                *server.routes.items(),
                *server.nodes.items(),
                *self._directory.nodes.items(),
            )
            variables[line_trace.NODES_VARIABLE] = json.dumps({f"{at.host}:{at.port}": node for node, at in addresses})
        if launcher is not None and launcher.covers:
            # A site is of use only beside its recorded request. An empty value replaces that of a fork server.
            is_recorded = bool(self.proxies or self._file_recorders)
            variables[request_sites.VARIABLE] = record + request_sites.SUFFIX if is_recorded else ""
            variables[line_coverage.VARIABLE] = record + line_coverage.SUFFIX
            variables[line_coverage.IMPORTS_VARIABLE] = "1" * launcher.covers_imports
            launcher.covers_imports = False
        return variables

    @property
    def library(self) -> str:
        """The library under test, as `line_trace.LIBRARY_VARIABLE` names it."""
        library = next(iter(self.adapter.packages), "")
        return library if pip_requirements.is_folder(library) else pip_requirements.normalized_name(library)

    def _environment(self, client: str) -> dict[str, str]:
        return self._common_environment | client_network.environment(self._networks.get(client))

    @cached_property
    def _local_modules(self) -> list[str]:
        return preferred_modules(self.adapter, self.python)

    @cached_property
    def _common_environment(self) -> dict[str, str]:
        inherited = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "PYTHONHOME")}
        if venvs.is_own(self.python) and (path := os.environ.get(venvs.PATH_VARIABLE)):
            inherited["PYTHONPATH"] = path
        hosts = [address.host for server in self._servers.values() for address in server.nodes.values()]
        hosts += [word for entry in self._directory.names for word in entry]
        hosts += [address.host for address in self._directory.nodes.values()]
        inherited = bypassing(inherited, hosts)
        return {**inherited, **ownership_markers.environment(self._folder), MARK_VARIABLE: self._reaper.mark}

    def _watch(self, process: psutil.Process) -> None:
        try:
            self._reaper.watch(process)
        except OSError as problem:
            raise PlaceError(
                f"the clean-up process has exited, so a client could outlive Fencepost ({problem})"
            ) from problem

    def process(self, name: str) -> ClientProcess | None:
        return self._processes.get(name)

    def roots(self) -> list[int]:
        """Return the PIDs of the client processes that are ready for calls."""
        return [one.pid for one in self._processes.values() if one.pid and one.opened and one.usable]

    def pids(self) -> list[int]:
        """Return those PIDs, and their descendants'."""
        return [pid for root in self.roots() for pid in process_tree.members(root)]

    async def kill(self, names: Collection[str]) -> None:
        """Kill these clients, which stay down until `restart`."""
        self._down |= set(names)
        for name in names:
            if (task := self._starting.get(name)) is not None:
                task.cancel()
        await all_of(self._processes[name].kill() for name in names)

    async def restart(self, names: Collection[str]) -> None:
        """Start a new process for each client. Raises PlaceError."""
        self._down -= set(names)
        await all_of(self._start(name) for name in names)

    async def use_lease(self, lease_s: float) -> None:
        """Restart the clients whose adapters were given another `server.lease_s`. Raises PlaceError."""
        names = [
            name for name, server in self._servers.items() if server.lease_s != lease_s and name in self._processes
        ]
        self._servers = {name: replace(server, lease_s=lease_s) for name, server in self._servers.items()}
        await self.kill(names)
        await self.restart(names)

    async def move(self, name: str, node: str) -> None:
        """Restart a client with this node as its own. Raises PlaceError."""
        self._servers[name] = replace(self._servers[name], node=node)
        try:
            await self.kill([name])
        finally:
            self._down.discard(name)
        await self.restart([name])

    def connected_nodes(self, name: str) -> list[str]:
        """Return the nodes to which the client has a connection now."""
        peers = connections.peers(self._processes[name].pids())
        return [node for node, address in self._servers[name].nodes.items() if address in peers]

    def connection_count(self, name: str) -> int:
        """Return how many TCP connections the client has now."""
        return len(connections.established(self._processes[name].pids()))

    async def discard(self, name: str) -> None:
        """Replace the client's process. If the new one does not start, `connect` tries again."""
        await self.kill([name])
        try:
            await self.restart([name])
        except PlaceError as problem:
            logger.warning("%s", problem)

    async def close(self) -> None:
        """Kill every client and its descendants."""
        for task in tuple(self._starting.values()):
            task.cancel()
        try:
            await all_of(process.kill() for process in self._processes.values())
        finally:
            for network in self._networks.values():
                await network.close()
            if self._launcher is None:
                await self._reaper.stop()


def preferred_modules(adapter: Adapter, python: Path) -> list[str]:
    """Return the modules beside the adapter that its clients import even if `python` has a package of that name.

    What `packages` installs is the code under test, which its sources beside the adapter must never replace.
    """
    if not venvs.is_own(python) or any(map(pip_requirements.is_folder, adapter.packages)):
        return []
    declared = [pip_requirements.normalized_name(package) for package in adapter.packages]
    return local_modules.imported_by(adapter.file, adapter.root, declared)


class LibraryClient:
    """A `LockClient` that forwards calls to one thread of a client process. The harness numbers the grants."""

    def __init__(
        self,
        process: ClientProcess,
        numbers: itertools.count[int],
        timeout: float,
        released: set[int] | None = None,
        adapter: Adapter | None = None,
        key_prefix: str = "",
    ) -> None:
        """Create a client that forwards calls to `process`.

        `released` is the set of tokens that were already released, shared by all clients. It is given only for
        libraries that do not allow a grant to be released twice. The promises of the `adapter` say how far its answers
        can be believed.
        """
        #: Only for such a lock does the checker take a successful release as evidence that the grant was alive.
        self._kept_alive = adapter is not None and adapter.promises.get("lease") in ("renewed", "session")
        self._answers = adapter is None or "answers" not in adapter.unpromised
        self._renews_for_any_lease = adapter is not None and adapter.renews_for_any_lease
        self._released = released
        self._key_prefix = key_prefix
        self._process = process
        self._numbers = numbers
        self._timeout = timeout
        #: Whether this client, rather than its successor in the same process, has an open call.
        self._busy = False
        self._usage: Mapping[str, Any] = {}

    def using(self, **usage: Any) -> LibraryClient:
        """Apply the fields of `cluster.libraries.call_options` to the next call."""
        self._usage = usage
        return self

    def report_losses(self, listener: Callable[[int], object]) -> None:
        self._process.on_lost = listener

    async def fork(self, key: str, token: int) -> Outcome:
        return await self._about("fork", token)

    async def drop(self, key: str) -> Outcome:
        answer = await self._ask(self._timeout, "drop")
        return answer if isinstance(answer, Outcome) else Outcome("ok")

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        return await self._acquire("acquire", key, lease_ms, wait_ms)

    async def acquire_shared(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        return await self._acquire("acquire_shared", key, lease_ms, wait_ms)

    async def _acquire(self, call: str, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        lock = next(self._numbers)
        wait_s = UNLIMITED if wait_ms == UNLIMITED else wait_ms / 1000
        limit_s = math.inf if wait_ms == UNLIMITED else self._timeout + wait_s
        times = {"lease_s": lease_ms / 1000, "wait_s": wait_s, "timeout_s": self._timeout}
        answer = await self._ask(limit_s, call, key=self._key_prefix + key, lock=lock, **times)
        if isinstance(answer, Outcome):
            return answer
        if answer.get("fail") == UNABLE:
            return Outcome("fail", error=UNABLE)
        if "fail" in answer:
            value = _setup(answer) or None
            return Outcome("info", value, GAVE_UP) if wait_ms else Outcome("fail", value, HELD)
        single_use = {SINGLE_USE: True} if answer.get(SINGLE_USE) else {}
        return Outcome("ok", {**answer["ok"], **_setup(answer), **single_use, "grant": lock})

    async def release(self, key: str, token: int) -> Outcome:
        if self._released is not None:
            if token in self._released:
                return Outcome("fail", error=UNABLE)
            self._released.add(token)
        return await self._about("release", token)

    async def renew(self, key: str, token: int, lease_ms: int | None) -> Outcome:
        if not self._renews_for_any_lease:
            return await self._about("renew", token)
        return await self._about("renew", token, lease_s=None if lease_ms is None else lease_ms / 1000)

    async def lost(self, key: str, token: int) -> Outcome:
        answer = await self._ask(self._timeout, "held", lock=token)
        if isinstance(answer, Outcome) or "fail" in answer:
            return answer if isinstance(answer, Outcome) else Outcome("fail", error=answer["fail"])
        return Outcome("fail", _campaign(answer) or None, HELD) if answer["ok"]["held"] else Outcome("ok")

    async def inspect(self, key: str) -> Outcome:
        return Outcome("fail", error=UNABLE)

    @property
    def gone(self) -> bool:
        """Whether the client's process has ended, or will be killed when this client is closed."""
        return not self._process.usable

    @property
    def is_hung(self) -> bool:
        """Whether the client's process still runs, but has become unusable in a call."""
        return self._process.doomed and bool(self._process.pids())

    def kill_on_close(self) -> None:
        """Make `close` kill the process."""
        self._process.doomed = True

    async def close(self) -> None:
        """Kill the process if it was marked for that (`kill_on_close`), or is in the middle of this client's call."""
        if (self._busy or self._process.doomed) and not self._process.exiting:
            await self._process.kill()

    async def _about(self, call: str, lock: int, **more: Any) -> Outcome:
        answer = await self._ask(self._timeout, call, lock=lock, **more)
        if isinstance(answer, Outcome):
            return answer
        if "fail" in answer:
            return Outcome("fail", error=answer["fail"])
        value = answer["ok"] | _campaign(answer)
        if call == "release" and self._kept_alive and (answer.get(UNCONFIRMED) or not self._answers):
            return Outcome("ok", {**value, UNCONFIRMED: True})
        return Outcome("ok", value or None)

    async def _ask(self, limit_s: float, call: str, **more: Any) -> dict[str, Any] | Outcome:
        self._busy = True
        usage, self._usage = self._usage, {}
        try:
            answer = await self._process.ask(limit_s, call, **more, **usage)
        except ClientGoneError as gone:
            stack = await self._process.hung_stack() if gone.reason is Reason.NO_ANSWER else []
            return Outcome("info", {REASON: gone.reason.value, **({STACK: stack} if stack else {})}, str(gone))
        except asyncio.CancelledError:
            # The library is still in that call. The next one would wait behind it, and be blamed for the time.
            self._process.doomed = True
            raise
        finally:
            self._busy = False
        if "unknown" in answer:
            return Outcome("info", _campaign(answer) | _setup(answer) or None, answer["unknown"])
        if "raised" not in answer:
            return answer
        if answer["certain"] and not call.startswith("acquire"):
            return Outcome("fail", error=NOT_HELD)
        marks = (EXPECTED, DECLARES_NONE) if call.startswith("acquire") else (EXPECTED,)
        value = {REASON: Reason.RAISED.value, **{mark: True for mark in marks if answer.get(mark)}}
        return Outcome("fail" if answer["certain"] else "info", value | _setup(answer), _describe(answer))


def _setup(answer: Mapping[str, Any]) -> dict[str, int]:
    return {SETUP_MS: answer[SETUP_MS]} if answer.get(SETUP_MS) else {}


def _campaign(answer: Mapping[str, Any]) -> dict[str, str]:
    """Return the field of an outcome's value that has the first line of a campaign's exception, if there was one."""
    if CAMPAIGN_RAISED not in answer:
        return {}
    return {CAMPAIGN_RAISED: redact(answer[CAMPAIGN_RAISED]).partition("\n")[0][:CAMPAIGN_ERROR_CHARACTERS_MAX]}


def _describe(answer: Mapping[str, Any]) -> str:
    return f"{RAISED}{answer['raised']}: {answer['says']}"
