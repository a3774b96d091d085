"""Which bugs an accepted ID covers, for how long, and what that makes of a suite's exit code."""

from dataclasses import replace
from datetime import date
from itertools import permutations
from unittest import mock

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.findings import accepted, damage, storage
from fencepost.findings.accepted import Accepted
from fencepost.findings.finding import FurtherId
from fencepost.findings.sightings import Replayed, Sighting
from fencepost.gates.suites.findings_update import conclude
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.needs import Needs
from fencepost.results.entries.bug_entry import BugEntry
from tests.fencepost.results.constructed import ABSENT, FIXED, INVALID, MILDEST_FIRST, OVERLAP, SEEN, suite_run, tracked
from tests.fencepost.suites import made_up_runs

TODAY, PAST = date(2027, 3, 1), "2001-01-01"


def accepting(*ids, until=None):
    return {bug_id: Accepted(bug_id, "known", until) for bug_id in ids}


@pytest.mark.parametrize(
    ("until", "version", "server", "holds"),
    [
        (None, "", "", True),
        ("2027-03-01", "", "", True),
        (PAST, "", "", False),
        ("1.2", "mylock 1.1", "etcd 3.6", True),
        ("1.2", "mylock 1.2", "", False),
        ("1.2", "mylock 1.2rc1", "", False),
        ("1.2rc2", "mylock 1.2rc1", "", True),
        ("1.2", "mylock", "", False),
        ("soon", "mylock 1.1", "", False),
        ("etcd 3.6", "mylock 1.1", "etcd 3.6", False),
        ("redis 5.0", "redis 4.0", "redis 7.0", True),
        ("2027.03.01", "mylock 1.1", "", True),
        ("2027.02.28", "mylock 1.1", "", False),
        ("2027.3", "mylock 1.1", "", False),
        ("2027.3", "mylock 2027.2", "", True),
    ],
)
def test_when_an_acceptance_ends(until, version, server, holds):
    entry = Accepted("f1", "known", until)
    assert (entry.holds(TODAY, version, server), entry.is_overdue(TODAY)) == (holds, until == PAST)


@pytest.mark.parametrize("until", [None, PAST])
def test_an_expired_acceptance_covers_no_bug_of_a_test(until, tmp_path):
    bug = Bug(BugEntry(OVERLAP, ""), tracked().signature)
    assert bool(accepted.of_violation(bug, RunFolder(tmp_path), accepting(bug.id, until=until))) is (until is None)


def formerly(old_id, claim=OVERLAP, **night):
    return replace(tracked(claim, (replace(SEEN, **night),)), former_ids=(old_id,))


STORED = tracked("fencing")
FURTHER = replace(tracked(), further=(FurtherId(tracked("told").signature, (STORED.id,)),))
BROAD = tracked(nights=(replace(SEEN, causes=("f1", "f2")),))


@pytest.mark.parametrize(
    ("bugs", "ids", "covered"),
    [
        ([formerly(STORED.id)], [STORED.id], [OVERLAP]),
        ([formerly(STORED.id), STORED], [STORED.id], ["fencing"]),
        ([FURTHER], [STORED.id], ["told"]),
        ([FURTHER, STORED], [STORED.id], ["fencing"]),
        ([BROAD], ["f1", "f2"], [OVERLAP]),
        ([BROAD], ["f1"], []),
        # All failed expectations once shared an ID. It stays with those of the first suite run that had any.
        ([formerly("f1"), formerly("f1", "asserted", time="2", suite="later")], ["f1"], [OVERLAP]),
        ([formerly("f1"), formerly("f1", "asserted", time="2")], ["f1"], [OVERLAP, "asserted"]),
        ([formerly("f1", time="2", suite="later"), formerly("f1", "asserted")], ["f1"], [OVERLAP, "asserted"]),
    ],
)
def test_which_bugs_the_id_of_an_earlier_release_covers(bugs, ids, covered):
    assert list(accepted.matched(bugs, accepting(*ids))) == [tracked(claim).id for claim in covered]


def test_a_bug_that_did_not_show_is_not_accepted():
    assert not accepted.of([tracked(nights=(SEEN, ABSENT))], accepting(tracked().id), TODAY)


@pytest.fixture
def night(tmp_path):
    """Conclude a suite whose one run showed the bugs whose last night says so. `filed` changes what was filed."""

    def concluded(bugs, decided=None, *, filed=None, only_new=False, **options):
        seen = [bug for bug in bugs if bug.nights[-1].seen]
        shown = [storage.Shown(bug.id, bug.claim_of(bug_id), bug_id) for bug in seen for bug_id in bug.latest_ids]
        known = {bug.id: bug for bug in bugs}
        update = replace(storage.Update(known, {0: shown} if shown else {}, counted=list(known)), **filed or {})
        run = suite_run(**{symptom.claim: INVALID for symptom in update.shown.get(0, ())})
        with mock.patch.object(storage, "update", return_value=update):
            return conclude("night", [run], tmp_path, decided or {}, "", only_new=only_new, announce=False, **options)

    return concluded


NEW, KNOWN, RETURNED = (tracked(nights=(*earlier, SEEN)) for earlier in ([], [SEEN], [SEEN, FIXED]))
WORSE = tracked(nights=(SEEN, replace(SEEN, news=(NEW.id,))))
SLOW = tracked("order")


