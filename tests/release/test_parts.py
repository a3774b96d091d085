"""No test falls outside the release, and a seed decides the samples."""

import re
from pathlib import Path

import pytest

from tests.release.parts import AREAS, DECIDING, IN_CI, MATRICES, OTHERS, Collected, by_part, drawn

ROOT = Path(__file__).parents[2]
CELLS = [Collected(f"tests/checker/test_a.py::test_cell[{number}]", ["slow"]) for number in range(39)]


@pytest.mark.parametrize(
    ("directory", "marks", "part"),
    [
        ("new", [], "quick"),
        ("new", ["live"], "quick"),
        ("new", ["slow"], "matrices"),
        ("new", ["slow", "release", "exhaustive"], "matrices"),
        ("new", ["slow", "containers"], "others"),
        ("new", ["slow", "live", "release"], "commands"),
        ("new", ["slow", "live", "release", "smoke"], "smoke"),
        ("checker", ["slow"], "rules"),
        ("fencepost/audit", ["slow", "exhaustive"], "rules"),
        ("fencepost/audit", ["slow", "live"], "others"),
        ("cluster/systems", ["slow", "live", "release"], "servers"),
    ],
)
def test_a_new_test_runs_without_being_listed(directory, marks, part):
    test = Collected(f"tests/{directory}/test_it.py::test_it", marks)
    assert {found.name: drawn(found, tests, "1") for found, tests in by_part([test]).items() if tests} == {
        part: [test.id]
    }


@pytest.mark.parametrize("directory", ["checker/claims", "fencepost/audit", "fencepost/replays", "fencepost/suites"])
def test_ci_runs_each_offline_function_of_a_decision_and_samples_only_its_parameters(directory):
    marks = {"a[0]": ["slow", "exhaustive"], "a[1]": ["slow"], "a[2]": ["slow"], "b[0]": ["slow"], "b[1]": []}
    parts = by_part([Collected(f"tests/{directory}/test_it.py::{name}", marks[name]) for name in marks])
    in_ci = [test for part in IN_CI for test in drawn(part, parts[part], "1")]
    assert sorted(test.partition("::")[2] for test in in_ci) == ["a[1]", "b[1]"]


def test_ci_names_its_parts():
    assert re.search(r'PARTS="(.*)"', (ROOT / ".ci/run").read_text())[1].split() == [part.name for part in IN_CI]


def test_every_listed_path_exists():
    paths = [*DECIDING, *(path for paths in AREAS.values() for path in paths)]
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_a_large_matrix_crowds_out_no_other_function_or_file():
    singles = [Collected(f"tests/checker/test_{name}.py::test_single", ["slow"]) for name in "ab"]
    sample = drawn(MATRICES, CELLS + singles, "1")
    assert len(sample) == 3
    assert set(sample) > {test.id for test in singles}


@pytest.mark.parametrize("part", [MATRICES, OTHERS])
def test_a_seed_repeats_its_sample_and_others_reach_all_but_the_exhaustive_tests(part):
    tests = [*CELLS, Collected("tests/checker/test_a.py::test_long", ["slow", "exhaustive"])]
    assert drawn(part, tests, "1") == drawn(part, tests[::-1], "1")
    assert {test for seed in range(400) for test in drawn(part, tests, str(seed))} == {test.id for test in CELLS}
