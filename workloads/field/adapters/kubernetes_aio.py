"""Leader election on a Lease with `kubernetes.aio`, the official client's asyncio package."""

import asyncio
import contextlib

from _kubernetes import configuration, timing
from kubernetes.aio import client
from kubernetes.aio.leaderelection.electionconfig import Config
from kubernetes.aio.leaderelection.leaderelection import LeaderElection
from kubernetes.aio.leaderelection.resourcelock.leaselock import LeaseLock


class Election:
    server = "kubernetes"
    packages = ["kubernetes==37.0.3"]
    promises = {"survives": ["restart", "failover", "minority"]}
    election = LeaderElection

    def __init__(self, server):
        self.where, self.namespace = server, server.database or "default"

    async def open(self):
        self.api = client.ApiClient(configuration(client, self.where))
        self.leases = client.CoordinationV1Api(self.api)

    async def campaign(self, key, lease_s, started, stopped):
        async def call(callback):
            callback()

        # Version 37.0.3 raises ValidationError when it has to create the Lease itself.
        with contextlib.suppress(client.ApiException):
            await self.leases.create_namespaced_lease(self.namespace, client.V1Lease(metadata={"name": key}))
        lock = LeaseLock(key, self.namespace, self.where.client, self.api)
        await self.election(Config(lock, *timing(lease_s), lambda: call(started), lambda: call(stopped))).run()


class _LimitedElection(LeaderElection):
    async def try_acquire_or_renew(self):
        with contextlib.suppress(asyncio.TimeoutError):
            return await asyncio.wait_for(super().try_acquire_or_renew(), self.election_config.lease_duration / 10)
        return False


class WithTimeout(Election):
    """An attempt that takes too long counts as a failed renewal."""

    election = _LimitedElection
