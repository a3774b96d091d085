"""The limits of a process's own control groups, in the layouts that containers and systemd make."""

import os

import pytest

from checker import cgroups
from checker.parallel import usable_cpus

V2 = {
    "cpu.max": "150000 100000",
    "cpu.stat": "usage_usec 7000000\nnr_periods 3",
    "memory.max": "1000",
    "memory.high": "max",
    "memory.current": "700",
    "memory.stat": "anon 300\ninactive_file 400",
}
UNLIMITED = V2 | {"cpu.max": "max 100000", "memory.max": "max"}
CPU = {"cpu.cfs_quota_us": "75000", "cpu.cfs_period_us": "50000"}
USAGE = {"cpuacct.usage": "7000000000"}
MEMORY = {"memory.limit_in_bytes": "1000", "memory.usage_in_bytes": "700", "memory.stat": "total_inactive_file 400"}
#: The process's memberships, the group at the top of the mounts, and the files by directory.
LAYOUTS = {
    "v2 container": ("0::/", "/", {"v2": V2}),
    "v2 unit": ("0::/ci.slice/a:b.service", "/", {"v2/ci.slice": UNLIMITED, "v2/ci.slice/a:b.service": V2}),
    "v2 parent": ("0::/pod/job", "/", {"v2/pod": V2, "v2/pod/job": UNLIMITED, "v2/other": V2 | {"memory.max": "1"}}),
    "v2 soft limit": ("0::/", "/", {"v2": V2 | {"memory.max": "9000", "memory.high": "1000"}}),
    "v1 container": ("2:memory:/a b\n1:cpu,cpuacct:/a b", r"/a\040b", {"cpu,cpuacct": CPU | USAGE, "memory": MEMORY}),
    "hybrid unit": (
        "3:memory:/m\n2:cpuacct:/job\n1:cpu:/job\n0::/",
        "/",
        {"cpu": CPU | {"cpu.cfs_quota_us": "-1"}, "cpu/job": CPU, "cpuacct/job": USAGE, "memory/m": MEMORY, "v2": {}},
    ),
}


@pytest.fixture(autouse=True)
def large_host(tmp_path, monkeypatch):
    monkeypatch.setattr(cgroups, "PROCESS", tmp_path)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(64)))


@pytest.mark.parametrize(("memberships", "root", "folders"), LAYOUTS.values(), ids=LAYOUTS)
def test_the_limits_are_found_and_page_cache_is_free(tmp_path, memberships, root, folders):
    mounts = {"1 0 0:1 / / rw shared:1 - ext4 /dev/vda rw"}
    for folder, files in folders.items():
        top = folder.split("/")[0]
        mounts.add(f"2 1 0:2 {root} {tmp_path / top} rw - {'cgroup2' if top == 'v2' else 'cgroup'} none rw,{top}")
        (tmp_path / folder).mkdir(parents=True)
        for name, text in files.items():
            (tmp_path / folder / name).write_text(f"{text}\n")
    (tmp_path / "cgroup").write_text(memberships)
    (tmp_path / "mountinfo").write_text("\n".join(sorted(mounts)))
    assert list(cgroups.cpu_quotas().values()) == [cgroups.Quota(1.5, 7)]
    assert (usable_cpus(), min(cgroups.free_bytes())) == (2, 700)


def test_a_system_without_control_groups_has_no_limits():
    assert (usable_cpus(), list(cgroups.free_bytes())) == (64, [])
