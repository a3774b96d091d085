"""Which faults an audit requires, and what it counts for each, on runs with stated chances."""

from dataclasses import replace
from itertools import count

import pytest

from checker.chance_counts import FAILOVER, NO_FAULT, ONE_HOLDER, Count, FaultCounts
from checker.verdict import Excused, Results
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.results import fault_rows as rows
from fencepost.results.lock_test import BASICS, State, write_test
from fencepost.results.search_figures import Activity, FaultFigures, SearchFigures
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.results.constructed import INVALID, NOT_PROMISED, OVERLAP, VALID, case, failure, lock_test
from tests.fencepost.suites.made_up_runs import Story
from tests.fencepost.typed import written

CHANCE, BLIND, UNPROMISED = (
    FaultCounts(1, 1, {ONE_HOLDER: calls}) for calls in (Count(1), Count(blind=1), Count(blind=1, unpromised=1))
)
BASIC = {"kill": CHANCE, "partition": CHANCE, "pause": CHANCE}
OF_CLIENTS = [rows.CLIENT_KILLS, rows.CLIENT_PAUSES]
RESTARTS = {"promises": {"survives": ["restart"]}}
HELD, BROKEN = ({"guarantees": {OVERLAP: state}} for state in (State.HELD, State.BROKEN))


@pytest.fixture
def stored(tmp_path):
    """A function that stores a run with a fault for each kind in `chances`. The runs are named 1, 2 and so on."""
    names = count(1)

    def store(chances, *, nodes=3, target="n1", has_leader=True, overlap=VALID, library=None, scenario=CALM):
        run, story = RunFolder(tmp_path / str(next(names))), Story()
        for client in range(1, nodes):
            story.grant(0.1, client, f"k{client}")
        for position, kind in enumerate(kind for kind in chances if kind not in (FAILOVER, NO_FAULT)):
            story.fault(kind, 1 + 2 * position, 2 + 2 * position, target)
        run.path.mkdir()
        written(run.history, story.events())
        if not has_leader:
            run.history.write_text(run.history.read_text().replace('"leader"', '"note"'))
        write_json(run.results, Results({OVERLAP: overlap, "available": VALID}, {}, {}, 0, chances=chances).to_dict())
        write_json(run.versions, {"library": library})
        run.scenario.write_text(scenario)
        return run

    return store


@pytest.fixture
def tested(tmp_path):
    """A function that stores a test, whose cases are runs of `stored`."""

    def store(*cases, scenario="library: redis-py", **fields):
        write_test(run := RunFolder(tmp_path), lock_test(*cases, **fields))
        run.scenario.write_text(f"{scenario}\ntest: {{}}\n")
        return run

    return store


MISSING = {
    "a cluster": (BASIC, {}, []),
    "no partition": ({"kill": CHANCE, "pause": CHANCE}, {}, [rows.PARTITIONS]),
    "only followers": (BASIC, {"target": "n2"}, ["leader kills", "leader partitions", "leader pauses"]),
    "no known leader": (BASIC, {"target": "n2", "has_leader": False}, []),
    "a blind kill": (BASIC | {"kill": BLIND}, {}, [rows.KILLS]),
    "a blind kill beside two holders": (BASIC | {"kill": BLIND}, {"overlap": INVALID}, []),
    "an unpromised kill": (BASIC | {"kill": UNPROMISED}, {}, []),
    "a blind failover": (BASIC | {FAILOVER: BLIND}, {}, [rows.FAILOVERS]),
    "a blind stop": (BASIC | {"stop": BLIND}, {}, []),
    "a blind stop that it must survive": (BASIC | {"stop": BLIND}, {"library": RESTARTS}, [rows.STOPS]),
    "one node": ({"kill": CHANCE}, {"nodes": 1}, []),
    "one node that never had a chance": ({"kill": UNPROMISED}, {"nodes": 1}, [rows.KILLS]),
    "a library": ({"pause": CHANCE}, {"nodes": 1, "library": {"name": "x"}}, OF_CLIENTS),
    "one that survives restarts": ({"pause": CHANCE}, {"nodes": 1, "library": RESTARTS}, [rows.KILLS, *OF_CLIENTS]),
}


@pytest.mark.parametrize("name", MISSING)
def test_which_faults_are_missing(stored, name):
    chances, facts, missing = MISSING[name]
    assert FaultTable([stored(chances, **facts)]).missing() == missing


@pytest.mark.parametrize(
    "scenario", ["library: filelock\nsystem: files", "library: redis-py\nplace: existing\nservers: ['db:6379']"]
)
def test_no_kill_is_required_of_a_server_that_cannot_be_killed(stored, scenario):
    scenario += "\nworkload: {steps: [{client: 0, do: acquire}]}"
    assert FaultTable([stored({"pause": CHANCE}, nodes=1, library=RESTARTS, scenario=scenario)]).missing() == OF_CLIENTS


