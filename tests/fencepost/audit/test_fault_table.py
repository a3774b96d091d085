"""The table blames a fault only for what it can have caused, and counts only faults that took effect."""

import json

import msgspec
import pytest

import checker
from checker.chance_counts import ONE_HOLDER, Count, FaultCounts
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.gates.audit.fault_table import Cell, FaultTable
from fencepost.gates.audit.overview import Overview
from fencepost.results.lock_test import CaseResult, Failure, LockTestResult, State
from fencepost.results.search_figures import SearchFigures
from fencepost.scenario import load
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.report.renewing import two_holders

FAILED, SHARED = Cell(State.BROKEN), Cell(State.BROKEN, shared=True)


def stored(path, faults, repro=""):
    """Store a run with two holders from 5 s on. `faults` has the start of each kind; a clock jump takes no effect."""
    run, script = RunFolder(path), two_holders((2, 4))
    for kind, at_s in faults.items():
        for action in ("inject", "skipped" if kind == "clock" else "injected"):
            script.note(at_s, kind, fault=kind, action=action, targets=["c"], evidence="seen")
    path.mkdir(exist_ok=True)
    run.history.write_bytes(msgspec.json.Encoder().encode_lines(script.events))
    run.results.write_text(json.dumps(checker.check(script.events, ["mutual-exclusion"]).to_dict()))
    run.repro.write_text(CALM + repro)
    return run


def table_of(test, path):
    (path / "test.json").write_bytes(msgspec.json.encode(test))
    (path / "scenario.yaml").write_text("library: etcd3gw\ntest: {}\n")
    return FaultTable([RunFolder(path)])


@pytest.mark.parametrize(
    ("faults", "repro", "cells"),
    [
        ({"kill": 1, "pause": 9, "clock": 2}, "", {"node kills": FAILED}),
        ({"kill": 9}, "", {"no fault": FAILED}),
        ({"kill": 1, "pause": 3}, "", {"node kills": SHARED, "node pauses": SHARED}),
        ({"kill": 1, "pause": 3}, "reproduces: {needs: [pause]}", {"node pauses": FAILED}),
    ],
)
def test_a_violation_counts_for_the_faults_that_may_have_caused_it(tmp_path, faults, repro, cells):
    table = FaultTable([stored(tmp_path, faults, repro)])
    assert {name: row.cells["one holder"] for name, row in table.rows.items() if row.cells} == cells
    assert "clock jumps" not in table.to_dict()


def test_the_story_of_a_tests_bug_clears_the_other_faults_of_its_case(tmp_path):
    stored(tmp_path / "case", {"kill": 1, "pause": 3})
    stored(tmp_path / "story", {"pause": 3}, "reproduces: {needs: [pause]}")
    case = CaseResult("both", "", "", State.BROKEN, guarantees={"mutual-exclusion": State.BROKEN}, folder="case")
    failure = Failure("mutual-exclusion", None, "", "", ("both",), "story")
    rows = table_of(LockTestResult("lock", "", "", 1, 1, "", {}, [failure], [], [], {}, [case]), tmp_path).rows
    assert (rows["node kills"].cells, rows["node pauses"].cells) == ({}, {"one holder": FAILED})


@pytest.mark.parametrize(("same_bug", "cells"), [(True, {}), (False, {"one holder": SHARED})])
def test_a_story_speaks_for_the_other_symptoms_of_its_bug_only(tmp_path, same_bug, cells):
    stored(tmp_path / "case", {"client-kill": 1, "kill": 3})
    stored(tmp_path / "story", {"kill": 3}, "reproduces: {needs: [kill]}")
    case = CaseResult("both", "", "", State.BROKEN, guarantees={"mutual-exclusion": State.BROKEN}, folder="case")
    other, reduced = (Failure("mutual-exclusion", None, "", "", ("both",), folder) for folder in ("case", "story"))
    failures = [msgspec.structs.replace(reduced, also=(other,))] if same_bug else [other, reduced]
    rows = table_of(LockTestResult("lock", "", "", 1, 1, "", {}, failures, [], [], {}, [case]), tmp_path).rows
    assert rows["client kills"].cells == cells


