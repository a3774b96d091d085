"""What the machine cannot inject is named in the result, and makes the test incomplete if it was selected."""

import pytest

import cluster.places.local  # noqa: F401  (it reads its capabilities when it is imported, so before any patch)
from cluster.places import fuse_mount
from cluster.places.networks import privileges
from cluster.places.processes import faketime, vdso_clock
from fencepost.campaigns.locktest.cases.server_cases import CLOCK_JUMP
from fencepost.campaigns.locktest.clusters import disk_faults
from fencepost.campaigns.locktest.clusters.cases import Plan, cluster_of
from fencepost.campaigns.locktest.clusters.disk_faults import POWER_FAILURE
from fencepost.campaigns.locktest.judging.omissions import Omissions
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning import machine_gaps
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test


@pytest.mark.parametrize(
    ("lacks", "only", "row", "blocks"),
    [
        ("fuse", (), POWER_FAILURE, False),
        ("fuse", ("cluster.power",), POWER_FAILURE, True),
        ("fuse", ("cluster.no-fault",), None, None),
        ("volumes", ("cluster",), None, None),
        ("namespaces", (), "cluster faults", False),
        ("namespaces", ("cluster.power",), "cluster faults", True),
        ("namespaces", ("server-restart",), None, None),
        ("clocks", (), CLOCK_JUMP, False),
        ("clocks", ("server-clock",), CLOCK_JUMP, True),
        ("clocks", ("cluster.clock",), CLOCK_JUMP, True),
        ("nothing", (), None, None),
    ],
)
def test_a_gap_blocks_only_if_it_was_selected(monkeypatch, lacks, only, row, blocks):
    def problem(*names):
        return lambda *_, **__: f"no {lacks}" if lacks in names else None

    monkeypatch.setattr(fuse_mount, "unsupported", problem("fuse"))
    monkeypatch.setattr(disk_faults, "unsupported", problem("fuse", "volumes"))
    monkeypatch.setattr(privileges, "unsupported", problem("namespaces"))
    monkeypatch.setattr(vdso_clock, "refusal", problem("clocks"))
    monkeypatch.setattr(faketime, "library", lambda: None)
    subject, omissions = subject_of(for_test("etcd-lock", LockTestSpec(thorough=True, only=only))), Omissions()
    base = cluster_of(subject)
    machine_gaps.record(subject, base and Plan(subject, base), omissions)
    assert omissions.unsupported == set(omissions.impossible)
    if row is None:
        assert not omissions.impossible
    else:
        assert omissions.impossible[row][1] is blocks
