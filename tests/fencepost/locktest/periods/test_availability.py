"""Searches on models of broken and correct clusters: variants of each kind of defect in the table of `test_table`."""

import asyncio
import json
import math
import tempfile
from pathlib import Path

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from checker.history import NEMESIS
from cluster.systems.base import Outcome
from fencepost.results import of_test
from fencepost.results.lock_test import EXPIRY, FULL_CRASH, read_test
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from tests.fencepost import typed
from tests.fencepost.locktest.periods.model_cluster import CALL_S, ERROR, HARMLESS, NODES, Model
from tests.fencepost.locktest.periods.model_defects import UNTIL_CRASH, ElectionRepeatsTokens, KeepsLocksInMemory, run
from tests.fencepost.locktest.periods.scripted_search import adapter
from tests.fencepost.locktest.second_opinion import HANG, NOT_BACK, OUTAGE, OVERLAP, TOKEN
from tests.fencepost.locktest.stories import without_docker  # noqa: F401
from tests.sampling import first_quick


class SlowFailover(Model):
    timeout_s = 22


class SlowFailoverWithoutProbe(SlowFailover):
    has_probe = False


class NodeNeverReturns(Model):
    stuck = ()

    def healed(self, fault):
        self.stuck = self.stuck or fault.targets[:1]

    def is_up(self, node):
        return node not in self.stuck and super().is_up(node)


class NodeOnceNeverReturns(NodeNeverReturns):
    def is_up(self, node):
        return super().is_up(node) if self.number == 1 else Model.is_up(self, node)


class NodeOnceMissesItsProbe(NodeOnceNeverReturns):
    async def probe(self):
        if not (missing := [node for node in NODES if not self.is_up(node)]):
            return await super().probe()
        await asyncio.sleep(40)
        return {"seconds": 40, "error": "not ready after 40 s", "missing": missing}


class NodeReturnsWithErrors(NodeNeverReturns):
    """It votes again, but fails every call."""

    is_up = Model.is_up

    def serves(self, node, client):
        return node not in self.stuck and super().serves(node, client)


class NodeReturnsAndHangs(NodeReturnsWithErrors):
    """The calls that met the fault never end, so that its clients make no others."""

    async def acquire(self, node, *call, **terms):
        if node in self.stuck or not self.is_up(node):
            await asyncio.sleep(3600)
        return await super().acquire(node, *call, **terms)


class NeverFailsOver(Model):
    """Only the first leader can lead, and calls wait for it."""

    async def elect(self):
        pass

    async def acquire(self, *call, **terms):
        while not self.is_up(self.leader):
            await asyncio.sleep(1)
        return await super().acquire(*call, **terms)


class CircuitBreaker(Model):
    """After an error, each of these clients fails for a minute."""

    clients = range(100)

    def __init__(self, number):
        super().__init__(number)
        self.open_until_s = {}

    def serves(self, node, client):
        if self.now_s < self.open_until_s.get(client, 0):
            return False
        if not (served := super().serves(node, client)) and client in self.clients:
            self.open_until_s[client] = self.now_s + 60
        return served


class OneClientNeverReconnects(Model):
    term_at_start = 1

    def serves(self, node, client):
        return super().serves(node, client) and (client != 23 or self.term == self.term_at_start)


class RecoversEverMoreSlowly(Model):
    """Each outage after healing is less than twice the previous one."""

    outage_s, silent_until_s = 15, 0

    def healed(self, fault):
        self.outage_s *= 1.5
        self.silent_until_s = self.now_s + self.outage_s

    def serves(self, node, client):
        return self.now_s >= self.silent_until_s and super().serves(node, client)


class NeverExpires(Model):
    def expiry_s(self, lease_s):
        return math.inf


class ExpiresTenTimesLate(Model):
    def expiry_s(self, lease_s):
        return super().expiry_s(10 * lease_s)