@pytest.mark.parametrize(
    ("bugs", "decided", "codes"),
    [
        ([NEW], {}, [1, 1, 1]),
        ([KNOWN], {}, [1, 0, 1]),
        ([WORSE], {}, [1, 1, 1]),
        ([SLOW], {}, [1, 1, 0]),
        ([NEW], accepting(NEW.id), [0, 0, 0]),
        ([KNOWN], accepting(NEW.id, until=PAST), [1, 1, 1]),
        ([RETURNED], accepting(NEW.id), [1, 1, 1]),
        ([NEW, SLOW], accepting(NEW.id), [1, 1, 0]),
        ([NEW, STORED], accepting(NEW.id), [1, 1, 1]),
        ([NEW, SLOW], accepting(SLOW.id), [1, 1, 1]),
    ],
)
def test_the_exit_codes_for_failing_on_any_on_new_and_on_safety(night, bugs, decided, codes):
    assert [
        night(bugs, decided, **options)[0].exit for options in ({}, {"only_new": True}, {"only_safety": True})
    ] == codes


@pytest.mark.parametrize(("known", "other"), [*permutations(MILDEST_FIRST, 2), ("fencing", "leases")])
def test_an_accepted_id_covers_only_milder_symptoms(night, known, other):
    both = replace(SEEN, ids=(tracked(known).id, tracked(other).id))
    bug = replace(tracked(known, (both, both)), further=(FurtherId(tracked(other).signature),))
    is_milder = other in MILDEST_FIRST[: MILDEST_FIRST.index(known)]
    assert night([bug], accepting(bug.id))[0].exit == (0 if is_milder else 1)
    assert night([bug], accepting(bug.id), only_new=True)[0].exit == 0


def test_a_run_is_known_by_its_accepted_bugs_only(night):
    assert night([NEW, SLOW], accepting(NEW.id), only_safety=True)[0].entries[0].known == NEW.id


@pytest.mark.parametrize(
    ("nights", "until", "condition"),
    [
        ([], None, "in force"),
        ([], "1.0", "expired"),
        ([ABSENT], "1.0", "bug not shown"),
        ([ABSENT], PAST, "expired"),
        ([FIXED], None, "bug fixed"),
        ([FIXED, SEEN], None, "bug returned"),
    ],
)
def test_the_condition_of_an_acceptance(night, nights, until, condition):
    _, found = night([tracked(nights=(SEEN, *nights))], accepting(NEW.id, until=until) | accepting("f0"))
    assert [acceptance.condition for acceptance in found.acceptances] == [condition, "no such finding"]
    assert not found.unchecked


@pytest.mark.parametrize(("problem", "code"), [(None, 254), ("the directory cannot be written", 0)])
def test_a_bug_without_its_record_fails_a_suite_that_could_have_written_it(night, problem, code, tmp_path):
    with mock.patch.object(damage, "without_record", return_value=[tmp_path / "finding.json"]):
        assert night([], filed={"problem": problem})[0].exit == code


@pytest.mark.parametrize(("has_run", "reproduced"), [(True, True), (True, False), (False, True)])
def test_a_bug_of_a_replay_or_of_a_killed_suite_fails_this_one(night, has_run, reproduced, tmp_path):
    run = Sighting(-1, suite_run(overlap=INVALID), RunFolder(tmp_path)) if has_run else None
    filed = {"shown": {}, "recovered": {NEW.id: [NEW.id]}}
    summary, _ = night([NEW], filed=filed, replays={NEW.id: Replayed(run, reproduced)})
    assert (summary.exit, summary.entries[-1].results is not None) == (1, has_run and reproduced)


def test_only_the_graver_bug_beside_an_expected_one_is_filed(tmp_path):
    run = made_up_runs.Story().overlap(1).stale_token(5).run(tmp_path)
    run.results["run"]["expected_violations"] = ["fencing"]
    summary, found = made_up_runs.night(tmp_path, run)
    assert (summary.exit, {claim for bug in found.new for claim in bug.claims}) == (1, {OVERLAP})


@pytest.mark.parametrize(
    ("bugs", "shown"),
    [
        ([], ()),
        ([formerly("f1")], (NEW.id,)),
        ([BROAD], (NEW.id,)),
        ([replace(BROAD, nights=(*BROAD.nights, ABSENT))], ()),
    ],
)
def test_an_expired_former_id_is_a_deadline_for_the_bugs_that_showed(night, bugs, shown):
    (acceptance,) = night(bugs, accepting("f1", until=PAST))[1].acceptances
    assert (acceptance.condition, acceptance.shown) == ("expired", shown)


def test_each_bug_of_a_run_is_tolerated_by_itself(night):
    assert night([NEW, STORED], accepting(NEW.id))[1].filed == {0: {NEW.id: NEW.id, STORED.id: None}}


@pytest.mark.parametrize("is_renamed", [False, True])
@pytest.mark.parametrize("story", ["", "a pause"])
def test_the_id_of_a_story_accepts_what_an_earlier_search_named_by_its_check(story, is_renamed):
    signature = replace(NEW.signature, faults=("random",))
    further = FurtherId(STORED.signature, (signature.id,) if is_renamed else ())
    bug = replace(NEW, signature=signature, needs=Needs(story=story), further=(further,))
    covered = accepted.matched([bug], accepting(replace(signature, needs="a pause").id))
    assert (bug.id in covered, STORED.id in covered) == (bool(story), bool(story) and is_renamed)


def test_the_id_of_an_earlier_search_still_covers_all_its_bugs():
    narrower = replace(formerly(STORED.id), signature=replace(NEW.signature, needs="a pause"))
    assert list(accepted.matched([narrower, STORED], accepting(STORED.id))) == [narrower.id, STORED.id]
