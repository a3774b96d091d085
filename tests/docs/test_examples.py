"""Scenarios in the pages can be loaded, messages are those that are given, and tables name what there is, all of it and
nothing else."""

from __future__ import annotations

import importlib
from itertools import product
from pathlib import Path

import pytest

import checker
from checker import CLAIMS, search
from checker.claims.coverage import FAULT_KINDS, MINIMUM_KEYS
from cluster import places, quantities, systems
from cluster.places.base import Capability, usable
from cluster.systems.base import Feature
from cluster.systems.lockd import Lockd
from fencepost import scenario
from fencepost.runs.results.outcome import Status
from fencepost.scenario import fault_plan, suite_file
from fencepost.scenario.nemesis import FAULT_FIELDS, MOMENT_FIELDS
from fencepost.scenario.reader import FIELDS
from fencepost.scenario.workload import RESOURCE_FIELDS, WORKLOAD_FIELDS
from fencepost.search.kill_matrix import TARGETED_SCENARIOS
from nemesis.kinds import KINDS, Form, TargetType, Value
from nemesis.spec import CLIENT_TARGETS, SHAPES, TARGETS
from tests.docs.markdown import DOCS, ROOT, Block, blocks, first_column, names_in, table
from workloads import kinds

GUIDE, FAULTS, PLACES, SUITES, SERVERS, PYTHON = (
    DOCS / "reference" / f"{name}.md" for name in ("scenarios", "faults", "places", "suites", "servers", "python")
)
SCENARIOS = [block for file in (GUIDE, FAULTS, PLACES, SERVERS) for block in blocks(file, "yaml")]
WRONG = list(zip(blocks(GUIDE, "yaml wrong"), blocks(GUIDE, "text"), strict=True))


@pytest.mark.parametrize("block", SCENARIOS, ids=str)
def test_every_scenario_can_be_loaded(block: Block, tmp_path: Path) -> None:
    path = tmp_path / "example.yaml"
    path.write_text(block.text)
    loaded = scenario.load(path)
    path.write_text(scenario.dump(loaded))
    assert scenario.load(path) == loaded


def test_there_are_scenarios_in_each() -> None:
    assert {block.file for block in SCENARIOS} == {GUIDE, FAULTS, PLACES, SERVERS}


