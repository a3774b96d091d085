"""etcd's gateway for JSON, which stands in for a client library in the adapters of etcd's own lock."""

import base64
import json
import urllib.request


def encoded(key):
    return base64.b64encode(key.encode()).decode()


def gateway(server):
    def call(path, timeout=10, **body):
        request = urllib.request.Request(f"http://{server.host}:{server.port}/v3/{path}", json.dumps(body).encode())
        return json.load(urllib.request.urlopen(request, timeout=timeout))

    return call
