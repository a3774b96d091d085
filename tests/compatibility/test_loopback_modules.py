"""System modules run unchanged, whether they rely on loopback or on namespaces."""

import json
import shutil

import pytest

from cluster.places.networks import privileges
from tests.compatibility.commands import STORED, fencepost
from tests.needed import needs, needs_program

MODULE = '''
import asyncio
from cluster.systems.base import Launch, NodeStatus, Outcome
from tinylock import Tinylock

ACQUIRE = """if redis.call('exists', KEYS[1]) == 1 then return 0 end local token = redis.call('incr', 'tokens')
redis.call('set', KEYS[1], token, 'px', ARGV[1]) return token"""
RELEASE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0"
INSPECT = "return tonumber(redis.call('get', KEYS[1]) or 0)"

class Client:
    def __init__(self, address):
        self.address = address

    async def call(self, script, key, argument=0):
        reader, writer = await asyncio.open_connection(self.address.host, self.address.port)
        try:
            writer.write(f'EVAL "{" ".join(script.split())}" 1 {key} {argument}\\r\\n'.encode())
            return int((await reader.readline())[1:])
        finally:
            writer.close()

    async def acquire(self, key, lease_ms, wait_ms):
        token = await self.call(ACQUIRE, key, lease_ms)
        return Outcome("ok", {"token": token}) if token else Outcome("fail", error="held")

    async def release(self, key, token):
        return Outcome("ok") if await self.call(RELEASE, key, token) else Outcome("fail", error="not-held")

    async def inspect(self, key):
        return Outcome("ok", {"token": await self.call(INSPECT, key) or None})

    async def close(self):
        pass

class Protected(Tinylock):
    def launch(self, node):
        return Launch(["redis-server", "--bind", node.listen.host, "--port", str(node.listen.port), "--save", ""])

    async def connect(self, address, timeout):
        return Client(address)

    async def status(self, address, timeout):
        return NodeStatus("n1", "one", term=1, leads=True, leader="n1", counters={})

    async def ready(self, address, timeout):
        try:
            return await Client(address).call(INSPECT, "ready") == 0
        except (OSError, ValueError):
            return False

class OwnHost(Protected):
    def launch(self, node):
        assert not node.listen.host.startswith("127.")
        return Launch([*super().launch(node).argv, "--protected-mode", "no"])
'''
SCENARIO = """
system: own:{}
nodes: 1
time_limit: 3s
workload: {{kind: mutex, clients: 4, keys: 1, rate: 100/s, lease: 1s, hold: 50ms, wait: 0s}}
checks: [mutual-exclusion, fencing]
"""


@pytest.mark.live
@needs_program("redis-server")
@needs(privileges.unsupported())
@pytest.mark.parametrize(
    ("name", "network"), [pytest.param("Protected", "proxies", marks=pytest.mark.slow), ("OwnHost", "namespaces")]
)
def test_a_module_gets_the_network_that_it_relies_on(tmp_path, name, network):
    shutil.copy(STORED / "system" / "tinylock.py", tmp_path)
    (tmp_path / "own.py").write_text(MODULE)
    (tmp_path / "own.yaml").write_text(SCENARIO.format(name))
    done = fencepost("run", "own.yaml", "--json", cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["operations"]["ok"] > 0
    [run] = (tmp_path / "store" / "own").iterdir()
    assert json.loads((run / "versions.json").read_text())["network"].startswith(network)