class StarvesWhileLeasesEnd(Model):
    """A correct cluster that has no CPU to end leases for the first 20 s in which their keys are demanded."""

    has_starved = False

    async def phases(self, scenario, record, clock, earlier):
        async with asyncio.TaskGroup() as group:
            if scenario.name.endswith(".expiry") and not self.has_starved:
                self.has_starved = True
                for lock in self.locks.values():
                    lock.end_s = max(lock.end_s, self.now_s + 20)
                group.create_task(self.starve(record))
            await super().phases(scenario, record, clock, earlier)

    async def starve(self, record):
        for _ in range(20):
            await asyncio.sleep(1)
            record(NEMESIS, "info", "busy", value={"ms": 1000, "node": self.leader})


class NeverExpiresAndStarves(NeverExpires, StarvesWhileLeasesEnd):
    pass


class StarvesUnderLoad(Model):
    """A correct cluster that lacks CPU until the load ends. Its clients wait for a leader, as ZooKeeper's do."""

    async def phases(self, scenario, record, clock, earlier):
        self.is_loaded = True
        starving = asyncio.create_task(self.starve(record))
        await super().phases(scenario, record, clock, earlier)
        starving.cancel()

    async def starve(self, record):
        while await asyncio.sleep(1, self.is_loaded):
            record(NEMESIS, "info", "busy", value={"ms": 1000, "node": "n1"})

    async def probe(self):
        self.is_loaded = False
        return await super().probe()

    async def acquire(self, *call, **terms):
        while (outcome := await super().acquire(*call, **terms)) is ERROR:
            pass
        return outcome

    async def release(self, *call, **terms):
        while (outcome := await super().release(*call, **terms)) is ERROR:
            pass
        return outcome


class StarvesAndOnceKeepsAReleasedKey(StarvesUnderLoad):
    """In the first cluster, a contender leaves a claim behind after an election. A clean repeat says nothing of it."""

    contended, blocked = frozenset(), None

    async def acquire(self, node, client, key, *more, **terms):
        if key == self.blocked:
            return await asyncio.sleep(CALL_S, Outcome("fail", error="held"))
        outcome = await super().acquire(node, client, key, *more, **terms)
        if outcome.error == "held" and key in self.contended:
            self.blocked = self.blocked or (key if self.number == 1 and self.term > 1 else None)
        return outcome

    async def release(self, node, client, key, *more, **terms):
        self.contended |= {key}
        return await super().release(node, client, key, *more, **terms)


class Heartbeats(Model):
    """A correct lock that its client renews in the background, until it calls release or exits."""

    lease = "renewed"

    def __init__(self, number):
        super().__init__(number)
        self.renewed = set()

    async def phases(self, *arguments):
        self.renewed.clear()
        beating = asyncio.create_task(self.beat())
        await super().phases(*arguments)
        beating.cancel()

    async def beat(self):
        while await asyncio.sleep(1, True):
            for lock in self.locks.values():
                if lock.token in self.renewed:
                    lock.end_s = max(lock.end_s, self.expiry_s(lock.lease_s))

    async def acquire(self, *call, **terms):
        if (outcome := await super().acquire(*call, **terms)).type == "ok":
            self.renewed.add(outcome.value["token"])
        return outcome

    async def release(self, node, client, key, token):
        self.renewed.discard(token)
        return await super().release(node, client, key, token)


class HeartbeatsWithSlowFailover(Heartbeats, SlowFailover):
    pass


class HeartbeatOutlivesAFailedRelease(Heartbeats):
    release = Model.release


class ElectionLosesLeases(Model):
    def elected(self):
        for lock in self.locks.values():
            lock.end_s = math.inf


class ElectionOnceLosesLeases(ElectionLosesLeases):
    def elected(self):
        if self.number == 1:
            super().elected()


class ElectionLosesGrants(Model):
    def elected(self):
        self.locks.clear()


class ReleaseHangs(Model):
    """One such call in each cluster never returns."""

    call, has_hung = "release", False

    async def connect(self, node, client):
        connection = await super().connect(node, client)
        usual = getattr(connection, self.call)

        async def hanging(*arguments, **terms):
            if self.term > 1 and not self.has_hung:
                self.has_hung = True
                await asyncio.sleep(3600)
            return await usual(*arguments, **terms)

        setattr(connection, self.call, hanging)
        return connection


