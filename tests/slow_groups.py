"""The slow tests by area, in groups that take about ten minutes each: `make test-slow GROUP=NAME`."""

import re
from fnmatch import fnmatchcase

#: Patterns for the start of a test's ID, without `tests/`. A test belongs to the first group that matches.
GROUPS = {
    "smoke": (
        "fencepost/locktest/test_command.py::test_a_whole_test_",
        "compatibility/test_cluster_tests_and_records.py::test_a_cluster_failure_",
    ),
    "ssh": (
        "cluster/places/ssh/",
        "fencepost/places/test_ssh_runs.py",
        "cluster/systems/*-ssh]",
        "fencepost/places/*[[-]ssh]",
        "fencepost/places/*_over_ssh",
    ),
    "server-images": ("cluster/systems/test_conda.py*-docker]", "cluster/systems/*::test_containers_"),
    "servers-in-docker": ("cluster/systems/*-docker]",),
    "servers": ("cluster/systems/",),
    "scenarios": ("fencepost/places/test_both_networks.py",),
    "places": ("cluster/places/", "cluster/image/", "cluster/fuse_disk/", "fencepost/places/", "nemesis/"),
    "simulation": ("cluster/explore/", "cluster/node/", "fencepost/search/", "fuzz/", "workloads/"),
    "cluster-cases": (
        "fencepost/clusters/test_cluster_cases_",
        *(f"fencepost/locktest/test_{name}.py" for name in ("disk_cases", "failovers", "slow_services")),
    ),
    "compose": ("fencepost/clusters/test_c", "fencepost/clusters/test_fields.py"),
    "adapters": ("cluster/", "fencepost/clusters/", "fencepost/libraries/"),
    "known-bugs": ("fencepost/locktest/test_subtle_bugs.py", "fencepost/locktest/test_team_locks.py"),
    "locktest": ("fencepost/locktest/",),
    "watch": ("fencepost/watching/",),
    "checker": ("checker/", "fencepost/runs/", "fencepost/report/", "fencepost/findings/"),
    "tutorials": ("docs/*[[]tutorial-", "docs/*[[]README"),
    "docs": ("docs/",),
    "releases": ("compatibility/", "fencepost/"),
}


def may_contain(group: str, file: str) -> bool:
    """Return whether a test of the file can belong to the group."""
    return file.removeprefix("tests/").startswith(tuple(re.split(r"\*|::", one)[0] for one in GROUPS[group]))


def group_of(test_id: str) -> str | None:
    name = test_id.removeprefix("tests/")
    matching = (group for group, starts in GROUPS.items() if any(fnmatchcase(name, f"{one}*") for one in starts))
    return next(matching, None)
