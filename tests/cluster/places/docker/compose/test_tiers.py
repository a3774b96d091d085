"""The services of a resolved Compose project are taken for what their author meant."""

from __future__ import annotations

import pytest
import yaml

from cluster import systems
from cluster.container_spec import Role
from cluster.errors import DeploymentError
from cluster.places.docker.compose import images, project, tiers
from cluster.systems.base import client_nodes
from tests.cluster.places.docker.compose.resolved_files import resolved

EXPOSED = {"patroni": ["5432/tcp", "8008/tcp"], "nats": ["4222/tcp", "8222/tcp"], "redis": ["6379/tcp"]}
PATRONI = """
etcd1: {image: etcd}
etcd2: {image: etcd}
etcd3: {image: etcd}
pg1: {image: patroni}
pg2: {image: patroni}
haproxy: {image: haproxy, ports: ["5000:5000"]}
"""
ONE_IMAGE = """
dcs1: {image: all, command: etcd --name dcs1}
dcs2: {image: all, command: etcd --name dcs2}
front: {image: all, command: haproxy}
db1: {image: all}
db2: {image: all}
"""
KEEPERS = """
house-1: {image: house}
house-2: {image: house}
house-keeper-1: {build: {context: .}}
house-keeper-2: {build: {context: .}}
"""
SENTINELS = """
a-watch: {image: redis, command: redis-server /s.conf --sentinel}
master: {image: redis}
replica: {image: redis, command: redis-server --replicaof master 6379}
"""
SIBLINGS = """
db: {image: postgres, ports: ["5432"]}
init-schema: {image: postgres, command: psql -h db -c create, restart: on-failure, depends_on: [db]}
grant-rights: {image: postgres, command: psql -h db -c grant, restart: on-failure, depends_on: [init-schema]}
"""
SQL_JOBS = "nodes db, one-shot job fill grant-rights init-schema"
OWN_CLIENT = """
roach1: {image: cockroach, command: start --join=roach2}
roach2: {image: cockroach, command: start --join=roach1}
init-schema: {image: cockroach, command: "sql --host=roach1:26257 -e create"}
rights: {image: cockroach, command: sql --host roach1 -e grant, depends_on: [init-schema]}
"""
WORKER = """
redis: {image: redis}
seed: {image: redis, entrypoint: redis-cli -h redis ping}
job-worker: {image: redis, entrypoint: redis-cli -h redis -r -1 ping, depends_on: [redis], restart: on-failure}
"""
AGENTS = """
consul-bootstrap: {image: consul, command: agent -bootstrap}
peer: {image: consul, command: agent -join consul-bootstrap, depends_on: [consul-bootstrap]}
"""


@pytest.fixture(autouse=True)
def no_engine(monkeypatch):
    monkeypatch.setattr(images, "exposed_ports", lambda service, **_: EXPOSED.get(service.get("image"), ()))