class AcquireHangs(ReleaseHangs):
    call = "acquire"


class RenewalHangs(ReleaseHangs):
    call, renews = "renew", True


class RenewalsFail(Model):
    """After the first election, this call raises for good at these nodes."""

    call, nodes, outcome, renews = "renew", NODES, ERROR, True

    async def connect(self, node, client):
        connection = await super().connect(node, client)
        usual = getattr(connection, self.call)

        async def failing(*arguments, **terms):
            is_broken = self.term > 1 and node in self.nodes
            return await (asyncio.sleep(CALL_S, self.outcome) if is_broken else usual(*arguments, **terms))

        setattr(connection, self.call, failing)
        return connection


class RenewalsFailAtOneNode(RenewalsFail):
    nodes = ("n3",)


class RenewalsAreRefused(RenewalsFail):
    outcome = Outcome("fail", error="not-held")


class ReleasesFail(RenewalsFail):
    call = "release"


class QuestionsFail(RenewalsFail):
    call, asks = "lost", True


class StaleConnections(Model):
    """A correct cluster. Once the load has ended, each client's next call fails."""

    stale, renews, asks = frozenset(), True, True

    async def probe(self):
        self.stale = set(range(24))
        return await super().probe()

    def healed(self, fault):
        self.stale = frozenset()

    def serves(self, node, client):
        is_stale = client in self.stale and self.term > 1
        self.stale -= {client}
        return not is_stale and super().serves(node, client)


class NodeRejoinsLate(NodeReturnsWithErrors):
    back_s = math.inf

    def healed(self, fault):
        super().healed(fault)
        self.back_s = min(self.back_s, self.now_s + 50)

    def serves(self, node, client):
        return Model.serves(self, node, client) if self.now_s > self.back_s else super().serves(node, client)


class NodeOnceRejoinsLate(NodeRejoinsLate):
    def healed(self, fault):
        if self.number == 1:
            super().healed(fault)


class ExpiresFiveTimesLate(Model):
    def expiry_s(self, lease_s):
        return super().expiry_s(5 * lease_s)


#: A cluster, the periods that it gets, the claims that it violates, and what the second opinion notices.
TABLE = [
    (Model, 2, set(), set()),
    (StaleConnections, 1, set(), set()),
    (SlowFailover, 3, set(), set()),
    (SlowFailoverWithoutProbe, 3, set(), set()),
    (NodeNeverReturns, 1, {"recovery"}, {OUTAGE}),
    (StarvesWhileLeasesEnd, 4, set(), set()),
    (StarvesUnderLoad, 2, set(), set()),
    (Heartbeats, 2, set(), set()),
    (HeartbeatsWithSlowFailover, 1, set(), set()),
    (HeartbeatOutlivesAFailedRelease, 1, {"available"}, set()),
    (NodeOnceMissesItsProbe, 1, {"recovery"}, {OUTAGE, NOT_BACK}),
    (NodeReturnsWithErrors, 1, {"recovery"}, {OUTAGE}),
    (NodeReturnsAndHangs, 1, {"available", "timely"}, {HANG, OUTAGE}),
    (NeverFailsOver, 1, {"recovery"}, set()),
    (CircuitBreaker, 1, {"available"}, {OUTAGE}),
    (OneClientNeverReconnects, 1, {"recovery"}, {OUTAGE}),
    (RecoversEverMoreSlowly, 3, {"recovery"}, {OUTAGE}),
    (NeverExpires, 1, {"available"}, set()),
    (NeverExpiresAndStarves, 1, {"available"}, set()),
    (ExpiresTenTimesLate, 1, {"available"}, set()),
    (ElectionOnceLosesLeases, 1, {"available"}, set()),
    (ElectionLosesLeases, 1, {"available"}, set()),
    (ElectionLosesGrants, 2, {"mutual-exclusion"}, {OVERLAP}),
    (KeepsLocksInMemory, UNTIL_CRASH, {"mutual-exclusion", "answers"}, {OVERLAP}),
    (ElectionRepeatsTokens, 2, {"fencing"}, {TOKEN}),
    (ReleaseHangs, 2, {"available"}, {HANG}),
    (AcquireHangs, 2, {"available"}, {HANG}),
    (RenewalHangs, 2, {"available"}, {HANG}),
    (NodeOnceNeverReturns, 1, {"recovery"}, {OUTAGE}),
    (NodeRejoinsLate, 1, {"recovery"}, {OUTAGE}),
    (RenewalsFail, 1, {"recovery"}, set()),
    (RenewalsFailAtOneNode, 1, {"recovery"}, set()),
    (RenewalsAreRefused, 1, {"answers"}, set()),
    (QuestionsFail, 1, {"recovery"}, set()),
    (ReleasesFail, 1, {"recovery"}, set()),
]


