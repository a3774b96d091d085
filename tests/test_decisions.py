"""What holds for every recording. These tests share one replay of it, which also asks the second opinion."""

import json
from pathlib import Path
from unittest import mock

import pytest

from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.planning import next_cases
from fencepost.campaigns.locktest.planning.request_plan import RequestPlan
from fencepost.findings.accepted import Accepted
from tests import decisions
from tests.compatibility.commands import STORED
from tests.fencepost.diagnosis import checked_entries
from tests.fencepost.locktest.replay import replayed
from tests.sampling import first_quick

COMMITTED = decisions.committed()
#: By release and recording: the IDs that it printed.
IDS = {path.parent.name: json.loads(path.read_text()) for path in sorted(STORED.glob("*/ids.json"))}
#: The cases whose violations the releases before 0.4.0 took for an expiry, and so gave no ID. PySyncObj does not sync
#: its journal, and loses grants in a power cut that are too young to have expired.
ONCE_EXEMPT = {"pysyncobj": ("cluster.power-",)}
#: The definite wrong answers that the releases before 0.6.0 reported as "seen once", which did not pass either.
ONCE_UNCONFIRMED = {"patroni-sync": ("f272ef15",)}


def check_released_ids(name, result):
    for ids in {frozenset(release[name]) for release in IDS.values() if name in release}:
        printed = (*ids, *ONCE_UNCONFIRMED.get(name, ()))
        parts = Tolerance(accepted={one: Accepted(one, one) for one in printed}).apply(result).parts
        new = [part for part in parts if not part.tolerated]
        known = [part for part in new if not all(case.startswith(ONCE_EXEMPT.get(name, ())) for case in part.cases)]
        assert [(part.id, part.claim, part.cases) for part in known] == [], ids
        assert len(new) < len(parts)


@pytest.mark.parametrize("name", first_quick(decisions.NAMES, 4))
def test_a_recording_keeps_its_decisions_its_released_ids_and_true_entries(name, result_of):
    result = result_of(name)
    changes = decisions.changes(name, COMMITTED.get(name, []), decisions.decided(name, result))
    assert not changes, "\n".join([*changes, f"If that is intended: make decisions NAMES={name}"])
    check_released_ids(name, result)
    checked_entries.check_test(result, Path(result.folder))


def test_no_recording_is_lost():
    assert set(COMMITTED).union(*IDS.values()) == set(decisions.NAMES)


@pytest.mark.parametrize("name", first_quick(["checks-existence", "semaphore-stale", "whole-seconds"], 1))
def test_another_order_of_cases_changes_no_decision(name, result_of, tmp_path):
    usual, add_all, longest_first = result_of(name), RequestPlan._add_all, next_cases._longest_first
    with (
        mock.patch.object(RequestPlan, "_add_all", lambda plan, cases, *rest: add_all(plan, [*cases][::-1], *rest)),
        mock.patch.object(next_cases, "_longest_first", lambda job: -longest_first(job)),
    ):
        reordered = replayed(name, tmp_path)
    assert decisions.decided(name, reordered) == decisions.decided(name, usual)
