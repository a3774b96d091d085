"""A directory that the clients on one machine share, for file locks.

File locks need no server. The node serves the directory over HTTP only so that the run has a process to manage.
"""

from __future__ import annotations

import sys

from cluster.systems.base import Launch, NodeCounts, NodeView
from cluster.systems.server import Server


class Files(Server):
    name = "files"
    node_counts = NodeCounts(1, 1, 1)
    program = sys.executable
    hello = b"HEAD / HTTP/1.0\r\n\r\n"
    welcome = b" 200 "

    def launch(self, node: NodeView) -> Launch:
        where = ["--bind", node.listen.host, "--directory", str(node.data), str(node.listen.port)]
        return Launch([*node.python.command, "http.server", *where], node.python.env)