def fuzz(model, store, periods=1, seed=1, **settings):
    options = "--seeds", f"{seed}..{seed + periods - 1}", "--json", "--store", store
    lock = adapter(renews=model.renews, asks=model.asks, lease=model.lease)
    done, noticed = run(model, "fuzz", lock, *options, **settings)
    return json.loads(done.stdout), noticed


@pytest.mark.parametrize(
    ("model", "periods", "claims", "items"), first_quick([pytest.param(*row, id=row[0].__name__) for row in TABLE], 1)
)
def test_fuzz(model, periods, claims, items, tmp_path):
    result, noticed = fuzz(model, tmp_path / "store", periods)
    assert {part["claim"] for bug in result["failures"] for part in (bug, *bug["also"])} == claims
    assert (result["exit_code"], noticed) == (1 if claims else 0, items)
    assert EXPIRY not in result["not_tested"]
    for bug in result["failures"]:
        assert typed.fencepost("check", Path(result["folder"], bug["folder"])).returncode == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("model", "line"), [(NodeRejoinsLate, "recovery: 80s"), (ExpiresFiveTimesLate, "expiry_factor")]
)
def test_a_slow_cluster_gets_one_entry_with_the_line_that_declares_it(model, line, tmp_path):
    (bug,) = fuzz(model, tmp_path / "store")[0]["failures"]
    assert line in bug["diagnosis"]["hint"]


@pytest.mark.slow
def test_a_late_rejoin_passes_once_it_is_declared(tmp_path):
    scenario = {"library": str(adapter()), "assumptions": {"recovery": "80s"}, "test": {"search": {"periods": 2}}}
    (tmp_path / "lock.yaml").write_text(json.dumps(scenario))
    done, _ = run(NodeRejoinsLate, "run", tmp_path / "lock.yaml", "--store", tmp_path / "store")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(("model", "code"), [(NodeOnceRejoinsLate, 2), (StarvesAndOnceKeepsAReleasedKey, 1)])
def test_a_symptom_that_no_other_cluster_repeats_is_no_pass_and_fails_if_it_lasts(model, code, tmp_path):
    assert fuzz(model, tmp_path / "store")[0]["exit_code"] == code


@pytest.mark.parametrize(
    ("model", "cut_off_s", "code"),
    first_quick([(NodeNeverReturns, 25, 0), (NodeNeverReturns, 37, 2), (SlowFailoverWithoutProbe, 45, 0)], 2),
)
def test_a_period_that_is_cut_off_is_overdue_only_if_its_current_wait_is(model, cut_off_s, code, tmp_path):
    result, _ = fuzz(model, tmp_path / "store", cut_off=(".1", cut_off_s))
    assert result["exit_code"] == code
    assert EXPIRY in result["not_tested"]
    assert ("search.1.1" in typed.fencepost("explain", result["folder"]).stdout) == bool(code)


@pytest.mark.slow
@pytest.mark.parametrize(("model", "cut_off_s", "code"), [(NeverExpires, 6, 0), (NeverExpires, 20, 2)])
def test_a_demand_that_is_cut_off_keeps_what_it_has_shown(model, cut_off_s, code, tmp_path):
    assert fuzz(model, tmp_path / "store", cut_off=(".expiry", cut_off_s))[0]["exit_code"] == code


