"""The JSON Schema agrees with the parsers, and generated files link it."""

from __future__ import annotations

import contextlib
import json
import shutil
from pathlib import Path

import jsonschema
import pytest
import yaml

from fencepost import scenario
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases import standard_cases
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.running.case_directories import prepare_case
from fencepost.scenario import schema, shipped, suite_file
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.syntax.yaml_document import Item
from tests.fencepost.typed import fencepost

SCHEMA = json.loads(schema.as_json())
VALIDATOR = jsonschema.Draft7Validator(SCHEMA)
SECTIONS = [one["properties"] for one in SCHEMA["definitions"].values() if "properties" in one]
#: A mapping in each place that can have one.
NESTED = """
{version: {}, leader: {}, auth: {}, tls: {}, simulation: {}, assumptions: {}, coverage: {}, expect: {}, reproduces: {},
 compose: {}, workload: {steps: [{value: {}, when: {}}]}, nemesis: [{}]}
---
{image: {}, test: {search: {}, explore: {}}}
---
scenarios: [{matrix: {}}, {test: a}, {fuzz: a}]
"""


def test_it_describes_exactly_the_fields_that_the_parsers_accept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    accepted, fields = set(), Item.fields

    def recording(item, allowed, *more):
        accepted.add(frozenset(allowed))
        return fields(item, allowed, *more)

    monkeypatch.setattr(Item, "fields", recording)
    for text, read in zip(NESTED.split("---"), (scenario.read, scenario.read, suite_file.load), strict=True):
        (tmp_path / "s.yaml").write_text(text)
        with contextlib.suppress(scenario.ScenarioError):
            read(tmp_path / "s.yaml")
    VALIDATOR.check_schema(SCHEMA)
    assert set(map(frozenset, SECTIONS)) == accepted
    assert all(field["description"] for section in SECTIONS for field in section.values())


def test_every_shipped_scenario_story_and_suite_is_valid():
    files = [file for folder in shipped.FOLDERS for file in (shipped.HOME / folder).glob("*.yaml")]
    assert len(files) > 200
    assert [file.name for file in files if not VALIDATOR.is_valid(yaml.load(file.read_text(), yaml.CSafeLoader))] == []


@pytest.mark.parametrize(
    ("text", "right", "wrong"),
    [
        ("workload: {steps: [%s]}", "{do: acquire, client: 0}", "{do: aquire, clinet: 0}"),
        ("workload: {steps: [{do: %s, client: 0}]}", "acquire", "aquire"),
        ("workload: {steps: [{do: %s}]}", "wait", "acquire"),
        ("workload: {steps: [{do: acquire, client: 0, expect: %s}]}", "granted", "grantd"),
        ("{workload: {load: 1}, roles: {old: %s}}", "leader", "[leader]"),
        ("{workload: {load: 1}, %s: sim}", "place", "plase"),
        ("{workload: {load: 1}, nemesis: [{fault: client-kill, by: %s}]}", "sigterm", "term"),
        ("scenarios: [a, {test: b, %s: true}]", "thorough", "thorogh"),
        ("scenarios: [{scenario: a, matrix: {%s: [3]}}]", "nodes", "weight"),
    ],
)
def test_a_typo_is_invalid(text: str, right: str, wrong: str):
    assert [VALIDATOR.is_valid(yaml.safe_load(text % word)) for word in (right, wrong)] == [True, False]


@pytest.mark.parametrize(
    ("command", "pattern"),
    [
        *((f"new {kind} a", "*.yaml") for kind in ("scenario", "suite", "library", "system")),
        ("new story", "*.yaml"),
        ("run split-brain --place sim", "store/split-brain/*/*.yaml"),
        pytest.param("shrink split-brain --place sim --for 2s -j 1", "*.min.yaml", marks=pytest.mark.slow),
    ],
)
def test_a_generated_file_links_a_schema_that_moves_with_it(command: str, pattern: str, tmp_path: Path):
    (tmp_path / "here").mkdir()
    fencepost(*command.split(), cwd=tmp_path / "here")
    files = list(Path(shutil.move(tmp_path / "here", tmp_path / "there")).glob(pattern))
    assert_linked(files)


def test_the_files_of_a_case_that_passes_link_the_schema(tmp_path: Path):
    test, folder, whole = RunFolder(tmp_path), RunFolder(tmp_path / "case"), for_test("planted:Correct", LockTestSpec())
    test.code.mkdir()
    folder.path.mkdir()
    schema.write_linked(test.scenario, scenario.dump(whole))
    case, *_ = standard_cases.cases(subject_of(whole))
    prepare_case(case.scenario, None, case.title, folder, test)
    assert_linked([test.scenario, folder.scenario, folder.repro])


def assert_linked(files: list[Path]):
    assert files
    for file in files:
        link = file.read_text().splitlines()[0].partition("$schema=")[2]
        assert json.loads((file.parent / link).read_text()) == SCHEMA
        VALIDATOR.validate(yaml.safe_load(file.read_text()))
