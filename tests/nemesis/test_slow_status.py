"""Leader and role targets are found although the status call is slow."""

from __future__ import annotations

from cluster.places.base import ProcessState
from cluster.systems.base import NodeStatus, NodeUnreachable
from nemesis.targets import Leader, find_leader, nodes_in_role

NODES = ("n1", "n2", "paused")


class SlowLeader:
    """A place and its system. n2 leads, and needs two seconds to answer."""

    def __init__(self):
        self.system = self

    def address(self, node):
        return node

    async def state(self, node):
        return ProcessState.PAUSED if node == "paused" else ProcessState.RUNNING

    async def status(self, node, timeout):
        if node != "n1" and timeout < 2:
            raise NodeUnreachable(node)
        assert node != "paused", "waiting for a paused node would delay every fault"
        return NodeStatus(node, 0, 7, node == "n2", None, role="primary" if node == "n2" else "replica")


async def test_a_slow_leader_is_found():
    assert await find_leader(SlowLeader(), NODES) == Leader("n2", 7)


async def test_a_slow_primary_is_found():
    assert await nodes_in_role(SlowLeader(), "primary", NODES) == ["n2"]
