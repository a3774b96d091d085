#!/usr/bin/env python3
"""A node of a small lock service: small_server.py BUG NAME DIRECTORY HOST:PORT PEER:PORT...

The nodes keep their locks in memory. Each appends its commands to one shared file and applies that file in order, which
stands in for consensus. A node serves only while it reaches a majority, and takes over from a leader that falls silent.
Requests and replies are lines of JSON.
"""

import contextlib
import fcntl
import json
import os
import socket
import socketserver
import sys
import threading
import time
from pathlib import Path

BEAT_S, SILENCE_S = 0.2, 0.9


class Locks:
    """The state machine. Each public method is a command."""

    def __init__(self, bug):
        self.bug = bug
        self.now = self.token = self.term = self.heard = 0
        self.leader = None
        self.holders = {}
        self.started = set()

    def start(self, node, is_alone):
        is_restart = node in self.started
        self.started.add(node)
        if is_restart and is_alone and self.bug == "forgets-at-restart":
            self.holders.clear()
        return is_restart

    def beat(self, node):
        if node != self.leader and self.now > self.heard + SILENCE_S:
            self.leader, self.term = node, self.term + 1
            if self.bug == "forgets-at-failover":
                self.holders.clear()
            if self.bug == "repeats-token":
                self.token = 0
        if node == self.leader:
            self.heard = self.now

    def acquire(self, key, lease_s):
        if self._holder(key) and self.bug != "always-grants":
            return None
        self.token += 1
        self.holders[key] = self.token, self.now + lease_s
        return self.token

    def release(self, key, token):
        return self._holder(key) == token and bool(self.holders.pop(key))

    def _holder(self, key):
        token, end = self.holders.get(key, (None, 0))
        return token if self.now < end or self.bug == "never-expires" else None


class Node:
    def __init__(self, bug, name, directory, peers):
        self.name = name
        self.locks = Locks(bug)
        self.guard = threading.Lock()
        self.reached = dict.fromkeys(peers, 0)
        self.writer = os.open(directory / "commands", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        self.reader = (directory / "commands").open()
        is_restart = self.commit("start", name, self.is_alone())
        self.is_stuck = is_restart and bug == "never-serves-again"

    def is_alone(self):
        """Return whether no other node is running. Each holds a shared file lock for as long as it lives."""
        try:
            fcntl.flock(self.writer, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        finally:
            fcntl.flock(self.writer, fcntl.LOCK_SH)
        return True

    def commit(self, *command):
        with self.guard:
            own = json.dumps([self.name, time.monotonic(), *command]) + "\n"
            os.write(self.writer, f"\n{own}".encode())  # a kill may have torn the previous line
            while True:
                line = self.reader.readline()
                if not line.endswith("]\n"):
                    continue
                _, now, name, *arguments = json.loads(line)
                self.locks.now = max(now, self.locks.now)
                result = getattr(self.locks, name)(*arguments)
                if line == own:
                    return result

    def serves(self):
        reached = 1 + sum(time.monotonic() < last + SILENCE_S for last in self.reached.values())
        return 2 * reached > 1 + len(self.reached) and not self.is_stuck

    def watch(self, peer):
        while True:
            with contextlib.suppress(OSError), socket.create_connection(peer, SILENCE_S) as link:
                while link.send(b'["status"]\n') and link.recv(4096):
                    self.reached[peer] = time.monotonic()
                    time.sleep(BEAT_S)
            time.sleep(BEAT_S)

    def answer(self, command):
        if command == ["status"]:
            leader = self.locks.leader if self.serves() else None
            return {"term": self.locks.term, "leader": leader, "leads": leader == self.name}
        return {"result": self.commit(*command)} if self.serves() and self.locks.leader else {}


def main(bug, name, directory, *addresses):
    own, *peers = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
    node = Node(bug, name, Path(directory), peers)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                for line in self.rfile:
                    self.wfile.write(json.dumps(node.answer(json.loads(line))).encode() + b"\n")

    class Listener(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True
        request_queue_size = 128

    threading.Thread(target=Listener(own, Handler).serve_forever, daemon=True).start()
    for peer in peers:
        threading.Thread(target=node.watch, args=(peer,), daemon=True).start()
    while True:
        if node.serves():
            node.commit("beat", name)
        time.sleep(BEAT_S)


if __name__ == "__main__":
    main(*sys.argv[1:])
