"""A lock on a Redis that is installed on hosts."""

from pathlib import Path

from tests.fencepost.started import finish, start

SECONDS = 240
ADAPTER = """
import socket, time, uuid

class Lock:
    server = "hosted_system:Single"

    def __init__(self, server):
        self.address = server.host, server.port

    def ask(self, line):
        with socket.create_connection(self.address, 2) as connection:
            connection.sendall(line.encode() + b"\\r\\n")
            return connection.recv(99)

    def acquire(self, key, lease_s, wait_s):
        owner, end = uuid.uuid4().hex, time.monotonic() + wait_s
        while self.ask(f"SET {key} {owner} NX PX {int(lease_s * 1000)}") != b"+OK\\r\\n":
            if time.monotonic() >= end:
                return None
            time.sleep(0.05)
        return key, owner

    def release(self, lock):
        script = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0"
        return self.ask(f'EVAL "{script}" 1 {lock[0]} {lock[1]}') == b":1\\r\\n"

class Promising(Lock):
    promises = {"survives": ["restart"]}
"""


def run(*arguments):
    return finish(start(*arguments, cwd=Path.cwd(), long_budgets=True), SECONDS)
