"""A minimal client for etcd's JSON gateway, used by the adapters for etcd's built-in lock."""

import base64
import json
import urllib.error
import urllib.request

from _access import tls_context


def encoded(key):
    return base64.b64encode(key.encode()).decode()


def gateway(server):
    base, context = f"{'https' if server.tls else 'http'}://{server.host}:{server.port}/v3", tls_context(server)

    def post(path, timeout, body, headers):
        request = urllib.request.Request(f"{base}/{path}", json.dumps(body).encode(), headers)
        return json.load(urllib.request.urlopen(request, timeout=timeout, context=context))

    def call(path, timeout=10, **body):
        if server.password and not headers:
            login = {"name": server.user or "root", "password": server.password}
            headers["Authorization"] = post("auth/authenticate", 10, login, {})["token"]
        try:
            return post(path, timeout, body, headers)
        except urllib.error.HTTPError as error:
            if error.code == 401:  # a token does not survive a restart
                headers.clear()
            raise

    headers = {}
    return call
