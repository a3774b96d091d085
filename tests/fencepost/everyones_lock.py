"""A lock that grants every acquire, as a program and in Python: the quickest way to a real run with a violation."""

import contextlib
import subprocess

from tests import ports
from tests.fencepost import started
from tests.patience import until

SCRIPT = 'echo "@fencepost ready"\nwhile read -r line; do echo "@fencepost yes"; done\n'
PYTHON = """
class Everyones:
    server = "files"
    promises = {"lease": "renewed"}

    def __init__(self, server):
        pass

    def acquire(self, key, lease_s, wait_s):
        return key

    def release(self, lock):
        pass
"""
#: The second client comes after the first one's lease, so only a lock that promises to outlive it is at fault.
SCENARIO = """
library: client
time_limit: 2s
checks: [mutual-exclusion]
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  hold: 0s
  lease: 200ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 200, wait_ms: 0}, grant: a}
    - {at: 600ms, client: 1, do: acquire, key: k1, value: {lease_ms: 200, wait_ms: 0}, grant: b}
    - {at: 1200ms, client: 1, do: release, key: k1, grant: b}
    - {at: 1500ms, client: 0, do: release, key: k1, grant: a}
"""


def write(folder, server="files"):
    (folder / "client.sh").write_text(SCRIPT)
    adapter = f"server: {server}\nbuild: 'true'\ncommand: [sh, client.sh]\npromises: {{lease: session}}\n"
    (folder / "client.yaml").write_text(adapter)
    (folder / "scenario.yaml").write_text(SCENARIO)


def fencepost(*arguments, cwd):
    return subprocess.CompletedProcess(arguments, *started.finish(started.start(*arguments, cwd=cwd)))


@contextlib.contextmanager
def redis(password):
    (port,) = ports.free_ports(1)
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--requirepass", password, "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            until(lambda: not ports.is_free(port), "Redis listens")
            yield port
        finally:
            server.terminate()
