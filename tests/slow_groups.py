"""The slow tests by area: `make test-slow GROUP=NAME`."""

import re
from collections import Counter
from collections.abc import Iterable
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
    "emulated": ("emulated/",),
    "server-images": ("cluster/systems/test_conda.py*-docker]", "cluster/systems/*::test_containers_"),
    "servers-in-docker": ("cluster/systems/*-docker]",),
    "servers": ("cluster/systems/",),
    "scenarios": ("fencepost/places/test_both_networks.py",),
    "faults": ("nemesis/", "cluster/fuse_disk/", "fencepost/places/test_every_fault.py"),
    "places": ("cluster/places/", "cluster/image/", "fencepost/places/"),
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
    "checker": ("checker/", "fencepost/report/", "fencepost/findings/", "fencepost/web/"),
    "runs": ("fencepost/runs/", "fencepost/scenario/"),
    "tutorials": ("docs/*[[]tutorial-", "docs/*[[]README"),
    "docs": ("docs/",),
    "releases": ("compatibility/", "fencepost/"),
}

#: By the start of a path: the groups that test it. The longest match counts.
SOURCES = {
    ".devcontainer/": ("emulated",),
    "README.md": ("tutorials",),
    "checker/": ("checker",),
    "cluster/": ("adapters",),
    "cluster/explore/": ("simulation",),
    "cluster/faulty/": ("faults",),
    "cluster/fuse_disk/": ("faults", "cluster-cases"),
    "cluster/image/": ("places", "server-images"),
    "cluster/libraries/": ("locktest", "adapters"),
    "cluster/mutants/": ("simulation",),
    "cluster/node/": ("simulation",),
    "cluster/places/": ("places", "faults"),
    "cluster/places/docker/": ("places", "servers-in-docker"),
    "cluster/places/docker/compose/": ("compose",),
    "cluster/places/networks/": ("places", "scenarios"),
    "cluster/places/processes/": ("places", "faults", "emulated"),
    "cluster/places/sim/": ("simulation",),
    "cluster/places/ssh/": ("ssh",),
    "cluster/systems/": ("servers", "servers-in-docker", "server-images"),
    "cluster/wire/": ("locktest", "adapters"),
    "docs/": ("docs",),
    "docs/start/": ("tutorials",),
    "fencepost/": ("releases",),
    "fencepost/findings": ("checker", "releases"),
    "fencepost/libraries/": ("adapters",),
    "fencepost/locktest/": ("locktest",),
    "fencepost/locktest/cases/": ("locktest", "known-bugs"),
    "fencepost/locktest/clusters/": ("cluster-cases",),
    "fencepost/locktest/search/": ("cluster-cases",),
    "fencepost/maintenance/": ("places",),
    "fencepost/pytest_plugin.py": ("adapters",),
    "fencepost/report/": ("checker",),
    "fencepost/runs/": ("runs",),
    "fencepost/scenario/": ("runs",),
    "fencepost/search/": ("simulation",),
    "fencepost/templates/": ("checker",),
    "fencepost/templates/new/": ("adapters", "releases"),
    "fencepost/watching/": ("watch",),
    "fencepost/web/": ("checker",),
    "nemesis/": ("faults",),
    "nemesis/walk/": ("cluster-cases",),
    "pyproject.toml": ("releases",),
    "requirements": ("releases",),
    "workloads/": ("simulation", "runs"),
    "workloads/scenarios/": ("scenarios",),
}


def selected_by(files: Iterable[str]) -> list[str]:
    """Return the groups that test these files, those with the most files first. A test file selects its own group."""
    counts: Counter[str] = Counter()
    for file in files:
        if starts := [start for start in SOURCES if file.startswith(start)]:
            counts.update(SOURCES[max(starts, key=len)])
        elif file.startswith("tests/") and (group := group_of(file)):
            counts[group] += 1
    return [group for group, _ in counts.most_common()]


def may_contain(group: str, file: str) -> bool:
    """Return whether a test of the file can belong to the group."""
    return file.removeprefix("tests/").startswith(tuple(re.split(r"\*|::", one)[0] for one in GROUPS[group]))


def group_of(test_id: str) -> str | None:
    name = test_id.removeprefix("tests/")
    matching = (group for group, starts in GROUPS.items() if any(fnmatchcase(name, f"{one}*") for one in starts))
    return next(matching, None)
