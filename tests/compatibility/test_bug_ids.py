"""What earlier releases printed and stored still applies. `test_decisions` checks their IDs of each recording."""

import json
from dataclasses import replace

import msgspec
import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.findings.accepted import Accepted
from fencepost.findings.filing import Filing
from fencepost.findings.finding import Size, SuiteRunCounts, TrackedBug
from fencepost.findings.sightings import Sighting
from fencepost.results.lock_test import read_test
from fencepost.results.of_test import judged
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from tests.compatibility.commands import unpack
from tests.compatibility.interface import contains
from tests.fencepost.locktest.replay import replayed


def accepting(*ids):
    return Tolerance(accepted={one: Accepted(one, one) for one in ids})


@pytest.mark.parametrize("earlier", ["f97c95a4", "f6b2ddbc"], ids=["7190d06d", "0093b24f"])
def test_a_rounded_lease_has_its_own_id_and_keeps_the_earlier_ones(earlier, tmp_path):
    done = replayed("rounds-lease", tmp_path, accepting(earlier))
    (failure,) = done.parts
    assert (done.exit_code, failure.trigger.situation) == (0, "no fault: fraction")
    assert any(earlier in note and failure.id in note for note in done.notes)


@pytest.mark.parametrize("earlier", ["f97c95a4", "f6b2ddbc"])
def test_a_stored_finding_with_an_earlier_id_is_not_new(earlier, tmp_path):
    done = replayed("rounds-lease", tmp_path)
    violation = done.identify(done.parts[0], RunFolder(tmp_path))
    (signature,) = (one for one in violation.former if one.id == earlier)
    filing = Filing({earlier: TrackedBug(signature, "", (), (SuiteRunCounts("", 1, 1),), Size(0, 0, 0))})
    sighting = Sighting(0, SuiteRun(tmp_path, "", Status.VIOLATION), RunFolder(tmp_path))
    assert (filing.assign([(sighting, violation)]), filing.news) == ({0: earlier}, {})


@pytest.mark.parametrize(
    ("release", "tests"), [("0093b24f", 3), ("a129c8e4", 4), ("6f05697c", 3), ("b43d02c2", 3), ("91edf6a2", 3)]
)
def test_every_stored_test_is_read_whole_and_decided_alike(release, tests, tmp_path):
    paths = list(unpack(release, tmp_path).glob("**/2026-*/test.json"))
    assert len(paths) == tests
    for path in paths:
        now = read_test(path.parent)
        assert contains(json.loads(msgspec.json.encode(now)), json.loads(path.read_text())), path
        assert judged(now).exit == now.exit_code


@pytest.mark.slow
def test_an_id_from_before_the_leader_was_known_still_applies(tmp_path):
    done = replayed("mongodb-w1", tmp_path)
    assert done.parts
    for failure in done.parts:
        violation = done.identify(failure, RunFolder(tmp_path))
        situation = violation.signature.situation.replace("fault at the leader", "after the fault began")
        assert replace(violation.signature, situation=situation).id in violation.former_ids
