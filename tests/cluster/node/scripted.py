"""A simulated cluster with a leader, and clients that a test leads step by step."""

from __future__ import annotations

from cluster.node.core import Core
from cluster.node.protocol import Acquire, Forward
from cluster.node.request_origins import Session
from tests.cluster.node.simulated import SimulatedClient, SimulatedCluster


class Script:
    """Runs calls of one client, one after another, and keeps what they answered."""

    def __init__(self, cluster: SimulatedCluster, process: int, node: str) -> None:
        self.cluster = cluster
        self.client = SimulatedClient(cluster, process, node)
        self.answer: tuple[str, int | None] | None = None

    def _then(self, type: str, token: int | None) -> None:
        self.answer = (type, token)

    def wait(self, within_ms: int = 10_000) -> tuple[str, int | None]:
        self.cluster.run_until(lambda: self.answer is not None, within_ms)
        assert self.answer is not None
        answer, self.answer = self.answer, None
        return answer

    def acquire(self, key: str = "a", lease_ms: int = 5000, wait_ms: int = 0) -> tuple[str, int | None]:
        self.client.acquire(key, lease_ms, wait_ms, self._then)
        return self.wait()

    def queue(self, key: str = "a", lease_ms: int = 5000, wait_ms: int = 5000) -> int:
        return self.client.acquire(key, lease_ms, wait_ms, self._then)

    def release(self, token: int, key: str = "a") -> tuple[str, int | None]:
        self.client.release(key, token, self._then)
        return self.wait()

    def inspect(self, key: str = "a") -> tuple[str, int | None]:
        self.client.inspect(key, self._then)
        return self.wait()

    def error(self) -> str | None:
        return self.cluster.history[-1].error


def cluster(size: int = 3, seed: int = 1, core_type: type[Core] = Core) -> SimulatedCluster:
    made = SimulatedCluster(size, seed, core_type)
    made.await_leader()
    made.run_for(200)
    return made


def followers(of: SimulatedCluster) -> list[str]:
    leader = of.await_leader()
    return [node for node in of.nodes if node != leader.id]


def commands(of: SimulatedCluster) -> list[object]:
    return [one.command for one in of.committed]


def forward(of: SimulatedCluster, session: Session, request: Acquire) -> Forward:
    """As the session's node sends it to the leader."""
    core = of.await_leader().core
    assert core is not None
    return Forward(session, request, core.raft.term)
