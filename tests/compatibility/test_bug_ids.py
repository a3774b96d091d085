"""What earlier releases printed and stored still applies. `ids.json` has their IDs for each recording."""

import json
from dataclasses import replace

import msgspec
import pytest

from fencepost.findings.accepted import Accepted
from fencepost.findings.filing import Filing
from fencepost.findings.finding import Finding, Size, SuiteRunCounts
from fencepost.findings.sightings import Sighting
from fencepost.locktest.judging.tolerance import Tolerance
from fencepost.results.files import read_test
from fencepost.results.of_test import judged
from fencepost.run_folder import RunFolder
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from tests.compatibility.commands import STORED, unpack
from tests.compatibility.interface import contains
from tests.fencepost.locktest.replay import RECORDINGS, replayed

IDS = {path.parent.name: json.loads(path.read_text()) for path in sorted(STORED.glob("*/ids.json"))}
#: Larger recordings are replayed in the slow group.
QUICK_BYTES_MAX = 5400
#: The cases whose violations the releases before 0.4.0 took for an expiry, and so gave no ID. PySyncObj does not sync
#: its journal, and loses grants in a power cut that are too young to have expired.
ONCE_EXEMPT = {"pysyncobj": ("cluster.power-",)}


def accepting(*ids):
    return Tolerance(accepted={one: Accepted(one, one) for one in ids})


def each_set_of_ids():
    """Yield each recording with the IDs of each release that changed them."""
    releases = {(name, frozenset(ids)): release for release in reversed(IDS) for name, ids in IDS[release].items()}
    for (name, ids), release in releases.items():
        large = (RECORDINGS / f"{name}.json.xz").stat().st_size > QUICK_BYTES_MAX
        yield pytest.param(name, ids, id=f"{name}-{release}", marks=[pytest.mark.slow] if large else [])


@pytest.mark.parametrize(("name", "ids"), list(each_set_of_ids()))
def test_the_ids_of_a_recording_still_accept_its_failures(name, ids, tmp_path):
    done = replayed(name, tmp_path, accepting(*ids))
    assert done.parts
    new = [one for one in done.parts if not one.tolerated]
    known = [one for one in new if not all(case.startswith(ONCE_EXEMPT.get(name, ())) for case in one.cases)]
    assert [(one.id, one.claim, one.cases) for one in known] == []
    assert len(new) < len(done.parts)


@pytest.mark.parametrize("release", IDS)
def test_the_quick_tests_replay_ids_of_each_release(release):
    quick = [one.values for one in each_set_of_ids() if not one.marks]
    assert any(ids == set(IDS[release].get(name, ())) for name, ids in quick)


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
    filing = Filing({earlier: Finding(signature, "", (), (SuiteRunCounts("", 1, 1),), Size(0, 0, 0))})
    sighting = Sighting(0, Entry(tmp_path, "", Status.VIOLATION), RunFolder(tmp_path))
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
