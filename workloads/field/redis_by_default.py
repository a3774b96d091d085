"""Redis with its default persistence: occasional snapshots, so a kill loses recent writes."""

from cluster.systems.redis import Redis


class Plain(Redis):
    options = ()
