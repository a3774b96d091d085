"""Leader election on a Lease with the official Kubernetes client."""

import urllib3
from _kubernetes import configuration, timing
from kubernetes import client
from kubernetes.leaderelection.electionconfig import Config
from kubernetes.leaderelection.leaderelection import LeaderElection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock


class Election:
    server = "kubernetes"
    packages = ["kubernetes==37.0.3"]
    promises = {"survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        urllib3.disable_warnings()
        client.Configuration.set_default(configuration(client, server))
        self.lock = lambda key: LeaseLock(key, server.database or "default", server.client)
        self.lock("warm-up")  # loads the API's modules, which must not count as part of an acquire

    def campaign(self, key, lease_s, started, stopped):
        LeaderElection(Config(self.lock(key), *timing(lease_s), started, stopped)).run()


class WithTimeout(Election):
    """Leader election in which API requests time out, and a network error counts as a failed lease renewal."""

    def campaign(self, key, lease_s, started, stopped):
        lock = self.lock(key)
        pool = lock.api_instance.api_client.rest_client.pool_manager
        unlimited = pool.request

        def request(*arguments, **options):
            try:
                return unlimited(*arguments, **{**options, "timeout": lease_s / 10, "retries": False})
            except urllib3.exceptions.HTTPError as error:
                raise client.ApiException(0, str(error)) from error

        pool.request = request
        LeaderElection(Config(lock, *timing(lease_s), started, stopped)).run()
