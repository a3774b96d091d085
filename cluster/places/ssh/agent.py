"""The host agent, which extends `cluster.places.agents.network_agent` to run the node as its child process.

Run as `python -m cluster.places.ssh.agent`, as root unless the host's login lacks that privilege. It reads one line
of JSON from stdin (see `agent_config`), daemonizes, and prints {"ok": port} or {"error": ...}. It listens only on
loopback, so callers need both SSH access and the secret.

It accepts these node requests in addition to the base agent's, and answers each with {"ok": ...}:

    {"do": "hold"}, {"do": "release"}    listen on the node's ports, to test connectivity before the node starts
    {"do": "reach", "others": {name: [host, port]}}    {"ok": the names that are unreachable from here}
    {"do": "start", "argv": [...], "env": {...}}
    {"do": "kill"}, "stop", "confirm-ended", "pause", "resume", "state", "account"
    {"do": "ports"}    {"ok": the ports on which the service listens}
    {"do": "addresses"}    {"ok": the host's IP addresses}
    {"do": "flows", "within_s": ...}    {"ok": [those since the node's first start, the recent ones]}; see `traffic`
    {"do": "starve", "cpu": ... | null, "memory": ... | null}    {"do": "usage"}    {"ok": [cpu_ns, cpu, memory]}
    {"do": "turn", "clock": "lease" | "wall", "step_ns": ..., "rate": ...}    {"do": "right", "clock": ...}
    {"do": "offset"}    {"ok": [the true time, the wall clock's offset]}, in ns
    {"do": "disk", "mode": ... | null, "slow_ms": ...}    {"do": "disk-report"}
    {"do": "log", "offset": ...}    {"ok": [the bytes in base64, the next offset]}
    {"do": "data"}    {"do": "fill", "files": {path: bytes in base64}}

On SIGTERM, or after ORPHANED_AFTER_S without a request, it stops the node, removes its filter rules, and restores a
systemd unit.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import os
import pwd
import sys
import time
import traceback
from pathlib import Path
from typing import Any

import psutil

from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.places import fuse_mount
from cluster.places.agents.network_agent import Agent, AgentError, run_steps
from cluster.places.agents.packet_filter import filters
from cluster.places.base import LOOPBACK, Clock, ClockSetting, Limits
from cluster.places.fuse_mount import Mount
from cluster.places.host_maintenance_script import RUN_VARIABLE, give_back
from cluster.places.networks.async_process import start_process
from cluster.places.processes import data_folder, listeners
from cluster.places.processes.control_files import CLOCK_NAME, DISK_NAME, ControlFiles
from cluster.places.processes.node_log import NodeLog
from cluster.places.processes.node_process import NodeProcess
from cluster.places.ssh import traffic
from cluster.places.ssh.agent_config import AgentConfig
from cluster.places.ssh.unit_process import UnitProcess
from cluster.systems.base import Address, Launch

#: A live harness sends a request at least once a minute. After this much silence it is presumed to have died without
#: being cleaned up.
ORPHANED_AFTER_S = 900.0
ORPHAN_POLL_S = 15.0

#: The timeout for connecting to another host. A lost packet is retransmitted after one second.
REACH_BUDGET_S = 4.0

#: The maximum log data per reply.
LOG_BYTES_MAX = 256 * 1024

LOG_NAME = "node.log"
AGENT_LOG_NAME = "agent.log"


class HostAgent(Agent):
    def __init__(self, config: AgentConfig) -> None:
        known = filters(config.run, config.listen[1], range(*config.probes))
        super().__init__(config.secret, [one for one in known if one.name in config.filters], range(*config.probes))
        self._config = config
        self._home = Path(config.home)
        self._user = user = pwd.getpwnam(config.run_as) if config.run_as else pwd.getpwuid(config.user)
        options: dict[str, Any] = {"cwd": config.home}
        if os.geteuid() == 0:
            groups = os.getgrouplist(user.pw_name, user.pw_gid)
            options |= {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": groups}
        log, serves = NodeLog(self._home / LOG_NAME, masked=False), Address(config.address, config.listen[1])
        if config.unit:
            self._process: NodeProcess = UnitProcess(config.node, log, config.unit, serves)
        else:
            self._process = NodeProcess(config.node, log, serves=serves, start=start_process, **options)
        self._mount = Mount(self._home / "data", self._home / DISK_NAME, **options) if config.mounts else None
        self._data = self._home / (fuse_mount.BACKING_DIRECTORY if config.mounts else "data")
        self._environment = {
            "PATH": os.environ.get("PATH", os.defpath),
            "HOME": user.pw_dir,
            "USER": user.pw_name,
            "LOGNAME": user.pw_name,
            RUN_VARIABLE: config.run,
        }
        self._controls = ControlFiles()
        self._controls.lay_out_files(config.node, self._home, config.controls)
        if os.geteuid() == 0:
            for name in (CLOCK_NAME, DISK_NAME):
                with contextlib.suppress(FileNotFoundError):
                    os.chown(self._home / name, user.pw_uid, user.pw_gid)
        self._ports = {config.listen[1], *config.other_ports, *config.named_ports}
        self._traffic: traffic.TrafficWatch | None = None
        self._held: dict[int, asyncio.Server] = {}
        self._heard_at = time.monotonic()

    async def run(self, ready: Any) -> None:
        """Serve until terminated or orphaned. Raises AgentError if start-up fails."""
        if self._mount is not None:
            if problem := fuse_mount.unsupported():
                raise AgentError(problem)
            await self._mount.start(self._home)
        watch = asyncio.create_task(self._watch())
        try:
            await self.serve(LOOPBACK, 0, ready, limit=data_folder.ENCODED_BYTES_MAX)
        finally:
            watch.cancel()
            with contextlib.suppress(PlaceError):
                await self._process.stop()
                if self._mount is not None:
                    await self._mount.end()
            if self._filter is not None:
                await run_steps(self._filter.remove())
            self._process.abandon()
            await asyncio.to_thread(give_back, self._config.run)

    async def _choose_filter(self) -> None:
        if self._filters:
            await super()._choose_filter()

    async def _watch(self) -> None:
        while time.monotonic() - self._heard_at < ORPHANED_AFTER_S:
            await asyncio.sleep(ORPHAN_POLL_S)
        print(f"no request for {ORPHANED_AFTER_S:g} s: stopping the node", file=sys.stderr, flush=True)
        self._ended.set()

    async def _do(self, request: dict[str, Any]) -> Any:
        self._heard_at = time.monotonic()
        try:
            return await self._do_to_node(request)
        except PlaceError as problem:
            raise AgentError(str(problem)) from problem

    async def _do_to_node(self, request: dict[str, Any]) -> Any:
        node, process = self._config.node, self._process
        match request["do"]:
            case "hold":
                return await self._hold()
            case "release":
                return self._release()
            case "reach":
                others = (Address(*address) for address in request["others"].values())
                ways = await asyncio.gather(*(listeners.accepts(address, REACH_BUDGET_S) for address in others))
                return [name for name, reached in zip(request["others"], ways, strict=True) if not reached]
            case "ports":
                self._ports.update(await asyncio.to_thread(self._listening_ports))
                return sorted(self._ports)
            case "addresses":
                return traffic.own_addresses()
            case "flows":
                if self._traffic is None:
                    raise AgentError(f"a cut can't be verified: root on the host of {node} may not open packet sockets")
                return [self._traffic.flows(), self._traffic.flows(request["within_s"])]
            case "start":
                self._watch_traffic()
                launch = Launch(request["argv"], request["env"])
                await process.start(lambda: launch, self._environment)
            case "kill":
                await process.kill()
                if self._mount is not None:
                    await self._mount.lose()
            case "stop":
                await process.stop()
            case "await-journal" if isinstance(process, UnitProcess):
                await process.await_journal()
            case "confirm-ended":
                await process.confirm_ended()
            case "pause":
                await process.pause()
            case "resume":
                await process.resume()
            case "state":
                return await process.server_state()
            case "account":
                return await process.account()
            case "starve":
                await process.starve(Limits(request["cpu"], request["memory"]))
            case "usage":
                usage = process.usage()
                return [usage.cpu_ns, usage.limits.cpu, usage.limits.memory]
            case "turn":
                setting = ClockSetting(int(request["step_ns"]), float(request["rate"]))
                if request["clock"] == Clock.LEASE:
                    self._controls.skew_clock(node, setting)
                else:
                    await process.skew_wall_clock(setting)
            case "offset":
                return await process.wall_clock_offset()
            case "right":
                if request["clock"] == Clock.LEASE:
                    self._controls.reset_clock(node)
                else:
                    await process.restore_wall_clock()
            case "disk":
                mode = None if request["mode"] is None else DiskMode(request["mode"])
                self._controls.break_disk(node, mode, int(request["slow_ms"]))
            case "disk-report":
                return list(self._controls.disk_report(node))
            case "log":
                piece, end = process.log.read(int(request["offset"]), LOG_BYTES_MAX)
                return [base64.b64encode(piece).decode(), end]
            case "data":
                return data_folder.encode(await asyncio.to_thread(data_folder.read, self._data))
            case "fill":
                await self._fill(data_folder.decode(request["files"]))
            case _:
                return await super()._do(request)
        return True

    def _watch_traffic(self) -> None:
        """Start with the node, since the connections of "reach" would look like the service's."""
        if self._filter is not None and self._traffic is None:
            with contextlib.suppress(OSError):  # a partition reports it
                self._traffic = traffic.TrafficWatch(self._ports, range(*self._config.probes))

    def _listening_ports(self) -> set[int]:
        """Return the ports on which the node's processes listen."""
        main, listening = self._config.listen[1], listeners.sockets(os.getpid())
        found = listeners.ports_of(self._process.members(), listening)
        if main in listening.values() and main not in found:  # `launch` had another program start the server
            owners = {one.pid for one in psutil.net_connections("tcp") if one.laddr[1:] == (main,) and not one.raddr}
            found |= listeners.ports_of((pid for pid in owners if pid and pid != 1), listening)  # systemd has sshd's
        return found

    async def _hold(self) -> bool:
        host, main = self._config.listen
        for port in {main, *self._config.other_ports} - self._held.keys():
            try:
                self._held[port] = await asyncio.start_server(_hang_up, host, port)
            except OSError as problem:
                reason = os.strerror(problem.errno or 0)
                raise AgentError(f"port {port} of {self._config.address} can't be used: {reason}") from problem
        return True

    def _release(self) -> bool:
        while self._held:
            self._held.popitem()[1].close()
        return True

    async def _fill(self, files: dict[str, bytes]) -> None:
        folder = self._data
        async with self._process.prevent_start():
            await asyncio.to_thread(data_folder.replace, folder, files)
            if os.geteuid() == 0:
                for path in (folder, *folder.rglob("*")):
                    os.chown(path, self._user.pw_uid, self._user.pw_gid)