def test_earlier_rules_needed_no_chance_and_no_restart(stored):
    table = FaultTable([stored({"pause": BLIND}, nodes=1, library=RESTARTS)], rules=1)
    assert (table.missing(), table.chances, table.rows[rows.PAUSES].on_leader) == (OF_CLIENTS, {}, None)
    assert table.rows[rows.PAUSES].cells[ONE_HOLDER].state is State.HELD


def test_an_added_test_on_a_cluster_raises_no_demand_on_a_single_server(stored, tested):
    own = stored({"kill": CHANCE}, nodes=1, library=RESTARTS)
    stored({"kill": CHANCE, "pause": BLIND}, target="n2")
    table = FaultTable([own, tested(case(State.HELD, folder="2", **HELD), is_added=True)])
    assert (table.missing(), table.unchallenged()) == (OF_CLIENTS, [])


@pytest.mark.parametrize(
    ("scenario", "has_cluster"),
    [
        ("library: etcd3gw", True),
        ("library: redis-py", False),
        ("library: etcd3gw\nsystem: own:System", False),
        ("library: etcd3gw\nsystem: etcd\ncompose: compose.yaml", False),
    ],
)
def test_only_a_shipped_cluster_is_known_without_its_runs(tested, scenario, has_cluster):
    assert FaultTable([tested(scenario=scenario)]).has_cluster == has_cluster


@pytest.mark.parametrize(
    ("rerun", "state"),
    [
        (case(State.BROKEN, folder="2", **BROKEN), State.BROKEN),
        (case(State.BROKEN, folder="2", disturbed=True, **BROKEN), State.NOT_EXERCISED),
        (case(State.BROKEN, **BROKEN), State.NOT_EXERCISED),
        (case(State.HELD, folder="2", **HELD), State.NOT_EXERCISED),
    ],
)
def test_a_rerun_adds_only_its_own_violation(stored, tested, rerun, state):
    stored({"kill": BLIND})
    stored({"kill": CHANCE})
    facts = {"reruns": [rerun], "failures": [failure(OVERLAP, folder="1")], "chances": {"kill": CHANCE}}
    table = FaultTable([tested(case(State.HELD, folder="1", **HELD), **facts)])
    assert (table.rows[rows.KILLS].state, table.rows[rows.KILLS].times) == (state, 1)
    assert table.count(rows.KILLS).chances == (state is State.BROKEN)


def test_a_failed_basic_check_fails_the_row_without_faults(stored, tested):
    stored({"kill": CHANCE})
    table = FaultTable([tested(case(State.HELD, folder="1"), case(State.BROKEN), failures=[failure(BASICS)])])
    assert table.rows[rows.NO_FAULT].state is State.BROKEN


@pytest.mark.parametrize("outage_s", [None, 7])
def test_a_search_states_its_figures_and_a_kept_period_decides_its_row(stored, tested, outage_s):
    stored({"kill": CHANCE})
    activity = Activity(1, [], [], [], [], {"kill": FaultFigures(40, 9, outage_s, [])})
    search = SearchFigures(0, 9, 1, 900, 41, 0, 0, 0, {"kill": 40}, {}, activity)
    periods = case(State.HELD, folder="1", **HELD), case(State.BROKEN, **BROKEN)
    row = FaultTable([tested(*periods, search=search)]).rows[rows.KILLS]
    assert (row.times, row.on_leader, row.outage_s, row.state) == (40, 9, outage_s or 0, State.HELD)


@pytest.mark.parametrize(("result", "others"), [(VALID, State.HELD), (NOT_PROMISED, None)])
def test_a_known_limit_of_one_fault_leaves_the_others_their_pass(stored, result, others):
    during_the_kill = Excused("server restart", "two holders", "k", (1,), 1.2, 1.5, 1, 2)
    table = FaultTable([stored(BASIC, overlap=replace(result, excused=(during_the_kill,)))]).to_dict()
    assert [table[name]["guarantees"].get(ONE_HOLDER) for name in (rows.KILLS, rows.PAUSES)] == [
        State.NOT_PROMISED,
        others,
    ]


@pytest.mark.parametrize(
    ("counts", "state"),
    [
        (FaultCounts(1, reused=1), State.HELD),
        (replace(BLIND, reused=0), State.HELD),
        (FaultCounts(1), State.NOT_EXERCISED),
    ],
)
def test_availability_needs_a_lock_that_was_in_use_across_the_fault(stored, counts, state):
    assert FaultTable([stored({"kill": counts})]).rows[rows.KILLS].state is state


def test_a_fault_without_evidence_of_its_effect_is_not_counted(stored):
    run = stored({"kill": CHANCE})
    lines = run.history.read_text().replace('"injected"', '"inject"').replace(',"evidence":"seen"', "")
    run.history.write_text(lines)
    assert rows.KILLS not in FaultTable([run]).to_dict()


def test_a_test_of_the_suite_itself_raises_the_demands(stored, tested):
    assert FaultTable([stored({"kill": CHANCE}, nodes=1), tested(scenario="library: etcd3gw")]).has_cluster
