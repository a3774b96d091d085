"""An S3 server (MinIO). Locks are objects that clients write with If-None-Match and If-Match."""

from __future__ import annotations

from dataclasses import replace

from cluster.systems.base import Feature, Launch, NodeCounts, NodeView
from cluster.systems.server import Server

#: The access key and the secret key. MinIO cannot run without them.
CREDENTIAL = "fencepost"


class S3(Server):
    name = "s3"
    node_counts = NodeCounts(1, 1, 1)
    features = frozenset({Feature.DATA})
    program = "minio"
    conda_packages = ("minio-server",)
    default_version = "2025.01.20"
    usual_port = 9000
    schemes = ("http", "https")
    hello = b"GET /minio/health/live HTTP/1.0\r\nHost: s3\r\n\r\n"
    question = b"GET /minio/health/cluster HTTP/1.0\r\nHost: s3\r\n\r\n"
    welcome = b" 200 OK"

    def launch(self, node: NodeView) -> Launch:
        folders = ("--config-dir", node.data / "config", "--certs-dir", node.data / "certs", node.data / "s3")
        offline = dict.fromkeys(("MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"), "off")
        login = dict.fromkeys(("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), CREDENTIAL)
        return replace(self.command("server", "--address", node.listen, *self.options, *folders), env=offline | login)
