"""Starts `small_server.py` with the bug that the file `bug` beside it names."""

import json
from pathlib import Path

from cluster.systems.base import NodeCounts, NodeStatus, NodeUnreachable
from cluster.systems.server import Server


class Small(Server):
    name = "small"
    program = str(Path(__file__).with_name("small_server.py"))
    version_arguments = ()
    node_counts = NodeCounts(default=3, least=1, most=3)
    reports_leader = True
    hello = b'["status"]\n'

    def launch(self, node):
        bug = Path(__file__).with_name("bug").read_text()
        return self.command(bug, node.id, node.data.parents[1], node.listen, *node.peers.values())

    async def ready(self, address, timeout):
        try:
            return (await self.status(address, timeout)).leader is not None
        except NodeUnreachable:
            return False

    async def status(self, address, timeout):
        return NodeStatus("", 0, **json.loads(await self.send_probe(address, timeout, self.hello, until=b"\n")))
