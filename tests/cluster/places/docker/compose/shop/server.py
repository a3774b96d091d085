"""A toy lock service. The node named by $OWNER keeps the locks; the others forward to its $ROUTE."""

import http.client
import json
import os
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

OWNER, locks, mutex = os.environ["OWNER"], {}, threading.Lock()
assert Path("/keys/id").read_text() == "written by the job"
assert Path("/etc/debian_version").read_text() == ""
assert (os.environ["SEPARATOR"], os.environ["EPOCH"]) == ("=", "2024-01-01T10:00:00")


def decide(key, owner, lease_s):
    with mutex:
        holder, end = locks.get(key, (None, 0))
        if holder != owner and time.monotonic() < end:
            return 409
        locks[key] = (owner, time.monotonic() + lease_s)
        return 200


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/decide":
            status = decide(**json.loads(body))
        else:
            try:
                peer = http.client.HTTPConnection(OWNER, 8080, timeout=2)
                peer.request("POST", os.environ.get("ROUTE", "/decide"), body)
                status = peer.getresponse().status
            except OSError as problem:
                print(f"cannot reach {OWNER}: {problem}", flush=True)
                status = 503
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("", 8080), Handler).serve_forever()
