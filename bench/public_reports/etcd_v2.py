"""The server for python-etcd: etcd with its v2 API, which is off by default since 3.4."""

from cluster.systems.base import Launch
from cluster.systems.etcd import Etcd


class EtcdV2(Etcd):
    def command(self, *arguments: object) -> Launch:
        return super().command(*arguments, "--enable-v2")
