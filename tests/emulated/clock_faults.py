"""What runs on the newest kernel: each way in which a place shifts a clock. Docker and pytest would take far longer."""

import asyncio
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from cluster.places import host_maintenance_script
from cluster.places.networks.async_process import start_process
from cluster.places.processes import process_tree_clock, vdso_clock
from cluster.places.processes.process_tree_clock import TreeClock, descendants

HOUR_NS = 3600 * 10**9
REPORTER = "import sys, time\nfor _ in sys.stdin: print(time.time_ns(), flush=True)"


class Reporter:
    async def start(self, *wrapper):
        (requests, self._requests), (self._replies, replies) = os.pipe(), os.pipe()
        self.process = await start_process(*wrapper, sys.executable, "-Sc", REPORTER, stdin=requests, stdout=replies)
        self.expect(0, "at its start")
        return self.process.pid

    def expect(self, hours, when):
        os.write(self._requests, b"\n")
        ahead = (int(os.read(self._replies, 64)) - time.time_ns()) / HOUR_NS
        print(f"user {os.getuid()}, {when}: {ahead:+.2f} h", flush=True)
        assert round(ahead, 2) == hours
        assert self.process.returncode is None


async def of_a_child():
    """As at `local` and `ssh`."""
    node = Reporter()
    clock = TreeClock(pid := await node.start())
    clock.shift(HOUR_NS)
    node.expect(1, "after a jump")
    clock.shift(-3 * HOUR_NS, 2.0)
    node.expect(-2, "after a jump with drift")
    os.kill(pid, signal.SIGSTOP)
    await asyncio.to_thread(os.waitid, os.P_PID, pid, os.WSTOPPED | os.WNOWAIT)
    clock.reset()
    assert vdso_clock._states(pid) == {"T"}
    os.kill(pid, signal.SIGCONT)
    node.expect(0, "reset while paused")


def of_a_container(node, pid):
    """As at `docker`: a helper in the node's PID namespace, or root outside it."""
    helper = ["unshare", "--mount-proc", sys.executable, "-m", process_tree_clock.__name__]
    subprocess.run(
        ["nsenter", "--pid", f"--target={pid}", *helper], input=f'["shift", {HOUR_NS}]\n', text=True, check=True
    )
    node.expect(1, "shifted as PID 1 by a helper")
    group = Path("/sys/fs/cgroup/node")
    group.mkdir()
    (group / "cgroup.procs").write_text(str(pid))
    (group / "cgroup.freeze").write_text("1")
    while "frozen 1" not in (group / "cgroup.events").read_text():
        time.sleep(0.01)
    TreeClock(pid).reset()
    (group / "cgroup.freeze").write_text("0")
    node.expect(0, "reset while frozen")


if __name__ == "__main__":
    print("Linux", os.uname().release)
    assert vdso_clock.refusal() is None, vdso_clock.refusal()
    assert host_maintenance_script.memory(sudo=False) == ""
    asyncio.run(of_a_child())
    contained = Reporter()
    of_a_container(contained, *descendants(asyncio.run(contained.start("unshare", "--pid", "--fork"))))
    os.setgid(1000)
    os.setuid(1000)
    asyncio.run(of_a_child())
