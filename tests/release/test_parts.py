"""No test falls outside the release, and a seed decides the samples."""

from pathlib import Path

import pytest

from tests.release.parts import AREAS, MATRICES, OFFLINE, OTHERS, Collected, drawn, part_of

CELLS = [Collected(f"tests/checker/test_a.py::test_cell[{number}]", ["slow"]) for number in range(39)]


@pytest.mark.parametrize(
    ("directory", "marks", "part"),
    [
        ("new", [], "quick"),
        ("new", ["slow"], "others"),
        ("new", ["slow", "release"], "commands"),
        ("new", ["slow", "release", "smoke"], "smoke"),
        ("checker", ["slow"], "matrices"),
        ("checker", ["slow", "release", "exhaustive"], "matrices"),
        ("cluster/systems", ["slow", "release"], "servers"),
    ],
)
def test_a_new_test_runs_without_being_listed(directory, marks, part):
    test = Collected(f"tests/{directory}/test_it.py::test_it", marks)
    assert (part_of(test).name, drawn(part_of(test), [test], "1")) == (part, [test.id])


def test_every_listed_path_exists():
    paths = [*OFFLINE, *(path for paths in AREAS.values() for path in paths)]
    assert [path for path in paths if not (Path(__file__).parents[2] / path).exists()] == []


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
