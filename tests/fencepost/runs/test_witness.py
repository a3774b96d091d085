"""The witness, the interpreter and the checker together, on a session lock in memory and in virtual time."""

import asyncio
import itertools

import pytest

import checker
from checker import Event, Options, Promises
from checker.promises import EVERYTHING
from cluster import places
from cluster.systems.base import Outcome
from fencepost.runs.witness.control_locks import ControlLocks
from fencepost.runs.witness.probes import Probes, RecordedCalls
from fencepost.runs.witness.witness import Witness
from workloads.interpreter import Interpreter
from workloads.scripted_steps import scripted
from workloads.spec import Step

NODES = ("n1", "n2", "n3")
NODE_OF = {f"client-{number}": NODES[number % 3] for number in range(6)}
PROMISES = Promises(lease="session", survives=EVERYTHING, session_timeout_s=10, session="per-connection")
S = 10**9


def now_s():
    return asyncio.get_running_loop().time()


class Service:
    """Stands for the cluster and the client processes. During an outage from 2 s to 10 s, it suffers `damage`."""

    def __init__(self, damage, *, delay_s=0, checks_owner=True, connections=1, silent=None):
        self.damage, self.delay_s, self.checks_owner, self.silent = damage, delay_s, checks_owner, silent
        self.connection_count = lambda _: connections
        self.owners, self.free_at, self.stale = {}, {}, set()
        self.instances = {}
        self.numbers = itertools.count(1)

    async def connect(self, name, _timeout_s=0):
        return Client(self, name)

    def suffer(self):
        if self.damage == "stale replica":
            self.stale.add(("n2", "k"))
        elif self.damage == "deleted":
            del self.owners["k"]
        elif self.damage == "expired":
            ended = "client-0", self.instances["k"]
            self.owners = {key: owner for key, owner in self.owners.items() if (owner, self.instances[key]) != ended}


class Client:
    gone = is_hung = False

    def __init__(self, service, name):
        self.service, self.name, self.instance = service, name, 0

    def using(self, instance=0, **_):
        self.instance = instance
        return self

    def kill_on_close(self):
        pass

    async def close(self):
        pass

    fork = drop = close

    async def acquire(self, key, _lease_ms, _wait_ms):
        service, node = self.service, NODE_OF[self.name]
        await asyncio.sleep(1000 if node == service.silent else 0.01)
        if (node, key) not in service.stale:
            if key in service.owners or now_s() < service.free_at.get(key, 0):
                return Outcome("fail", error="held")
            service.owners[key], service.instances[key] = self.name, self.instance
        return Outcome("ok", {"grant": next(service.numbers)})

    async def release(self, key, _grant):
        service = self.service
        await asyncio.sleep(0.01)
        if key in service.owners and (service.owners[key] == self.name or not service.checks_owner):
            del service.owners[key]
            service.free_at[key] = now_s() + service.delay_s
        return Outcome("ok", {"unconfirmed": True})


def acquire(at_s, client, instance=0):
    return Step(
        at_s * S, client, "acquire", "k", (("lease_ms", 3000), ("wait_ms", 0), ("instance", instance)), f"g{client}"
    )


def release(at_s, client, **more):
    return Step(round(at_s * S), client, "release", "k", (), f"g{client}", **more)


async def perform(service, releases, killed_s, instance, rival_s):
    events, began_s = [], now_s()

    def clock():
        return round((now_s() - began_s) * S)

    def record(*fields, **named):
        events.append(Event(len(events), clock(), *fields, **named))
        return events[-1]

    async def faults():
        for after_s, action in ((2, "inject"), (0, "injected"), (8, "healed")):
            await asyncio.sleep(after_s)
            value = {"fault": "f", "action": action, "targets": [*NODES], "evidence": "seen"}
            witness.see(record("nemesis", "info", "pause", value=value))
        service.suffer()
        if killed_s:
            await asyncio.sleep(killed_s - 10)
            clients.mark_killed([0])

    clients = Interpreter(
        connect=lambda _, client: service.connect(f"client-{client}"),
        nodes=NODES,
        threads=2,
        record=record,
        clock=clock,
    )
    calls = RecordedCalls(record, clock, "", 3000)
    probes = Probes(service, {node: name for name, node in NODE_OF.items()}, calls)
    witness = Witness(clients, probes, ControlLocks(clients, service, calls, probes, PROMISES, 5), lambda: NODES)
    clients.supervise(witness.admits, witness.see)
    await witness.begin()
    record("nemesis", "info", "phase", value={"name": "main", "clients": 2, "nodes": 3})
    await asyncio.gather(faults(), clients.run(scripted([acquire(1, 0, instance), acquire(rival_s, 1), *releases])))
    await witness.conclude([0, 1])
    assert await witness.close() is None
    return events