async def _hang_up(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.close()


def _in_background(config: AgentConfig, status_fd: int) -> None:
    """Run the agent as a daemon. Write its port or start-up error as one JSON line to the descriptor `status_fd`."""
    os.setsid()
    log = os.open(Path(config.home) / AGENT_LOG_NAME, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    for number, file in enumerate((os.open(os.devnull, os.O_RDONLY), log, log)):
        os.dup2(file, number)

    def reply(answer: dict[str, Any]) -> None:
        nonlocal status_fd
        if status_fd >= 0:
            os.write(status_fd, json.dumps(answer).encode() + b"\n")
            os.close(status_fd)
            status_fd = -1

    try:
        asyncio.run(HostAgent(config).run(lambda port: reply({"ok": port})))
    except (AgentError, PlaceError, OSError) as problem:
        reply({"error": str(problem)})
    except Exception as problem:
        reply({"error": f"{type(problem).__name__}: {problem}"})
        traceback.print_exc()


def main() -> None:
    given = json.loads(sys.stdin.readline())
    config = AgentConfig(**{**given, "listen": tuple(given["listen"]), "probes": tuple(given["probes"])})
    # Not every login has the sbin directories on its PATH.
    os.environ["PATH"] = f"{os.environ.get('PATH', os.defpath)}:/usr/local/sbin:/usr/sbin:/sbin"
    answer, ready_fd = os.pipe()
    if os.fork() == 0:
        os.close(answer)
        _in_background(config, ready_fd)
        os._exit(0)
    os.close(ready_fd)
    with os.fdopen(answer) as lines:
        print(lines.readline().strip() or json.dumps({"error": "the agent exited immediately"}))


if __name__ == "__main__":
    main()
