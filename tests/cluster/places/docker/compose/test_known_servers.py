"""The leader of a known server is found although the adapter names no `server`."""

from pathlib import Path

import pytest
import yaml

from cluster.places.docker.compose import known_servers
from cluster.systems.base import NodeStatus, NodeUnreachable
from cluster.systems.mongodb import MongoDB
from cluster.systems.server import Tcp
from fencepost.scenario import container_fields, fault_plan
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.clusters.own_adapter import adapter, load, team  # noqa: F401


@pytest.mark.parametrize(
    ("nodes", "system"),
    [
        ("[{image: 'local/mongo:8.3', command: [mongod, --replSet, rs0]}]", "mongodb"),
        ("[{image: mongo, command: --replSet rs0}, {image: mongodb/mongodb-community-server}]", "mongodb"),
        ("[{build: {context: .}, command: [sh, -c, 'chown db /data; exec /usr/bin/mongod']}]", "mongodb"),
        ("[{image: 'quay.io/coreos/etcd:v3.5', command: /usr/local/bin/etcd --name a}]", "etcd"),
        ("[{image: hashicorp/consul, command: agent -server}]", "consul"),
        ("[{image: confluentinc/cp-zookeeper}]", "zookeeper"),
        ("[{image: mongo, command: mongos}]", None),
        ("[{image: mongo, command: python3 lock_server.py}]", None),
        ("[{image: team/etcd-lock}]", None),
        ("[{image: etcd}, {image: lock}]", None),
    ],
)
def test_a_server_is_recognized_by_its_image_or_program(nodes, system):
    assert known_servers.recognize(yaml.safe_load(nodes)) == system


def deploy(image):
    services = {f"db{number}": {"image": image, "expose": [27017]} for number in (1, 2, 3)}
    Path("deploy/compose.yaml").write_text(yaml.safe_dump({"services": services}))


@pytest.mark.parametrize(("image", "known"), [("mongo", True), ("lock", False)])
def test_tests_and_scenarios_aim_at_the_leader_or_say_that_none_is_known(image, known, monkeypatch):
    deploy(image)
    monkeypatch.setattr(container_fields, "provide", lambda *_: None)
    for scenario in (load(), for_test("own", LockTestSpec())):
        said = []
        container_fields.prepare(scenario, said.append)
        assert (fault_plan.has_leader(scenario), len(said)) == (known, not known)
        assert scenario.system == "tcp"  # the promises and the IDs of bugs depend on it


def test_a_single_image_is_recognized_too():
    adapter('image = {"name": "etcd", "port": 2379}', "nodes = 3")
    assert load().deployment.known_server == "etcd"


@pytest.mark.parametrize("attribute", ['leader = "/leader"', 'server = "etcd"'])
def test_the_users_own_choice_comes_first(attribute):
    deploy("mongo")
    adapter('compose = "deploy/compose.yaml"', attribute)
    assert load().deployment.known_server is None


async def test_nodes_that_refuse_the_question_do_not_count_as_down(monkeypatch):
    answers = iter([None, NodeStatus("", 0, 3, True, None), None])

    async def status(*_):
        if (answer := next(answers)) is None:
            raise NodeUnreachable
        return answer

    monkeypatch.setattr(MongoDB, "status", status)
    server = known_servers.KnownServer("mongodb", Tcp())
    assert await server.status("db1", None, 1) is None
    assert "db1" in server.problem()
    assert (await server.status("db1", None, 1)).leads
    assert server.problem() is None
    with pytest.raises(NodeUnreachable):
        await server.status("db1", None, 1)
