"""The names that `-k` and `only` took in earlier releases still select their cases."""

import json
import re

import pytest

from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.lock_under_test import subject_of, with_nodes
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.compatibility.commands import ROOT, STORED
from tests.fencepost.locktest.replay import replayed

GET, PUT = "GET-apis-v1-namespaces-leases", "PUT-api-v1-namespaces-configmaps-2"


@pytest.mark.parametrize(
    ("pattern", "case", "selected"),
    [
        ("*.data*", f"hold.{GET}.error-reply", True),
        ("*.data*", "holder-killed", False),
        ("*.data*", "acquire.data.drop-reply", True),
        ("*.data*", "acquire.SET.drop-reply", False),
        ("release.data.hold-request", f"release.{PUT}.hold-request", True),
        ("release.data-3.hold-request", f"release.{GET}.hold-request", True),
        ("release.data-*.hold-request", f"release.{GET}.hold-request", True),
        ("release.data.hold-request", f"release.{GET}.drop-request", False),
        ("release.data.hold-request", f"acquire.{GET}.hold-request", False),
        ("combined.acquire-data.hold-request", f"combined.acquire-{GET}.hold-request.rival-passes", True),
        ("contend-handover", "release.unlink-KEY.hold-request", True),
        ("contend-handover", "wait.flock-KEY.hold-request", True),
        ("contend-late-*", "combined.late-renew-write-KEY.hold-request.rival-holds", True),
        ("contend-late-release", "late-release.unlink-KEY.hold-request", True),
        ("contend-late-release", "late-renew.write-KEY.hold-request", False),
        ("contend", "release.unlink-KEY.hold-request", False),
    ],
)
def test_a_former_name_selects_what_replaced_its_case(pattern, case, selected):
    assert LockTestSpec(only=(pattern,)).selects(case) == selected


@pytest.mark.parametrize("release", ["6f05697c", "b43d02c2", "91edf6a2", "f44f4c58", "0cff1da4", "aeb34fcd"])
def test_every_released_name_selects_a_case(release):
    """If this fails, add the former name to `fencepost.scenario.renamed_cases`."""
    today = re.findall(r"(?m)^- `([^`]+)`", (ROOT / "docs/reference/cases.md").read_text("utf-8"))
    released = json.loads((STORED / release / "interface.json").read_text())["cases"]
    assert [name for name in released if not any(map(LockTestSpec(only=(name,)).selects, today))] == []


def test_the_former_name_of_a_kubernetes_request_finds_its_bug(tmp_path):
    done = replayed("k8s-error-page", tmp_path, only=("hold.data.error-page",))
    assert [case for one in done.parts for case in one.cases] == [f"hold.{GET}.error-page"]


@pytest.mark.parametrize(
    ("pattern", "selected"),
    [
        ("cluster.kill.n2", {"cluster.kill.leader", "cluster.kill.follower"}),
        ("cluster.kill.leader", {"cluster.kill.leader"}),
        ("cluster.kill.n9", set()),
    ],
)
def test_a_nodes_name_selects_the_cases_of_its_roles(pattern, selected):
    subject = subject_of(for_test("etcd-lock", LockTestSpec(thorough=True, only=(pattern,))))
    plan = Plan(subject, with_nodes(subject.base, 3))
    assert {planned.name for planned in plan.planned() if plan.selects(planned)} == selected
