"""Scenarios in the pages can be loaded, messages are those that are given, and tables name what there is, all of it and
nothing else."""

from __future__ import annotations

import importlib
import textwrap
from dataclasses import fields
from pathlib import Path

import pytest

import checker
from checker import search
from cluster import places, systems
from cluster.places.base import Capability
from cluster.systems.base import Feature
from fencepost import scenario
from fencepost.campaigns.lockd_tools.kill_matrix import TARGETED_SCENARIOS
from fencepost.runs.analysis.outcome import Status
from fencepost.scenario import suite_file
from fencepost.scenario.nemesis import FAULT_FIELDS
from fencepost.scenario.reader import FIELDS
from fencepost.scenario.workload import RESOURCE_FIELDS, WORKLOAD_FIELDS
from nemesis.spec import CLIENT_TARGETS, ROLES, TARGETS
from tests.docs.markdown import DOCS, ROOT, Block, all_blocks, blocks, first_column, names_in, table
from workloads import kinds

GUIDE, FAULTS, PLACES, SUITES, SERVERS, PYTHON = (
    DOCS / "reference" / f"{name}.md" for name in ("scenarios", "nemesis", "places", "suites", "servers", "python")
)
STORIES = DOCS / "reference/stories.md"
SCENARIOS = [block for file in (GUIDE, FAULTS, STORIES) for block in blocks(file, "yaml")]
WRONG = list(zip(blocks(GUIDE, "yaml wrong"), blocks(GUIDE, "text"), strict=True))


@pytest.mark.parametrize("block", SCENARIOS, ids=str)
def test_every_scenario_can_be_loaded(block: Block, tmp_path: Path) -> None:
    path = tmp_path / "example.yaml"
    path.write_text(block.text)
    loaded = scenario.load(path)
    path.write_text(scenario.dump(loaded))
    assert scenario.load(path) == loaded


def test_every_python_example_compiles() -> None:
    pages = (*DOCS.rglob("*.md"), *ROOT.glob("*.md"), *ROOT.glob("bench/*.md"))
    examples = [block for page in pages for block in all_blocks(page) if block.info.startswith("python")]
    assert examples
    for block in examples:  # some are the body of a method
        compile(f"async def example():\n{textwrap.indent(block.text, '    ')}", str(block), "exec")


def test_the_example_of_a_server_declares_its_members() -> None:
    (block,) = blocks(DOCS / "reference/systems.md", "python memcached")
    exec(block.text, names := {})
    assert (names["Memcached"]().program, names["Memcached"].node_counts.most) == ("memcached", 1)


def test_there_are_scenarios_in_each() -> None:
    assert {block.file for block in SCENARIOS} == {GUIDE, FAULTS, STORIES}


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
        (FAULTS, "Scheduling faults", FAULT_FIELDS),
        (FAULTS, "Targets", {*TARGETS, *CLIENT_TARGETS, *ROLES}),
        (DOCS / "reference/libraries.md", "Promises", [one.name for one in fields(checker.Promises) if one.compare]),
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


def test_every_assumption_is_there(tmp_path: Path) -> None:
    path = tmp_path / "example.yaml"
    path.write_text("assumptions: {no: 1}")
    with pytest.raises(scenario.ScenarioError) as refusal:
        scenario.load(path)
    assert f"expected one of {', '.join(first_column(GUIDE, 'Assumptions'))}\n" in f"{refusal.value}\n"


def test_who_can_turn_the_wall_clock_is_there() -> None:
    (told,) = [line for line in PLACES.read_text("utf-8").splitlines() if line.startswith("| the clock `wall`")]
    for place in places.names():
        if Capability.TURN_WALL_CLOCKS in places.load(place).capabilities:
            assert f"`{place}`" in told


def test_every_feature_of_a_system_is_there() -> None:
    text = (DOCS / "reference/systems.md").read_text(encoding="utf-8")
    for feature in Feature:
        assert f"`Feature.{feature.name}`" in text


def test_the_listed_names_of_cluster_exist() -> None:
    for module, names in table(PYTHON, "`cluster`"):
        found = importlib.import_module(module.strip("`"))
        assert all(hasattr(found, name) for name in names_in(names) if name != "lockd")
