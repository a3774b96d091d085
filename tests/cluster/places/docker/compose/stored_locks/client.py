import http.client
import json
import uuid


class Client:
    compose = "compose.yaml"

    def __init__(self, server):
        self.address = server.host, server.port

    def post(self, *request):
        connection = http.client.HTTPConnection(*self.address, timeout=5)
        connection.request("POST", "/", json.dumps(request).encode())
        return connection.getresponse().status == 200

    def acquire(self, key, lease_s, wait_s):
        owner = uuid.uuid4().hex
        return (key, owner) if self.post(key, owner, lease_s) else None

    def release(self, lock):
        return self.post(*lock, 0)
