"""The slow tests by area, in groups that take about ten minutes each: `make test-slow GROUP=NAME`."""

from fnmatch import fnmatchcase

#: Patterns for the start of a test's ID, without `tests/`. A test belongs to the first group that matches.
GROUPS = {
    "smoke": (
        "fencepost/locktest/test_command.py::test_a_whole_test_",
        "compatibility/test_cluster_tests_and_records.py::test_a_cluster_failure_",
    ),
    "ssh": ("cluster/places/ssh/", "fencepost/places/test_ssh_runs.py", "*[[-]ssh]"),
    "servers-in-docker": ("cluster/systems/*-docker]", "cluster/systems/*::test_containers_"),
    "servers": ("cluster/systems/",),
    "scenarios": ("fencepost/places/test_both_networks.py",),
    "places": ("cluster/places/", "cluster/image/", "cluster/fuse_disk/", "fencepost/places/", "nemesis/"),
    "simulation": ("cluster/explore/", "cluster/node/", "fencepost/search/", "fuzz/", "workloads/"),
    "compose": ("fencepost/clusters/test_c", "fencepost/clusters/test_fields.py"),
    "adapters": ("cluster/", "fencepost/clusters/", "fencepost/libraries/"),
    "locktest": ("fencepost/locktest/",),
    "checker": ("checker/", "fencepost/runs/", "fencepost/report/", "fencepost/watching/", "fencepost/findings/"),
    "docs": ("docs/",),
    "releases": ("compatibility/", "fencepost/"),
}


def group_of(test_id: str) -> str | None:
    name = test_id.removeprefix("tests/")
    matching = (group for group, starts in GROUPS.items() if any(fnmatchcase(name, f"{one}*") for one in starts))
    return next(matching, None)
