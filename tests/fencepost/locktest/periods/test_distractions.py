"""Nothing that excuses a correct cluster hides a defect: irrelevant faults, CPU starvation, or a node that may exit."""

import asyncio
import tempfile
from pathlib import Path

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from checker.history import NEMESIS
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from tests.fencepost.locktest.periods.model_cluster import HARMLESS, NODES, Model
from tests.fencepost.locktest.periods.test_availability import TABLE, Heartbeats, NodeOnceMissesItsProbe, fuzz
from tests.fencepost.locktest.stories import without_docker  # noqa: F401

pytestmark = pytest.mark.slow
#: The periods of each search. An exit ends its period early, so a defect may show only in a later one.
PERIODS = 4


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
few = settings(max_examples=3, deadline=None, phases=[Phase.explicit, Phase.generate])


def exit_code(model, kinds, seed, **stalls):
    distracted = type(model.__name__, (Starves, Exits, model), stalls)
    with tempfile.TemporaryDirectory() as store:
        return fuzz(distracted, store, PERIODS, seed, kinds=("kill", *kinds))[0]["exit_code"]


@pytest.mark.parametrize("model", [model for model, _, claims, _ in TABLE if claims])
@few
@given(distractions=DISTRACTIONS)
def test_no_defect_passes(model, distractions):
    assert exit_code(model, **distractions) in (1, 2)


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


@pytest.mark.parametrize("model", [Model, *(model for model, _, claims, _ in TABLE if "recovery" in claims)])
def test_an_exit_in_the_same_period_neither_hides_an_outage_nor_is_one(model, tmp_path):
    result, _ = fuzz(type(model.__name__, (ExitsInEachPeriod, model), {}), tmp_path / "store", 3)
    assert result["exit_code"] in ((0,) if model is Model else (1, 2))


class AnExitStopsAll(Exits, Model):
    def serves(self, node, client):
        return not self.exited and super().serves(node, client)


def test_an_exit_excuses_only_its_own_node(tmp_path):
    result, _ = fuzz(AnExitStopsAll, tmp_path / "store", 5, kinds=("kill", "disk-full"))
    assert (result["exit_code"], [bug["claim"] for bug in result["failures"]]) == (1, ["recovery"])


class NodeOnceSpins(Starves, NodeOnceMissesItsProbe):
    def healed(self, fault):
        super().healed(fault)
        if self.number == 1:
            self.starved, self.starved_s = self.stuck[0], 10


class OnceLosesLocksWhileStarved(Starves, Heartbeats):
    starved = "n3"

    @property
    def starved_s(self):
        return 6 * (self.number == 1)

    def elected(self):
        if (self.number, self.term) == (1, 2):
            self.locks.clear()


@pytest.mark.parametrize(("model", "code"), [(NodeOnceSpins, 1), (OnceLosesLocksWhileStarved, 2)])
def test_another_cluster_settles_no_race_and_its_history_stays(model, code, tmp_path):
    result, _ = fuzz(model, tmp_path / "store", 2)
    assert result["exit_code"] == code
    assert list(Path(result["folder"], "cases/search.1.1").glob("history.jsonl*"))
