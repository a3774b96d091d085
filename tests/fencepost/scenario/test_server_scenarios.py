"""Scenarios about servers that everybody has: what is said of them before anything starts."""

from __future__ import annotations

import asyncio
import sys
from asyncio.subprocess import PIPE, STDOUT
from pathlib import Path

import pytest

from cluster.places.local import LocalPlace
from cluster.places.networks.selection import PROXIES
from cluster.readiness import await_ready
from cluster.systems.redis import Redis
from fencepost.scenario import ScenarioError, dump, load
from tests.patience import PATIENCE_S

SCENARIO = """
system: {}
time_limit: 5s
workload: {{kind: mutex, clients: 2, keys: 1, rate: 10/s, lease: 1s, hold: 10ms}}
"""


def written(folder: Path, text: str) -> Path:
    path = folder / "scenario.yaml"
    path.write_text(text)
    return path


def test_a_server_without_a_lock_needs_a_library_and_says_so_in_one_line(tmp_path: Path) -> None:
    with pytest.raises(ScenarioError) as refused:
        load(written(tmp_path, SCENARIO.format("redis")))
    (line,) = str(refused.value).splitlines()
    assert "redis, a server without its own lock client" in line
    assert "library:" in line


def test_one_server_is_one_node(tmp_path: Path) -> None:
    with pytest.raises(ScenarioError, match="3 nodes of redis"):
        load(written(tmp_path, SCENARIO.format("redis\nnodes: 3")))


@pytest.mark.parametrize(
    ("more", "complaint"),
    [
        ("servers: [127.0.0.1]", "servers[0]: found '127.0.0.1'; expected HOST:PORT"),
        ("place: existing", "servers: found nothing, for the place existing"),
        ("place: local\nservers: [127.0.0.1:6379]", "servers: found addresses for the place local"),
        ("nodes: 2\nservers: [127.0.0.1:6379]", "servers: found 1 address for 2 nodes"),
        ("servers: [127.0.0.1:6379]\nnemesis: [{fault: kill, target: one, at: 1s, for: 1s}]", "another place"),
    ],
)
def test_servers_that_run_already_have_addresses_and_are_let_be(tmp_path: Path, more: str, complaint: str) -> None:
    with pytest.raises(ScenarioError) as refused:
        load(written(tmp_path, SCENARIO.format("lockd") + more))
    assert complaint in str(refused.value)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.release
async def test_a_client_library_works_on_a_server_that_runs_already(tmp_path: Path) -> None:
    """Clients are cut off from it for a while; the server is left as it was."""
    # Namespaces would move this thread to a private network, where the command could not install redis-py.
    other = LocalPlace(Redis(), ["n1"], tmp_path / "other", network=PROXIES)
    await other.start()
    try:
        assert (await await_ready(other, ["n1"], PATIENCE_S)).complete
        nemesis = """nemesis:
  - {fault: client-partition, target: all, at: 1s, for: 1s}
  - {fault: lose-reply, target: one, at: 3s, for: 1s}
"""
        # Not `answers`: redis-py breaks that promise when a reply is lost.
        checks = "checks: [mutual-exclusion, available, told, timely]\n"
        text = f"library: redis-py\nservers: ['{other.address('n1')}']\n{nemesis}{checks}" + SCENARIO.format("redis")
        scenario = load(written(tmp_path, text))
        assert dump(scenario).count("servers:") == 1
        assert load(written(tmp_path, dump(scenario))) == scenario
        command = [Path(sys.executable).with_name("fencepost"), "run", scenario.path, "--store", tmp_path / "store"]
        process = await asyncio.create_subprocess_exec(*command, stdout=PIPE, stderr=STDOUT)
        told, _ = await process.communicate()
        assert process.returncode == 0, told.decode()
        (history,) = (tmp_path / "store").rglob("history.jsonl")
        assert "client probes reached n1 before the partition, and now time out" in history.read_text()
        assert "a reply from n1 was dropped" in history.read_text()
        assert await Redis().ready(other.address("n1"), PATIENCE_S)
    finally:
        await other.close()
