"""Locks in one replicated NATS bucket, changed by compare-and-set. An entry has a deadline; its revision is the token.

Run as a program, it creates the bucket on the given host.
"""

import base64
import json
import socket
import sys
import time
import uuid
from types import SimpleNamespace

NOT_FOUND, WRONG_REVISION = (10037,), (10071, 10164)


class BucketLock:
    server = "nats"
    compose = {"file": "compose.yaml", "services": ["n1", "n2", "n3"], "port": 4222}
    leader = {"http": "/jsz?streams=1", "port": 8222, "match": '(?s)KV_locks.*"leader": ?"{node}"'}
    promises = {"tokens": "all-keys", "fsync": "always", "clock": "monotonic"}
    unpromised = ["clocks", "answers"]

    def __init__(self, server):
        self.address, self.stream, self.used = (server.host, server.port), None, 0

    def request(self, subject, body, header="", normal=()):
        try:
            if self.stream is None or time.monotonic() > self.used + 1:  # an idle connection may have died
                self.inbox = f"_INBOX.{uuid.uuid4().hex}"
                self.stream = socket.create_connection(self.address, timeout=2).makefile("rwb")
                self.stream.write(b'CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\n')
                self.stream.write(f"SUB {self.inbox}.* 1\r\n".encode())
            reply, head, body = f"{self.inbox}.{uuid.uuid4().hex}", f"NATS/1.0\r\n{header}\r\n", json.dumps(body)
            self.stream.write(f"HPUB {subject} {reply} {len(head)} {len(head + body)}\r\n{head}{body}\r\n".encode())
            while True:
                self.stream.flush()
                if not (words := self.stream.readline().decode().split()):
                    raise OSError("connection closed")
                if words[0] == "PING":
                    self.stream.write(b"PONG\r\n")
                elif words[0].endswith("MSG") and (data := self.stream.read(int(words[-1]) + 2)) and words[1] == reply:
                    break
        except OSError:
            self.stream = None
            raise
        self.used = time.monotonic()
        if data.startswith(b"NATS/1.0 503"):
            raise OSError("no responders")
        answer = json.loads(data[data.index(b"{") :])
        if "error" in answer and answer["error"].get("err_code") not in normal:
            raise OSError(answer["error"]["description"])
        return None if "error" in answer else answer

    def swap(self, subject, revision, deadline):
        answer = self.request(subject, deadline, f"Nats-Expected-Last-Subject-Sequence: {revision}\r\n", WRONG_REVISION)
        return answer and answer["seq"]

    def acquire(self, key, lease_s, wait_s):
        subject, end = f"$KV.locks.{key.encode().hex()}", time.monotonic() + wait_s
        while True:
            found = self.request("$JS.API.STREAM.MSG.GET.KV_locks", {"last_by_subj": subject}, normal=NOT_FOUND)
            free = not found or float(base64.b64decode(found["message"]["data"])) < time.time()
            last = found["message"]["seq"] if found else 0
            if free and (revision := self.swap(subject, last, time.time() + lease_s)):
                return subject, revision
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)

    def release(self, lock):
        return None if self.swap(*lock, 0) else False

    def token(self, lock):
        return lock[1]

    def create_bucket(self):
        bucket = {
            "name": "KV_locks",
            "subjects": ["$KV.locks.>"],
            "num_replicas": 3,
            "max_msgs_per_subject": 1,
            "storage": "file",
            "discard": "new",
            "allow_rollup_hdrs": True,
            "deny_delete": True,
        }
        for _ in range(250):
            try:
                return self.request("$JS.API.STREAM.CREATE.KV_locks", bucket)
            except OSError as problem:
                print(problem, flush=True)
                time.sleep(0.3)
        sys.exit("no bucket")


if __name__ == "__main__":
    BucketLock(SimpleNamespace(host=sys.argv[1], port=4222)).create_bucket()