@pytest.mark.parametrize(
    ("system", "text", "expected"),
    [
        ("postgresql", PATRONI, "nodes pg1 pg2, coordination etcd1 etcd2 etcd3, balancer haproxy"),
        ("postgresql", ONE_IMAGE, "nodes db1 db2, coordination dcs1 dcs2, balancer front"),
        ("etcd", PATRONI, "nodes etcd1 etcd2 etcd3, balancer haproxy, other service pg1 pg2"),
        ("zookeeper", KEEPERS, "nodes house-keeper-1 house-keeper-2, other service house-1 house-2"),
        ("mysql", KEEPERS, "nodes house-1 house-2, coordination house-keeper-1 house-keeper-2"),
        ("zookeeper", "{a1: {image: x}, a2: {image: x}, zk: {image: y}}", "nodes zk, other service a1 a2"),
        ("redis", "{a1: {image: x}, a2: {image: x}, kv: {image: valkey}}", "nodes kv, other service a1 a2"),
        ("redis", "{a1: {image: x}, a2: {image: x}, m: {image: valkey-exporter}}", "nodes a1 a2, other service m"),
        ("redis", SENTINELS, "nodes master replica, coordination a-watch"),
        ("redis-sentinel", SENTINELS, "nodes master replica a-watch"),
        (
            "redis-sentinel",
            "{master: {image: redis}, slave: {image: redis}, guard-sentinel: {build: {context: .}}}",
            "nodes master slave guard-sentinel",
        ),
        ("tcp", "{a: {image: 'lock:1'}, b: {image: 'lock:2'}, lb: {image: nginx}}", "nodes a b, balancer lb"),
        ("tcp", "{mq1: {image: mq}, mq2: {image: mq, entrypoint: /join.sh}}", "nodes mq1 mq2"),
        ("tcp", "{a: {image: x, command: run primary}, b: {image: x, command: run backup}}", "nodes a b"),
        ("tcp", "{a: {image: x, command: /etc/first.conf}, b: {image: x, command: --follow a}}", "nodes a b"),
        ("tcp", "{primary: {image: x}, replica: {image: x, command: follow.sh}}", "nodes primary replica"),
        ("tcp", "{ann: {image: x, command: run ann}, bob: {image: x, command: run bob}}", "nodes ann bob"),
        ("tcp", "{db-seed: {image: x}, db-node: {image: x, depends_on: [db-seed]}}", "nodes db-node db-seed"),
        ("tcp", "{a: {image: x}, b: {image: x}, cli: {image: x, deploy: {replicas: 0}}}", "nodes a b"),
        ("tcp", "{a: {image: x}, tap: {image: x, network_mode: 'service:a'}}", "nodes a, sidecar tap"),
        ("tcp", "{a: {image: x, command: start}, z: {image: x, command: init}}", "nodes a, one-shot job z"),
        (
            "tcp",
            "{a: {image: x}, b: {image: x}, z: {image: x, command: form, depends_on: [a, b], restart: 'no'}}",
            "nodes a b, one-shot job z",
        ),
        (
            "redis",
            "{r1: {image: redis}, z: {image: redis, command: 'sh -c \"sleep 5 && redis-cli --cluster create\"'}}",
            "nodes r1, one-shot job z",
        ),
        ("postgresql", SIBLINGS, "nodes db, one-shot job grant-rights init-schema"),
        ("postgresql", SIBLINGS + "fill: {image: postgres, command: psql, depends_on: [grant-rights]}", SQL_JOBS),
        ("tcp", OWN_CLIENT, "nodes roach1 roach2, one-shot job init-schema rights"),
        (
            "redis",
            "{r: {image: redis}, migration-api: {image: y, healthcheck: {test: up}}}",
            "nodes r, other service migration-api",
        ),
        ("tcp", "{a: &a {image: x, expose: [1]}, init: {<<: *a, command: fill}}", "nodes a, one-shot job init"),
        ("mysql", "{a: {image: percona}, b: {image: mysql, command: /fill.sh a}}", "nodes a, other service b"),
        ("mysql", "{db1: {image: mysql, ports: [1]}, db2: {image: mysql, command: /follow.sh db1}}", "nodes db1 db2"),
        ("tcp", AGENTS, "nodes consul-bootstrap peer"),
        ("redis", WORKER, "nodes redis, other service job-worker, one-shot job seed"),
        ("tcp", "{lock: {image: x}, job_queue: {image: y}}", "nodes lock, other service job_queue"),
        ("tcp", "{lock: {image: x}, schema-job: {image: y}}", "nodes lock, one-shot job schema-job"),
        ("tcp", "{lock: {image: x}, init-job-runner: {image: y}}", "nodes lock, one-shot job init-job-runner"),
    ],
)
def test_tiers(system, text, expected):
    document = resolved(text)
    found = tiers.of(document["services"], project.node_services(document, (), system), system)
    assert ", ".join(" ".join([tier.role, *tier.services]) for tier in found) == expected


@pytest.mark.parametrize(
    ("system", "text", "candidates"),
    [
        ("tcp", PATRONI, ["`port`", "[pg1, pg2]", "5432, 8008", "[etcd1, etcd2, etcd3]", "[haproxy]"]),
        ("postgresql", "{store1: {image: x, command: [store]}, db1: {image: x}, db2: {image: x}}", ["[db1, db2]"]),
        ("mongodb", "{m1: {image: mongo}, m2: {image: mongo}, front: {image: mongo, command: mongos}}", ["[front]"]),
    ],
)
def test_doubt_is_one_question_with_every_candidate(system, text, candidates):
    with pytest.raises(DeploymentError, match="`services`") as question:
        project.node_services(resolved(text), (), system)
    assert [one for one in candidates if one not in str(question.value)] == []


