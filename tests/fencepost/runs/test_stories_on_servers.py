"""Stories with a library's client processes, on a real cluster."""

from __future__ import annotations

import os
import socket

import pytest

import checker
from checker import story
from cluster.libraries import connections
from cluster.systems.base import Address
from cluster.wire import log
from tests.fencepost.started import finish, start
from tests.needed import needs_program

STORY = """
library: etcd-lock
roles: {old: leader, new: leader}
workload:
  lease: 60s
  steps:
    - {id: first, client: 0, node: old, do: acquire, key: a, retry: 20s, needs: granted}
    - {id: second, after: cut, client: 1, node: new, do: acquire, key: b, retry: 20s, needs: granted}
    - {id: back, after: [cut.healed, old.serves], do: lead, node: old}
    - {after: back, client: 0, do: release, retry: 20s}
    - {after: back, client: 1, do: release, retry: 20s}
nemesis:
  - {id: cut, fault: partition, target: first.node, until: second}
checks: [mutual-exclusion, fencing]
"""


@pytest.mark.live
@pytest.mark.slow
@needs_program("etcd")
def test_clients_really_use_the_nodes_of_their_roles(tmp_path):
    (tmp_path / "s.yaml").write_text(STORY)
    code, stdout, stderr = finish(start("run", "s.yaml", cwd=tmp_path), 300)
    assert code == 0, stdout + stderr
    (round,) = story.rounds(checker.read(tmp_path / "store/latest/history.jsonl").events)
    old, new = (event.value["node"] for event in round.events if event.f == story.ROLE)
    requests = log.read(tmp_path / "store/latest/wire.jsonl")
    assert {(request.client, request.node) for request in requests} == {("client-0", old), ("client-1", new)}
    assert [event.value["node"] for event in round.events if event.f == "leader"][-1] == old != new


@pytest.mark.live
def test_only_the_connections_of_the_given_processes_are_listed():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
        address = Address(*server.getsockname())
        assert address in connections.peers([os.getpid()])
        assert address not in connections.peers([os.getppid()])
