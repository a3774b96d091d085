"""A lock table with tokens, replicated by PySyncObj. Callers supply the time. usage: server.py DATA BIND ME PEER..."""

import json
import os
import sys
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

from pysyncobj import SyncObj, SyncObjConf, SyncObjConsumer, SyncObjException, replicated
from pysyncobj.transport import TCPTransport


class Table(SyncObjConsumer):
    def __init__(self):
        super().__init__()
        self.locks, self.counter = {}, 0

    @replicated
    def acquire(self, key, owner, now, lease_s):
        if key in self.locks and self.locks[key][1] > now:
            return None
        self.locks[key] = owner, now + lease_s
        self.counter += 1
        return self.counter

    @replicated
    def release(self, key, owner, now):
        return key in self.locks and self.locks[key][0] == owner and self.locks.pop(key)[1] > now


class SafeSnapshots(TCPTransport):
    """Works around the bug of deposed_leader.py: a part of a snapshot must not commit the receiver's own entries."""

    def send(self, node, message):
        return super().send(node, {**message, "commit_index": 0} if "serialized" in message else message)


class Api(BaseHTTPRequestHandler):
    def answer(self, status, body):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self):
        self.answer(200, {"leader": raft._isLeader(), "applied": raft.raftLastApplied, "counter": table.counter})

    def do_POST(self):
        arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            self.answer(
                200, (table.acquire if self.path == "/acquire" else table.release)(*arguments, sync=True, timeout=2)
            )
        except SyncObjException as error:
            self.answer(503, str(error.errorCode))

    def log_message(self, *arguments):
        pass


data, bind, me, *peers = sys.argv[1:]
table = Table()
settings = SyncObjConf(
    bindAddress=f"{bind}:4321",
    journalFile=f"{data}/journal",
    fullDumpFile=f"{data}/dump",
    logCompactionMinEntries=100,
    logCompactionMinTime=3600,
    appendEntriesUseBatch=False,
)
transport = SafeSnapshots if os.environ["SAFE_SNAPSHOTS"] == "true" else TCPTransport
raft = SyncObj(f"{me}:4321", [f"{peer}:4321" for peer in peers], settings, consumers=[table], transportClass=transport)
ThreadingTCPServer.request_queue_size, ThreadingTCPServer.allow_reuse_address = 256, True
ThreadingTCPServer((bind, 8080), Api).serve_forever()
