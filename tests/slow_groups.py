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
        "fencepost/commands/test_installed.py::test_an_installed_wheel_",
    ),
    "ssh": (
        "cluster/places/ssh/",
        "fencepost/places/test_ssh_runs.py",
        "fencepost/places/test_own_service_over_ssh.py",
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
    "compose": ("cluster/places/docker/compose/", "fencepost/clusters/"),
    "places": ("cluster/places/", "cluster/image/", "fencepost/places/"),
    "simulation": (
        "cluster/explore/",
        "cluster/node/",
        "fencepost/fuzzing/",
        "fencepost/lockd_tools/",
        "fencepost/shrinking/",
        "fuzz/",
        "workloads/",
    ),
    "recordings": (
        "fencepost/locktest/judging/",
        "fencepost/locktest/results/",
        "fencepost/locktest/clusters/test_slow_services.py",
        "compatibility/test_bug_ids.py",
    ),
    "cluster-cases": ("fencepost/locktest/clusters/", "fencepost/locktest/periods/"),
    "adapters": ("cluster/", "fencepost/libraries/"),
    "known-bugs": ("fencepost/diagnosis/", "fencepost/locktest/cases/"),
    "locktest": ("fencepost/locktest/",),
    "watch": ("fencepost/watching/",),
    "checker": ("checker/", "fencepost/report/", "fencepost/findings/", "fencepost/web/"),
    "runs": ("fencepost/runs/", "fencepost/replays/", "fencepost/scenario/"),
    "tutorials": ("docs/*[[]tutorial-", "docs/*[[]README"),
    "docs": ("docs/",),
    "releases": ("compatibility/", "fencepost/"),
}

#: A file selects the group of the tests that mirror its path. This table has the further groups that depend on it, by
#: the start of the path. Every match counts.
DEPENDENTS = {
    ".devcontainer/": ("emulated",),
    "README.md": ("tutorials",),
    "checker/": ("recordings",),
    "checker/formats/": ("releases",),
    "checker/moved_modules.py": ("releases",),
    "cluster/faulty/": ("faults",),
    "cluster/fuse_disk/": ("cluster-cases",),
    "cluster/image/": ("server-images", "ssh"),
    "cluster/libraries/": ("locktest",),
    "cluster/mutants/": ("simulation",),
    "cluster/node/": ("faults",),
    "cluster/places/": ("faults",),
    "cluster/places/agents/": ("ssh",),
    "cluster/places/docker/": ("servers-in-docker",),
    "cluster/places/networks/": ("scenarios",),
    "cluster/places/processes/": ("emulated",),
    "cluster/places/sim/": ("simulation",),
    "cluster/redaction": ("compose", "runs"),
    "cluster/secret_forms": ("compose", "runs"),
    "cluster/systems/": ("servers-in-docker", "server-images"),
    "cluster/wire/": ("locktest",),
    "docs/start/": ("tutorials",),
    "fencepost/diagnosis/": ("recordings", "checker"),
    "fencepost/findings": ("recordings", "checker", "releases"),
    "fencepost/locktest/": ("locktest", "recordings"),
    "fencepost/locktest/judging/": ("known-bugs",),
    "fencepost/locktest/planning/": ("cluster-cases",),
    "fencepost/maintenance/": ("places",),
    "fencepost/pytest_plugin.py": ("adapters",),
    "fencepost/remote/": ("cluster-cases",),
    "fencepost/report/": ("recordings",),
    "fencepost/templates/": ("checker",),
    "fencepost/templates/new/": ("adapters",),
    "nemesis/walk/": ("cluster-cases",),
    "pyproject.toml": ("releases",),
    "requirements": ("releases",),
    "workloads/": ("runs",),
    "workloads/scenarios/": ("scenarios",),
}


def selected_by(files: Iterable[str]) -> list[str]:
    """Return the groups that test these files, those with the most files first. A test file selects its own group."""
    counts: Counter[str] = Counter()
    for file in files:
        own = [group_of(file)]
        dependents = [group for start, groups in DEPENDENTS.items() if file.startswith(start) for group in groups]
        counts.update(group for group in dict.fromkeys(own + dependents) if group is not None)
    return [group for group, _ in counts.most_common()]


def may_contain(group: str, file: str) -> bool:
    """Return whether a test of the file can belong to the group."""
    return file.removeprefix("tests/").startswith(tuple(re.split(r"\*|::", one)[0] for one in GROUPS[group]))


def group_of(test_id: str) -> str | None:
    name = test_id.removeprefix("tests/")
    matching = (group for group, starts in GROUPS.items() if any(fnmatchcase(name, f"{one}*") for one in starts))
    return next(matching, None)