@pytest.mark.parametrize(("kept", "shown"), [(State.HELD, "not tested"), (State.BROKEN, "undecided*")])
def test_a_search_counts_the_faults_of_the_periods_that_it_deleted(tmp_path, kept, shown):
    search = SearchFigures(0, 9, 1, 900, 41, 0, 0, 0, {"kill": 40, "crash-loop": 1}, {})
    period = CaseResult("period", "faults", "", kept, guarantees={"mutual-exclusion": kept})
    test = LockTestResult("lock", "", "", 0, 1, "", {}, [], [], [], {}, [period], search=search)
    table = table_of(test, tmp_path)
    assert Overview(table).worded().rows[1] == ["node kills", "41", shown]
    assert "node kills" in table.missing()
    assert list(FaultTable([RunFolder(tmp_path)], rules=1).missing()) == ["partitions", "node pauses"]


OWN = "{id: own, client: 0, do: acquire, lease: 9s}"
RIVAL = "{after: hit.healed, client: 1, do: acquire, retry: 1s}"
FREE = "{after: hit.healed, at: 2s, client: 0, do: release}"
ALL = {"one holder", "tokens grow", "true answers", "serves again"}


def simulated(path, steps, fault, nodes=3):
    path.mkdir(exist_ok=True)
    run = RunFolder(path)
    nemesis = f"[{{id: hit, fault: {fault}, after: own, at: 1s, for: 1s}}]"
    workload = f"{{steps: [{', '.join(steps)}]}}"
    run.scenario.write_text(f"place: sim\nnodes: {nodes}\nworkload: {workload}\nnemesis: {nemesis}")
    done = simulate(load(run.scenario))
    run.history.write_bytes(msgspec.json.Encoder().encode_lines(done.events))
    run.results.write_text(json.dumps(done.results.to_dict()))
    return run


@pytest.mark.parametrize(
    ("steps", "fault", "passed"),
    [
        ([OWN, RIVAL, FREE], "kill, target: n3", ALL),
        ([OWN, RIVAL, FREE], "client-pause, target: client-0", ALL),
        ([OWN, FREE], "kill, target: n3", ALL - {"one holder"}),
        ([OWN, RIVAL, FREE], "client-pause, target: client-1", set()),
        ([OWN, "{client: 0, do: release}", RIVAL], "kill, target: n3", ALL - {"one holder"}),
        ([OWN.replace("9s", "500ms"), RIVAL], "kill, target: n3", ALL - {"one holder"}),
    ],
    ids=["contested", "holder", "no rival", "idle client", "released", "expired"],
)
def test_a_cell_passes_only_if_its_fault_met_what_could_violate_it(tmp_path, steps, fault, passed):
    run = simulated(tmp_path, steps, fault)
    table = FaultTable([run])
    [row] = table.to_dict().values()
    assert {column for column in ALL if row["guarantees"][column] != "not exercised"} == passed
    assert ("node kills" in table.missing()) == ("one holder" not in passed or "client" in fault)
    [released] = FaultTable([run], rules=1).to_dict().values()
    assert set(released["guarantees"].values()) == {"held"}


@pytest.mark.parametrize(
    ("failovers", "missing"),
    [(Count(chances=1, blind=4), True), (Count(blind=5, timeout_s=40), True), (Count(blind=5, unpromised=5), False)],
    ids=["only in deleted periods", "blind", "unpromised"],
)
def test_a_failover_needs_a_chance_in_a_stored_history_if_the_lock_promises_to_survive_it(tmp_path, failovers, missing):
    counts = {"kill": Count(chances=9), "failover": failovers}
    chances = {kind: FaultCounts(40, 40, {ONE_HOLDER: count}) for kind, count in counts.items()}
    search = SearchFigures(0, 9, 1, 900, 41, 0, 0, 0, {"kill": 40}, {})
    simulated(tmp_path / "kept", [OWN, RIVAL, FREE], "kill, target: follower")
    period = CaseResult("period", "faults", "", State.HELD, folder="kept", guarantees={"mutual-exclusion": State.HELD})
    test = LockTestResult("lock", "", "", 0, 1, "", {}, [], [], [], {}, [period], search=search, chances=chances)
    table = table_of(test, tmp_path)
    assert table.rows["node kills"].cells["one holder"].state is State.HELD
    assert table.unchallenged() == ["failovers"] * missing
