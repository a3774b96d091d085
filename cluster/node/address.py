"""The released import path of `cluster.address`. Nodes run without `checker`, which keeps the other old paths."""

from cluster.address import is_loopback, join_address, split_address

__all__ = ["is_loopback", "join_address", "split_address"]
