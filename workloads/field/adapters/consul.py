"""A lock on a Consul key, through py-consul.

The lease is the TTL of a Consul session. Consul may take up to twice the TTL to expire a session.
"""

import json
import math
import time

import consul
from _access import configure_pool
from consul.callback import CB


class ConsulSession:
    server = "consul"
    packages = ["py-consul==1.8.0"]
    promises = {"survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        tls = {"verify": server.tls_ca or True, "cert": server.tls_cert and (server.tls_cert, server.tls_key)}
        scheme = "https" if server.tls else "http"
        self.consul = consul.Consul(server.host, server.port, server.password, scheme, connections_timeout=5, **tls)
        self.consul.http.session.headers.update(self.consul.prepare_headers())  # for the direct request below
        configure_pool(server, self.consul.http.session.get_adapter("https://").poolmanager)

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        # session.create() refuses a TTL below 10 s. Without health checks, only the TTL ends the session.
        body = json.dumps({"TTL": f"{math.ceil(lease_s)}s", "LockDelay": "1ms", "Checks": [], "NodeChecks": []})
        while True:
            session = self.consul.http.put(CB.json(is_id=True), "/v1/session/create", data=body)
            if self.consul.kv.put(key, "", acquire=session):
                return key, session
            self.consul.session.destroy(session)
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)

    def release(self, lock):
        return self.consul.kv.put(lock[0], "", release=lock[1])
