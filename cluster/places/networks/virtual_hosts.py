"""Virtual hosts on this machine, each with its own address, network, host name and /tmp.

    hosts = Hosts()
    await hosts.open({"n1": folder / "n1", "n2": folder / "n2"})
    server = await hosts["n1"].start("etcd", "--listen-peer-urls", f"http://{hosts['n1'].address}:2380", ...)

1. A host is a thread of this process with its own namespaces. Whatever it calls (`do`) or starts (`start`) runs on that
   host. Only this process keeps the network namespaces open, so they end with it.
2. A veth pair connects each host to a bridge in the run's own network namespace, which has no route out.
3. The event loop's thread, which opens the hosts, stays in that namespace until it closes them, as do the threads that
   it starts meanwhile. In-process clients therefore reach each node at its real address with any library. Passing
   sockets from another process would work only for libraries that accept one, and a proxy would change the addresses.
4. All hosts share one PID namespace. When its init process exits, the kernel kills all the others. Init exits when this
   process closes its stdin or dies.

This needs root, or a user namespace (see `privileges`).
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shlex
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from types import MappingProxyType
from typing import Any, ParamSpec, TypeVar

from cluster.concurrency import all_of
from cluster.places.networks import namespace_syscalls, privileges
from cluster.places.networks.async_process import HostProcess, PipedProcess
from cluster.places.networks.namespace_syscalls import Kind

T = TypeVar("T")
P = ParamSpec("P")

#: The run's private subnet. The first host is 10.77.0.1, and the harness has the last address.
NETWORK = "10.77.{}.{}"
PREFIX = 16
GATEWAY = NETWORK.format(255, 254)
HOSTS_MAX = 250 * 250

#: The init process of the PID namespace. It prints "ready", reaps orphans, and exits when its stdin closes. The
#: parent-death signal kills it even if a fork of this process still holds the pipe.
_INIT = ("setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--fork", "--kill-child=KILL")
_INIT_SCRIPT = "exec 3<&0; echo ready; { read -r _ <&3; } & wait $!"

#: Tools normally take milliseconds; this allows for a loaded machine.
TOOL_BUDGET_S = 20.0
END_BUDGET_S = 5.0


class HostError(Exception):
    """Creating a host, or an operation on it, failed."""


class Host:
    """A set of Linux namespaces that gives a node its own address, host name and /tmp. Created by `Hosts`."""

    def __init__(self, name: str, number: int) -> None:
        self.name = name
        self.address = NETWORK.format(number // 250, number % 250 + 1)
        self._thread = ThreadPoolExecutor(1, thread_name_prefix=f"host {name}")
        self.names = Path()  # its /etc/hosts
        self._network = -1
        self._started: list[subprocess.Popen[bytes]] = []

    @property
    def network(self) -> str:
        """A path to the host's network namespace, which other processes of this user can also open."""
        return f"/proc/{os.getpid()}/fd/{self._network}"

    async def do(self, work: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
        """Call `work` in the host's thread and namespaces. Calls run one at a time."""
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._thread, lambda: work(*arguments, **options))

    async def socket(self, family: int, kind: int) -> socket.socket:
        """Create a socket in the host's network."""
        return await self.do(socket.socket, family, kind)

    async def start(self, *argv: str, **options: Any) -> HostProcess:
        """Start a process on the host; `options` are those of `subprocess.Popen`. Raises OSError."""
        return HostProcess(await self.do(self._popen, argv, **options))

    async def start_piped(self, *argv: str, mounts: bool = False, **options: Any) -> PipedProcess:
        """Start a process on the host, with streams to its stdin and stdout. Raises OSError.

        With `mounts`, the process has the privilege to mount file systems.
        """
        start = self._popen_privileged if mounts else self._popen
        return await PipedProcess.start(partial(self.do, start, argv), **options)

    def _popen(self, argv: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(argv, **options)
        self._started = [one for one in self._started if one.returncode is None] + [process]
        return process

    def _popen_privileged(self, argv: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
        with namespace_syscalls.mount_capabilities():
            return self._popen(argv, **options)

    def _reap(self) -> None:
        """Wait for the killed processes, because the PID namespace lasts until all are reaped."""
        for process in self._started:
            process.wait(END_BUDGET_S)

    def _enter_namespaces(self, processes: int) -> None:
        namespace_syscalls.leave(Kind.FILES | Kind.MOUNTS | Kind.NAME | Kind.NETWORK)
        socket.sethostname(self.name)
        namespace_syscalls.enter(processes, Kind.PROCESSES)
        self._network = namespace_syscalls.network()

    def _configure(self, folder: Path) -> None:
        temporary = folder.resolve() / "tmp"
        temporary.mkdir(parents=True, exist_ok=True)
        temporary.chmod(0o1777)
        self.names = folder.resolve() / "hosts"
        self.names.touch()
        script = "\n".join(
            (
                "set -e",
                "mount --make-rprivate /",
                *_mounts(temporary, folder),
                f"mount --bind {shlex.quote(str(self.names))} /etc/hosts",
                # Some containers forbid this. The host then sees the machine's processes.
                "mount -t proc proc /proc 2>/dev/null || true",
                f"ip -batch - <<END\nlink set lo up\naddr add {self.address}/{PREFIX} dev eth0\nlink set eth0 up\nEND",
            )
        )
        done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, timeout=TOOL_BUDGET_S, check=False)
        if done.returncode != 0:
            raise HostError(f"cannot create host {self.name}: {done.stderr.strip()}")
        namespace_syscalls.clear_ambient_capabilities()

    def _close(self) -> None:
        if self._network >= 0:
            os.close(self._network)
            self._network = -1
        self._thread.shutdown(wait=False)


class Hosts(Mapping[str, Host]):
    """A run's virtual hosts, by name. Methods raise HostError.

    Each host has a directory, whose subdirectory `tmp` is mounted as the host's /tmp. `others` has additional names and
    addresses for /etc/hosts.
    """

    def __init__(self, others: Mapping[str, str] = MappingProxyType({})) -> None:
        self._others = others
        self._hosts: dict[str, Host] = {}
        self._first: subprocess.Popen[bytes] | None = None
        self._processes = -1
        self._home = -1  # the original network namespace of the event loop's thread

    def __getitem__(self, name: str) -> Host:
        return self._hosts[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._hosts)

    def __len__(self) -> int:
        return len(self._hosts)

    async def open(self, homes: Mapping[str, Path]) -> None:
        """Create the network and the hosts, and move this thread into the network."""
        os.environ["PATH"] = privileges.tool_path()  # root lacks sbin too, after `su` or under cron
        try:
            self._home = namespace_syscalls.network()
            self._start_init()
            namespace_syscalls.leave(Kind.NETWORK)
            setup = ["link set lo up", "link add hosts type bridge", "link set hosts up"]
            await _run(["ip", "-batch", "-"], "\n".join([*setup, f"addr add {GATEWAY}/{PREFIX} dev hosts", ""]))
            await self.add(homes)
        except OSError as problem:
            await self.close()
            raise HostError(f"cannot create namespaced hosts: {problem}") from problem
        except BaseException:
            await self.close()
            raise

    async def add(self, homes: Mapping[str, Path]) -> None:
        """Add hosts to the network."""
        new = []
        for name in homes:
            if name in self._hosts or len(self._hosts) >= HOSTS_MAX:
                raise HostError(
                    f"host {name} already exists" if name in self._hosts else f"more than {HOSTS_MAX} hosts"
                )
            self._hosts[name] = host = Host(name, len(self._hosts))
            new.append(host)
        known = {**self._others, "localhost": "127.0.0.1", **{name: host.address for name, host in self._hosts.items()}}
        lines = [*(f"{address} {name}" for name, address in known.items()), ""]
        await all_of(host.do(host._enter_namespaces, self._processes) for host in new)
        cables = []
        for host in new:
            port = port_of(host)
            cables += [
                f"link add {port} type veth peer name eth0 netns {host.network}",
                f"link set {port} master hosts up",
            ]
        await _run(["ip", "-batch", "-"], "\n".join([*cables, ""]))
        await all_of(host.do(host._configure, homes[host.name]) for host in new)
        for host in self._hosts.values():
            host.names.write_text("\n".join(lines))  # in place: it is mounted

    def _start_init(self) -> None:
        self._first = first = subprocess.Popen(
            [*_INIT, "sh", "-c", _INIT_SCRIPT],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
        )
        assert first.stdout is not None
        assert first.stderr is not None
        if first.stdout.readline().strip() != b"ready":
            raise HostError(f"cannot create namespaced hosts: {first.stderr.read().decode(errors='replace').strip()}")
        children = Path(f"/proc/{first.pid}/task/{first.pid}/children").read_text().split()
        self._processes = os.open(f"/proc/{children[0]}/ns/pid", os.O_RDONLY | os.O_CLOEXEC)

    async def close(self) -> None:
        """Kill all processes on the hosts and return this thread to its original network. Idempotent."""
        if self._first is not None:
            first, self._first = self._first, None
            await asyncio.to_thread(self._end, first)
        for host in self._hosts.values():
            host._close()
        self._hosts.clear()
        if self._processes >= 0:
            os.close(self._processes)
            self._processes = -1
        if self._home >= 0:
            home, self._home = self._home, -1
            # Only root may re-enter the machine's namespace. Other users fork for each run (see `privileges`).
            with contextlib.suppress(PermissionError):
                namespace_syscalls.enter(home, Kind.NETWORK)
            os.close(home)

    def _end(self, first: subprocess.Popen[bytes]) -> None:
        assert first.stdin is not None
        assert first.stdout is not None
        assert first.stderr is not None
        first.stdin.close()
        try:
            for host in self._hosts.values():
                host._reap()
            first.wait(END_BUDGET_S)
        except subprocess.TimeoutExpired:
            first.kill()
            first.wait()
        first.stdout.close()
        first.stderr.close()


def port_of(host: Host) -> str:
    """Return the name of the host's veth interface on the bridge."""
    return "to-" + "-".join(host.address.split(".")[2:])


def _mounts(temporary: Path, folder: Path) -> Iterator[str]:
    """Yield commands that give the host a private /tmp, keeping the paths under /tmp that the run needs."""
    shared = Path("/tmp")
    needed = {folder.resolve(), Path.cwd(), *map(Path, (sys.prefix, sys.base_prefix, *filter(None, sys.path)))}
    below = [path.relative_to(shared).parts for path in needed if path.is_relative_to(shared)]
    for top in filter(Path.exists, sorted({shared / parts[0] for parts in below if parts})):
        inside = temporary / top.name
        inside.mkdir(exist_ok=True) if top.is_dir() else inside.touch()
        yield f"mount --rbind {shlex.quote(str(top))} {shlex.quote(str(inside))}"
    yield f"mount --rbind {shlex.quote(str(temporary))} {shared}"


async def _run(argv: Sequence[str], text: str) -> str:
    try:
        process = await asyncio.create_subprocess_exec(
            *argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )
    except OSError as problem:
        raise HostError(f"{argv[0]}: {problem.strerror}") from problem
    try:
        async with asyncio.timeout(TOOL_BUDGET_S):
            stdout, stderr = await process.communicate(text.encode())
    except TimeoutError:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        raise HostError(f"{argv[0]} took more than {TOOL_BUDGET_S:g} s") from None
    if process.returncode != 0:
        raise HostError(f"{argv[0]}: {stderr.decode(errors='replace').strip()}")
    return stdout.decode(errors="replace")