def judged(service, releases=(), killed_s=0, instance=0, rival_s=12):
    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        events = runner.run(perform(service, releases, killed_s, instance, rival_s))
    return checker.check(events, ["mutual-exclusion"], Options(promises=PROMISES)).claims["mutual-exclusion"]


RELEASES = {
    "rival first": [release(12.1, 1), release(13, 0)],
    "holder first": [release(12.1, 0), release(13, 1)],
    "never": [],
}


@pytest.mark.parametrize("releases", RELEASES.values(), ids=RELEASES)
@pytest.mark.parametrize(("silent", "refusing"), [(None, ["n1", "n3"]), ("n3", ["n1"])])
def test_the_nodes_that_disagree_are_found_however_the_workload_releases(releases, silent, refusing):
    service = Service("stale replica", connections=2, silent=silent)
    [finding] = judged(service, releases).findings
    assert finding.verdict == "invalid"
    assert (finding.data["witness"]["granted_by"], finding.data["witness"]["refused_by"]) == (["n2"], refusing)
    assert not service.owners


@pytest.mark.parametrize("releases", RELEASES.values(), ids=RELEASES)
@pytest.mark.parametrize(("connections", "verdict"), [(1, "invalid"), (2, "valid")])
def test_a_deleted_grant_is_reported_if_the_control_lock_shares_its_session(releases, connections, verdict):
    assert judged(Service("deleted", connections=connections), releases).verdict == verdict


@pytest.mark.parametrize("checks_owner", [True, False])
@pytest.mark.parametrize("delay_s", [0, *(hundredths / 100 for hundredths in range(54, 64)), 15])
def test_an_ended_session_stays_exempt_whenever_a_lock_delay_ends(delay_s, checks_owner):
    result = judged(Service("expired", delay_s=delay_s, checks_owner=checks_owner), RELEASES["holder first"])
    assert (result.verdict, len(result.excused)) == ("valid", 1)


@pytest.mark.parametrize(("damage", "verdict"), [("deleted", "invalid"), ("expired", "valid")])
def test_each_instance_of_an_adapter_has_its_own_session(damage, verdict):
    assert judged(Service(damage), instance=2).verdict == verdict


@pytest.mark.parametrize(
    ("damage", "connections", "verdict"),
    [("expired", 1, "valid"), ("deleted", 1, "invalid"), ("expired", 2, "unknown")],
)
def test_the_control_lock_decides_a_loss_that_shows_long_after_its_outage(damage, connections, verdict):
    assert judged(Service(damage, connections=connections), rival_s=90).verdict == verdict


def test_a_script_whose_rival_waits_for_the_late_release_goes_on():
    service = Service("expired")
    assert judged(service, [release(12.1, 0, id="late"), release(0, 1, after=("late",))]).verdict == "valid"
    assert not service.owners


def test_a_holder_may_be_killed_while_its_release_is_postponed():
    assert judged(Service("expired"), RELEASES["holder first"], killed_s=12.5).verdict == "valid"


@pytest.mark.parametrize(("connections", "exempt"), [(1, 0), (2, 1)])
def test_the_control_lock_shows_that_a_correct_run_was_not_blind(connections, exempt):
    sight = judged(Service(None, connections=connections), [release(13, 0)]).sight["pause"]
    assert (sight.challenged, sight.exempt) == (1, exempt)