@pytest.mark.parametrize(
    ("system", "text", "expected"),
    [
        ("nats", "{one: {image: x, ports: ['8222:8222']}, two: {image: nats}}", {"one": 4222, "two": 4222}),
        ("redis", "{a: {image: redis, expose: [7000]}, b: {image: x, command: --port 7001}}", {"a": 7000, "b": 7001}),
        ("redis-sentinel", SENTINELS, {"a-watch": 26379, "master": 6379, "replica": 6379}),
    ],
)
def test_client_ports(system, text, expected):
    document = resolved(text)
    assert project.client_ports(document, list(document["services"]), None, systems.create(system)) == expected


def test_an_unknown_port_is_asked_for_with_the_images_ports():
    with pytest.raises(DeploymentError, match=r"pg1, pg2.*5432, 8008"):
        project.client_ports(resolved(PATRONI), ["pg1", "pg2"], None, None)


def test_clients_connect_to_the_services_that_are_named_sentinels():
    nodes = ["redis-master", "redis-sentinel-1", "redis-slave-1", "redis-slave-2"]
    assert client_nodes(systems.create("redis-sentinel"), nodes) == ["redis-sentinel-1"]


MYSQL = "db1: {image: mysql, ports: [3306]}"
MONGO = "db1: {image: mongo, command: mongod --replSet rs}\ndb2: {image: mongo, command: --replSet rs}"
OWN = "db1: &node {image: x, command: python server.py, expose: [80]}\ndb2: *node"


@pytest.mark.parametrize("name", ["init-schema", "enable-auth", "db3", "db-replica", "mysql"])
@pytest.mark.parametrize(
    ("system", "servers", "client", "role"),
    [
        ("mysql", MYSQL, "image: mysql, command: mysql -h db1 -e create, restart: on-failure", Role.JOB),
        ("mysql", MYSQL, "image: mysql, command: [sh, -c, 'sleep 5; mysql <schema.sql']", Role.JOB),
        ("mysql", MYSQL, "image: mysql, command: mysql -h db1, restart: always", Role.OTHER),
        ("mysql", "db1: {build: {context: .}}", "image: mysql, command: mysql -h db1", Role.JOB),
        ("mongodb", MONGO, "image: mongo, command: mongo --host db1", Role.JOB),
        ("etcd", "db1: {image: etcd}", "image: etcd, command: etcdctl auth enable", Role.JOB),
        ("tcp", "db1: {image: lock}", "image: lock, command: lock --host=db1:80", Role.JOB),
        ("tcp", OWN, "<<: *node, command: curl db1", Role.JOB),
        ("tcp", OWN, "image: x, command: [sh, -c, 'until curl db1; do sleep 1; done']", Role.JOB),
        ("tcp", OWN, "image: x, command: python warm.py", None),  # it may or may not exit
    ],
)
def test_a_client_is_no_node_whatever_its_name(system, servers, client, role, name):
    document = resolved(f"{servers}\n{name}: {{{client}}}")
    nodes, rest = tiers.of(document["services"], project.node_services(document, (), system), system)
    assert (nodes.services, rest.services) == (tuple(yaml.safe_load(servers)), (name,))
    assert role in (None, rest.role)


@pytest.mark.parametrize(
    ("one", "other", "count"),
    [
        ("-v=4 vote -port=7000", "-v=4 s3 -port=6000", 2),
        ("store --log debug vote", "store --log debug gateway", 2),
        ("-v=4 vote", "vote", 1),
        ("--name left", "--name right", 1),
    ],
)
def test_a_subcommand_after_options_tells_programs_apart(one: str, other: str, count: int) -> None:
    services = {"east": {"image": "store", "command": one}, "west": {"image": "store", "command": other}}
    assert len(tiers.groups(services, "tcp")) == count