@pytest.mark.parametrize(
    ("model", "periods", "code"),
    first_quick([(KeepsLocksInMemory, 1, 0), (KeepsLocksInMemory, UNTIL_CRASH, 1), (Model, UNTIL_CRASH, 0)], 1),
)
def test_a_pass_says_if_the_nodes_never_crashed_together(model, periods, code, tmp_path):
    result, _ = fuzz(model, tmp_path / "store", periods)
    assert (result["exit_code"], FULL_CRASH in result["not_tested"]) == (code, periods < UNTIL_CRASH)


class ForgetsOnceAllAreDown(Model):
    async def heal(self, fault):
        if set(NODES) == set().union(*self.faults.values()):
            self.locks.clear()
        await super().heal(fault)


@pytest.mark.slow
@pytest.mark.parametrize(("cut_off_s", "code"), [(1.4, 3), (8, 1)])
def test_a_crash_of_all_nodes_counts_once_a_lock_held_across_it_is_challenged(cut_off_s, code, tmp_path):
    """With this seed, all nodes are down 1.1 s into the second period."""
    result, _ = fuzz(ForgetsOnceAllAreDown, tmp_path / "store", 2, cut_off=(".2", cut_off_s))
    assert result["exit_code"] == code


class SlowToConnectLater(Model):
    async def acquire(self, *arguments, **named):
        if self.term > 1:
            await asyncio.sleep(max(0, 1.7 - asyncio.get_running_loop().time()))
        return await super().acquire(*arguments, **named)


class SlowAndNeverExpires(SlowToConnectLater, NeverExpires):
    pass


@pytest.mark.parametrize(("model", "code"), first_quick([(SlowToConnectLater, 0), (SlowAndNeverExpires, 1)], 1))
def test_expiry_is_judged_although_the_clients_were_too_slow_to_compete(model, code, tmp_path):
    result, _ = fuzz(model, tmp_path / "store")
    assert (result["exit_code"], EXPIRY in result["not_tested"]) == (code, False)


def test_a_summary_names_expiry_and_the_full_crash_among_many_untested_faults(tmp_path):
    done, _ = fuzz(Model, tmp_path / "store", cut_off=(".1", 5))
    test = read_test(Path(done["folder"]))
    test.not_tested.update(dict.fromkeys("abcdefgh", "a longer search is needed"))
    caveats = " ".join(of_test.result_of(test).caveats)
    assert [name for name in (EXPIRY, FULL_CRASH) if name not in caveats] == []


# Nothing that excuses a correct cluster hides a defect: irrelevant faults, CPU starvation, or a node that may exit.

#: The periods of each search. An exit ends its period early, so a defect may show only in a later one.
PERIODS = 4
#: A crash of all nodes comes later than what the other defects need.
LONGER = {KeepsLocksInMemory: UNTIL_CRASH}


class Starves:
    """For the first `starved_s` of every 10 s, `starved` lacks CPU: a node, or the clients if it is None."""

    starved, starved_s = None, 0

    async def phases(self, scenario, record, clock, earlier):
        task = asyncio.create_task(self.report_stalls(record) if scenario.nemesis else asyncio.sleep(0))
        await super().phases(scenario, record, clock, earlier)
        task.cancel()

    async def report_stalls(self, record):
        while await asyncio.sleep(1, True):
            if self.now_s % 10 < self.starved_s:
                record(NEMESIS, "info", "busy", value={"ms": 1000} | ({"node": self.starved} if self.starved else {}))


class Exits:
    """The first node whose disk was full exits, as it may."""

    exited = None

    async def heal(self, fault):
        await super().heal(fault)
        if fault.kind == "disk-full" and not self.exited:
            self.exited = fault.targets[0]
            self.faults["exit"] = (self.exited,)
            self.record(NEMESIS, "info", "exit", value={"node": self.exited, "says": "exited with code 1"})

    async def probe(self):
        if self.exited:
            return {"seconds": 0, "error": f"{self.exited} is dead", "missing": [self.exited]}
        return await super().probe()


