"""A repository of a small Redis lock with three releases: 1.0 is correct, 1.1 omits NX, 1.2 is fixed."""

import subprocess
import sys

from uv import find_uv_bin

from fencepost.gates.ci import install_source
from tests.wheels import project, wheel

RELEASES = {"1.0": "NX", "1.1": "", "1.2": "nx"}
LOCK = """
import socket, uuid

RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"

class Latch:
    def __init__(self, host, port):
        self.address = host, port

    def call(self, line):
        with socket.create_connection(self.address, timeout=30) as connection:
            connection.sendall(f"{line}\\n".encode())
            return connection.recv(100).decode().split()[0]

    def acquire(self, key, lease_s):
        lock = f"{key} {uuid.uuid4().hex}"
        return lock if self.call(f"SET {lock} PX {int(lease_s * 1000)} FLAG") == "+OK" else None

    def release(self, lock):
        return self.call(f'EVAL "{RELEASE}" 1 {lock}') == ":1"
"""
ADAPTER = """
from connecting import connect

class Adapter:
    server = "redis"
    packages = [".."]

    def __init__(self, server):
        self.latch = connect(server)

    def acquire(self, key, lease_s, wait_s):
        return self.latch.acquire(key, lease_s)

    def release(self, lock):
        return self.latch.release(lock)

class Other(Adapter):
    pass
"""
SCENARIO = """
library: adapter
time_limit: 2s
checks: [mutual-exclusion]
workload: {kind: mutex, clients: 2, keys: 1, rate: 50/s, lease: 1h, hold: 100ms..200ms}
"""


def git(folder, *arguments):
    settings = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    return subprocess.check_output(["git", "-C", folder, *settings, *arguments], text=True).strip()


def installed_fencepost(folder):
    """Install this checkout's wheel into the new environment `folder`/env, and return its `fencepost`."""
    name, content = install_source.wheel()
    (folder / name).write_bytes(content)
    subprocess.run([find_uv_bin(), "venv", "-q", "-p", sys.executable, folder / "env"], check=True)
    subprocess.run([find_uv_bin(), "pip", "install", "-q", "-p", folder / "env", folder / name], check=True)
    return folder / "env/bin/fencepost"


def make(folder, version):
    """Create the repository with this release checked out."""
    (folder / "chaos").mkdir(parents=True)
    (folder / "chaos/adapter.py").write_text(ADAPTER)
    (folder / "chaos/connecting.py").write_text("import latch\nconnect = lambda at: latch.Latch(at.host, at.port)\n")
    (folder / "chaos/load.yaml").write_text(SCENARIO)
    git(folder, "init", "-q")
    for release, flag in RELEASES.items():
        project(folder, "latch", release, LOCK.replace("FLAG", flag))
        git(folder, "add", "-A")
        git(folder, "commit", "-qm", release)
        git(folder, "tag", f"v{release}")
    git(folder, "checkout", "-q", f"v{version}")
    return folder


def wheel_of(folder, version):
    return wheel(folder, "latch", version, LOCK.replace("FLAG", RELEASES[version]))
