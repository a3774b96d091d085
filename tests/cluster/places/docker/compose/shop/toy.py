import http.client
import json
import uuid


class Toy:
    """Reaches the nodes only through the balancer."""

    compose = {"file": "compose.yaml", "services": ["node"]}  # noqa: RUF012

    def __init__(self, server):
        self.address = "balancer", 8080

    def acquire(self, key, lease_s, wait_s):
        lock = {"key": key, "owner": uuid.uuid4().hex}
        return lock if self.post(lease_s=lease_s, **lock) else None

    def release(self, lock):
        return self.post(lease_s=0, **lock)

    def post(self, **request):
        connection = http.client.HTTPConnection(*self.address, timeout=3)
        connection.request("POST", "/lock", json.dumps(request))
        status = connection.getresponse().status
        connection.close()
        if status not in (200, 409):
            raise ConnectionError(f"status {status}")
        return status == 200
