"""PySyncObj's lock table over HTTP. The caller supplies the holder's ID and the heartbeats."""

import json
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from pysyncobj import SyncObj, SyncObjConf, SyncObjException
from pysyncobj.batteries import ReplLockManager

me = os.environ["NODE"]
peers = [f"{name}:4321" for name in os.environ["NODES"].split(",") if name != me]
files = {"journalFile": "/data/journal", "fullDumpFile": "/data/dump"} if os.environ["JOURNAL"] == "yes" else {}
manager = ReplLockManager(autoUnlockTime=float(os.environ["LOCK_TTL"]))
locks = manager._consumer()
raft = SyncObj(f"{me}:4321", peers, SyncObjConf(bindAddress="0.0.0.0:4321", **files), consumers=[manager])
WAIT = {"sync": True, "timeout": 2}


class Api(BaseHTTPRequestHandler):
    def answer(self, status, body):
        data = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self):
        self.answer(200 if raft.isReady() else 503, {"leader": raft._isLeader()})

    def do_POST(self):
        call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        key, owner = call["key"], call["owner"]
        try:
            if self.path == "/acquire":
                ok = locks.acquire(key, owner, time.time(), **WAIT)
            elif self.path == "/heartbeat":
                locks.prolongate(owner, time.time(), **WAIT)
                ok = locks.isAcquired(key, owner, time.time())
            else:
                locks.release(key, owner, **WAIT)
                ok = True
        except SyncObjException as error:
            self.answer(503, {"error": str(error.errorCode)})
            return
        self.answer(200, {"ok": ok})

    def log_message(self, *args):
        pass


ThreadingHTTPServer.request_queue_size = 256
ThreadingHTTPServer(("0.0.0.0", 8080), Api).serve_forever()
