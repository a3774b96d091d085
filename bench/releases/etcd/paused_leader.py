"""Shows, without Fencepost, that etcd ends renewed leases early after its leader was paused.

usage: python paused_leader.py ETCD leader|follower [ROUNDS]      exits with 1 if two clients held a lock

It starts three members on loopback, and pauses one in each round. Pausing a follower is the control. A lock is lost if
a rival creates its key within the TTL of a confirmed renewal, counted from when that renewal was sent.
"""

import base64
import contextlib
import signal
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from txn_lock import post

PAUSE_S = 6
#: By the paused member's own timers, a short lease ends during the pause, and a long one does not.
SHORT_S, LONG_S = 5, 8
LOCKS = 8


class Lock:
    def __init__(self, node, ttl_s):
        self.key = base64.b64encode(uuid.uuid4().bytes).decode()
        self.lease = post(node, "lease/grant", TTL=ttl_s)["ID"]
        self.renewed_until = 0
        assert self.create(node, self.lease)

    def create(self, node, lease=0):
        absent = {"key": self.key, "target": "CREATE", "create_revision": 0}
        put = {"request_put": {"key": self.key, "lease": lease}}
        return post(node, "kv/txn", compare=[absent], success=[put]).get("succeeded")

    def renew(self, node, timeout):
        sent = time.monotonic()
        with contextlib.suppress(OSError):
            if ttl_s := int(post(node, "lease/keepalive", timeout, ID=self.lease)["result"].get("TTL", 0)):
                self.renewed_until = sent + ttl_s

    def lost_s(self, node):
        """Return how much of the renewed lease was left when a rival took the key, or 0."""
        with contextlib.suppress(OSError):
            while time.monotonic() < self.renewed_until:
                if self.create(node):
                    return max(0, self.renewed_until - time.monotonic())
                time.sleep(0.5)
        return 0


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def start(program, stack):
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    peers = {name: f"http://127.0.0.1:{free_port()}" for name in ("e1", "e2", "e3")}
    for name, peer in peers.items():
        port = free_port()
        command = [program, f"--name={name}", f"--initial-cluster={','.join(map('='.join, peers.items()))}"]
        command += [f"--{option}-peer-urls={peer}" for option in ("listen", "initial-advertise")]
        command += [f"--{option}-client-urls=http://127.0.0.1:{port}" for option in ("listen", "advertise")]
        process = stack.enter_context(subprocess.Popen(command, cwd=folder, stderr=subprocess.DEVNULL))
        stack.callback(process.kill)
        yield SimpleNamespace(host="127.0.0.1", port=port, process=process)


def leader_of(nodes):
    for _ in range(100):
        with contextlib.suppress(OSError):
            statuses = [post(node, "maintenance/status") for node in nodes]
            for node, own in zip(nodes, statuses, strict=True):
                if all(status.get("leader") == own["header"]["member_id"] for status in statuses):
                    return node
        time.sleep(0.2)
    sys.exit("the members did not agree on a leader")


def play(paused, other):
    """Return the seconds that each lock lost, by the member through which it was renewed."""

    def through_other(lock):
        while time.monotonic() < resumes:
            lock.renew(other, timeout=0.5)
            time.sleep(0.3)
        return lock.lost_s(other)

    def through_paused(lock):
        time.sleep(PAUSE_S - 0.2)
        lock.renew(paused, timeout=3)
        return lock.lost_s(other)

    short = [Lock(other, SHORT_S) for _ in range(LOCKS)]
    long = [Lock(other, LONG_S) for _ in range(LOCKS)]
    paused.process.send_signal(signal.SIGSTOP)
    resumes = time.monotonic() + PAUSE_S
    with ThreadPoolExecutor(2 * LOCKS) as pool:
        losses = {"another": pool.map(through_other, short), "the paused": pool.map(through_paused, long)}
        time.sleep(PAUSE_S)
        paused.process.send_signal(signal.SIGCONT)
        return {member: list(filter(None, seconds)) for member, seconds in losses.items()}


def main(program, role, rounds=10):
    failed = 0
    with contextlib.ExitStack() as stack:
        nodes = list(start(program, stack))
        for number in range(1, int(rounds) + 1):
            leader = leader_of(nodes)
            follower, other = (node for node in nodes if node is not leader)
            losses = play({"leader": leader, "follower": follower}[role], other)
            failed += any(losses.values())
            for member, seconds in losses.items():
                left = f", up to {max(seconds):.1f} s early" if seconds else ""
                print(f"{number}: renewed through {member} member: {len(seconds)} of {LOCKS} lost{left}", flush=True)
    print(f"locks were lost in {failed} of {rounds} rounds")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
