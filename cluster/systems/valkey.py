"""Valkey, a fork of Redis with the same protocol and options."""

from __future__ import annotations

from cluster.systems.redis import Redis


class Valkey(Redis):
    name = "valkey"
    program = "valkey-server"
    packages = ()  # not in Debian 12
    conda_packages = ("valkey-server",)
    default_version = "9.1"
