"""Every slow test runs in some group, and contributors can find that group."""

import re
from pathlib import Path

import pytest

from tests.slow_groups import DEPENDENTS, GROUPS, group_of, may_contain, selected_by

TESTS = Path(__file__).parent
PACKAGES = ("checker", "cluster", "fencepost", "nemesis", "workloads")


def test_every_file_with_slow_tests_has_a_group():
    marks = re.compile(r"mark\.slow\b|first_quick\(|@sizes\(")
    slow = [file for file in TESTS.glob("*/**/test_*.py") if marks.search(file.read_text("utf-8"))]
    assert slow
    assert [file for file in slow if group_of(file.relative_to(TESTS).as_posix()) is None] == []


@pytest.mark.parametrize(
    ("test_id", "group"),
    [
        ("tests/cluster/systems/test_a.py::test_it[etcd-ssh]", "ssh"),
        ("tests/fencepost/places/test_a.py::test_it[ssh]", "ssh"),
        ("tests/cluster/systems/test_a.py::test_it[etcd-docker]", "servers-in-docker"),
        ("tests/cluster/systems/test_a.py::test_it[etcd-local]", "servers"),
        ("tests/new_area/test_a.py::test_it", None),
    ],
)
def test_a_test_belongs_to_the_first_group_that_matches(test_id, group):
    assert group_of(test_id) == group
    assert group is None or may_contain(group, test_id.partition("::")[0])


@pytest.mark.parametrize(
    ("files", "groups"),
    [
        (["LICENSE"], []),
        (["cluster/places/ssh/place.py"], ["ssh", "faults"]),
        (["fencepost/diagnosis/mistakes.py"], ["known-bugs", "recordings", "checker"]),
        (["cluster/places/docker/compose/tiers.py"], ["compose", "faults", "servers-in-docker"]),
        (["fencepost/new_package/a.py"], ["releases"]),
        (["checker/a.py", "nemesis/a.py", "tests/nemesis/test_a.py"], ["faults", "checker", "recordings"]),
    ],
)
def test_changed_files_select_their_groups(files, groups):
    assert selected_by(files) == groups


def test_every_group_is_selected_by_paths_that_exist():
    sources = [path for package in PACKAGES for path in (TESTS.parent / package).rglob("*.py")]
    files = [path.relative_to(TESTS.parent).as_posix() for path in sources]
    assert set(selected_by([*files, "docs/start/install.md"])) == set(GROUPS) - {"smoke"}
    assert [start for start in DEPENDENTS if not any(TESTS.parent.glob(f"{start}*"))] == []


@pytest.mark.parametrize("start", GROUPS["smoke"])
def test_the_slow_tests_that_ci_runs_exist(start):
    file, _, name = start.partition("::")
    assert f"@pytest.mark.slow\ndef {name}" in (TESTS / file).read_text("utf-8")


def test_the_contributors_guide_lists_every_group():
    assert set(re.findall(r"(?m)^\| `([a-z-]+)` \|", (TESTS.parent / "CONTRIBUTING.md").read_text("utf-8"))) == set(
        GROUPS
    )