DISTRACTIONS = st.fixed_dictionaries(
    {
        "kinds": st.lists(st.sampled_from(["disk-full", "pause", *HARMLESS]), min_size=1, max_size=3, unique=True),
        "starved": st.sampled_from([*NODES, None]),
        "starved_s": st.sampled_from([6, 3, 10, 0]),
        "seed": st.integers(1, 1000),
    }
)
few = settings(max_examples=2, deadline=None, phases=[Phase.explicit, Phase.generate])


def exit_code(model, kinds, seed, **stalls):
    distracted = type(model.__name__, (Starves, Exits, model), stalls)
    with tempfile.TemporaryDirectory() as store:
        return fuzz(distracted, store, LONGER.get(model, PERIODS), seed, kinds=("kill", *kinds))[0]["exit_code"]


@pytest.mark.slow
@pytest.mark.parametrize("model", [model for model, _, claims, _ in TABLE if claims])
@few
@given(distractions=DISTRACTIONS)
def test_no_defect_passes(model, distractions):
    assert exit_code(model, **distractions) in (1, 2)


@pytest.mark.slow
@pytest.mark.parametrize("model", [Model, Heartbeats])
@few
@given(distractions=DISTRACTIONS)
def test_a_correct_cluster_passes(model, distractions):
    assert exit_code(model, **distractions) == 0


class ExitsInEachPeriod(Exits):
    """When the load ends, the disk of a healthy node fills."""

    async def probe(self):
        if self.term > 1 or getattr(self, "stuck", ()):
            node = next(node for node in NODES if node not in getattr(self, "stuck", ()))
            await self.heal(await self.inject(PlannedFault("full", FaultSpec("disk-full", (node,)), 0, 0, "")))
        return await super().probe()


@pytest.mark.slow
@pytest.mark.parametrize("model", [Model, *(model for model, _, claims, _ in TABLE if "recovery" in claims)])
def test_an_exit_in_the_same_period_neither_hides_an_outage_nor_is_one(model, tmp_path):
    result, _ = fuzz(type(model.__name__, (ExitsInEachPeriod, model), {}), tmp_path / "store", 3)
    assert result["exit_code"] in ((0,) if model is Model else (1, 2))


class AnExitStopsAll(Exits, Model):
    def serves(self, node, client):
        return not self.exited and super().serves(node, client)


@pytest.mark.slow
def test_an_exit_excuses_only_its_own_node(tmp_path):
    result, _ = fuzz(AnExitStopsAll, tmp_path / "store", 10, kinds=("kill", "disk-full"))
    assert (result["exit_code"], [bug["claim"] for bug in result["failures"]]) == (1, ["recovery"])


class NodeOnceSpins(Starves, NodeOnceMissesItsProbe):
    def healed(self, fault):
        super().healed(fault)
        if self.number == 1:
            self.starved, self.starved_s = self.stuck[0], 10


class OnceLosesLocksWhileStarved(Starves, Heartbeats):
    """Loses the first locks of the starved node's clients, once their leases may have ended. Earlier, it is proof."""

    starved, doomed = "n3", frozenset()

    @property
    def starved_s(self):
        return 6 * (self.number == 1)

    def elected(self):
        if (self.number, self.term) == (1, 3):
            asyncio.get_running_loop().call_later(1.5, self.lose)

    def lose(self):
        self.locks = {key: lock for key, lock in self.locks.items() if lock.token not in self.doomed}

    async def acquire(self, node, client, key, *more, **terms):
        outcome = await super().acquire(node, client, key, *more, **terms)
        if (outcome.type, node, self.term) == ("ok", self.starved, 1):
            self.doomed |= {outcome.value["token"]}
        return outcome


@pytest.mark.slow
@pytest.mark.parametrize(("model", "code"), [(NodeOnceSpins, 1), (OnceLosesLocksWhileStarved, 2)])
def test_another_cluster_settles_no_race_and_its_history_stays(model, code, tmp_path):
    result, _ = fuzz(model, tmp_path / "store", 2)
    assert result["exit_code"] == code
    assert list(Path(result["folder"], "cases/search.1.1").glob("history.jsonl*"))