@pytest.mark.parametrize("pair", WRONG, ids=lambda pair: str(pair[0]))
def test_every_mistake_is_answered_as_shown(
    pair: tuple[Block, Block], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("my.yaml").write_text(pair[0].text)
    with pytest.raises(scenario.ScenarioError) as refusal:
        scenario.load(Path("my.yaml"))
    assert str(refusal.value) == pair[1].text.rstrip("\n")


def test_the_suite_can_be_loaded(tmp_path: Path) -> None:
    (block,) = blocks(SUITES, "yaml suite")
    (tmp_path / "workloads").symlink_to(ROOT / "workloads")
    path = tmp_path / "night.yaml"
    path.write_text(block.text)
    suite = suite_file.load(path)
    names = [entry.load().name for entry in suite.entries]
    assert names == ["mutex-kills", *["mutex-partitions"] * 5, *["waiter-queues"] * 4]
    assert [entry.load().name for entry in suite.planted] == ["every-node-grants"]


@pytest.mark.parametrize(
    ("page", "heading", "names"),
    [
        (GUIDE, "Fields", FIELDS),
        (GUIDE, "Workload", WORKLOAD_FIELDS + RESOURCE_FIELDS),
        (GUIDE, "Workload kinds", kinds.names()),
        (FAULTS, "Faults", FAULT_FIELDS),
        (FAULTS, "Node faults", [name for name, kind in KINDS.items() if kind.aims is TargetType.NODES]),
        (FAULTS, "Link faults", [name for name, kind in KINDS.items() if kind.aims is TargetType.LINKS]),
        (FAULTS, "Client faults", [name for name, kind in KINDS.items() if kind.aims is TargetType.CLIENTS]),
        (FAULTS, "Targets", [*TARGETS, *CLIENT_TARGETS]),
        (FAULTS, "Shapes", SHAPES),
        (FAULTS, "Triggers", MOMENT_FIELDS),
        (GUIDE, "Checks", CLAIMS),
        (GUIDE, "Coverage", MINIMUM_KEYS),
        (ROOT / "bench/kill-matrix.md", "The kill matrix", [*TARGETED_SCENARIOS]),
        (PYTHON, "`checker`", checker.__all__),
        (PYTHON, "`checker.search`", search.__all__),
        (PLACES, "Places", places.names()),
        (SERVERS, "Systems", [name for name in systems.names() if name != "lockd"]),
        (SUITES, "Suites", [*suite_file.FIELDS, *suite_file.ENTRY_FIELDS]),
        (SUITES, "Statuses", [*Status]),
    ],
)
def test_a_table_names_all_that_there_is_and_nothing_else(page: Path, heading: str, names: list[str]) -> None:
    assert sorted(first_column(page, heading)) == sorted(names)


def test_every_option_of_every_fault_is_there_with_its_default() -> None:
    rows = {
        option: row[3].strip("`")
        for row in table(FAULTS, "Options")
        for option in product(names_in(row[0]), names_in(row[1]))
    }
    known = {(kind, name): parameter for kind in KINDS for name, parameter in KINDS[kind].parameters.items()}
    assert sorted(rows) == sorted(known)
    for option, parameter in known.items():
        if parameter.required:
            assert rows[option] == "required"
        elif parameter.default is not None:
            assert rows[option] == _written(parameter.form, parameter.default)


def _written(form: Form, value: Value) -> str:
    match value:
        case (int(low), int(high)):
            return quantities.format_range_ms((low, high))
        case float() if form is Form.SHARE:
            return f"{value:.0%}"
    return str(value)


def test_every_assumption_is_there(tmp_path: Path) -> None:
    path = tmp_path / "example.yaml"
    path.write_text("assumptions: {no: 1}")
    with pytest.raises(scenario.ScenarioError) as refusal:
        scenario.load(path)
    assert f"expected one of {', '.join(first_column(GUIDE, 'Assumptions'))}\n" in f"{refusal.value}\n"


@pytest.mark.parametrize("place", places.names())
def test_what_a_place_cannot_do_is_there(place: str) -> None:
    able = usable(places.load(place).capabilities, Lockd()) | fault_plan.harness_capabilities(place, library=True)
    unable = sorted(name for name, kind in KINDS.items() if kind.needs is not None and kind.needs not in able)
    told = {row[0].strip("`"): row[2] for row in table(PLACES, "Places")}
    assert sorted(name for name in KINDS if f"`{name}`" in told[place]) == unable


def test_who_can_turn_the_wall_clock_is_there() -> None:
    (told,) = [line for line in PLACES.read_text("utf-8").splitlines() if line.startswith("The clock `wall` can be")]
    for place in places.names():
        if Capability.TURN_WALL_CLOCKS in places.load(place).capabilities:
            assert f"`{place}`" in told


def test_what_a_fault_counts_for_is_there() -> None:
    told = {row[0].strip("`"): row[1] for row in table(GUIDE, "Coverage")}
    for demand, faults in FAULT_KINDS.items():
        assert sorted(faults) == sorted(name for name in KINDS if f"`{name}`" in told[demand])


def test_every_feature_of_a_system_is_there() -> None:
    text = (DOCS / "reference/systems.md").read_text(encoding="utf-8")
    for feature in Feature:
        assert f"`Feature.{feature.name}`" in text


def test_the_listed_names_of_cluster_exist() -> None:
    for module, names in table(PYTHON, "`cluster`"):
        found = importlib.import_module(module.strip("`"))
        assert all(hasattr(found, name) for name in names_in(names) if name != "lockd")
