"""From the cases of a `fencepost test` to its exit code."""

from itertools import permutations
from unittest import mock

import pytest
from msgspec import structs

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.findings.accepted import Accepted
from fencepost.results.bugs.failure import Trigger
from fencepost.results.gap import Kind
from fencepost.results.lock_test import State
from fencepost.results.of_test import judged
from tests.fencepost.results.constructed import MILDEST_FIRST, OVERLAP, case, failure, lock_test

KNOWN = [failure("available", tolerated="accepted")]
BROKEN, HELD, UNDECIDED, SKIPPED = map(case, (State.BROKEN, State.HELD, State.UNKNOWN, State.NOT_EXERCISED))
UNSAFE, SLOW = (case(State.UNKNOWN, doubts={claim: "why"}) for claim in (OVERLAP, "available"))
OPTIONAL = case(State.NOT_EXERCISED, optional=True)


@pytest.mark.parametrize(
    ("test", "code", "code_on_safety"),
    [
        (lock_test(HELD), 0, 0),
        (lock_test(HELD, problems=["why"]), 3, 3),
        (lock_test(UNDECIDED), 2, 2),
        (lock_test(case(State.ERROR)), 255, 255),
        (lock_test(case(State.UNKNOWN, error="no disk")), 255, 255),
        (lock_test(BROKEN), 1, 1),
        (lock_test(case(State.BROKEN, error="no disk")), 1, 1),
        (lock_test(UNSAFE), 2, 2),
        (lock_test(SLOW), 2, 0),
        (lock_test(UNSAFE, unusable=True), 2, 2),
        (lock_test(SLOW, unusable=True), 0, 0),
        (lock_test(HELD, reruns=[UNSAFE]), 2, 2),
        (lock_test(HELD, unconfirmed=[failure(OVERLAP)]), 2, 2),
        (lock_test(UNDECIDED, unconfirmed=KNOWN), 0, 0),
        (lock_test(BROKEN, failures=KNOWN), 0, 0),
        (lock_test(UNDECIDED, failures=KNOWN), 0, 0),
        (lock_test(BROKEN, case(State.BROKEN, "consequence"), failures=KNOWN), 0, 0),
        (lock_test(case(State.BROKEN, error="no disk"), failures=KNOWN), 255, 255),
        (lock_test(case(State.BROKEN, doubts=UNSAFE.doubts), failures=KNOWN), 2, 2),
    ],
)
def test_exit_codes(test, code, code_on_safety):
    assert (judged(test).exit, judged(test, safety_only=True).exit) == (code, code_on_safety)


def test_a_bug_is_listed_with_the_cases_that_it_broke():
    test = lock_test(HELD, case(State.BROKEN, "other"), BROKEN, failures=KNOWN)
    assert [len(child.bugs) for child in judged(test).children] == [1, 0, 0]


@pytest.mark.parametrize(
    ("test", "kind"),
    [
        (lock_test(SKIPPED), Kind.SKIPPED),
        (lock_test(SKIPPED, failures=KNOWN, exit_code=0), Kind.SKIPPED),
        (lock_test(SKIPPED, failures=[failure(OVERLAP)]), Kind.DETAIL),
        (lock_test(OPTIONAL), Kind.DETAIL),
        (lock_test(OPTIONAL, guarantees={"kill": {OVERLAP: State.NOT_EXERCISED}}), Kind.SKIPPED),
    ],
)
def test_which_skipped_cases_are_reported(test, kind):
    assert [gap.kind for gap in judged(test).children[0].gaps] == [kind]


def accepting(bug_id):
    return Tolerance(accepted={bug_id: Accepted(bug_id, "known")})


@pytest.mark.parametrize(("known", "other"), list(permutations(MILDEST_FIRST, 2)))
def test_an_accepted_id_covers_only_milder_symptoms_of_its_own_bug(known, other):
    one_bug = lock_test(BROKEN, failures=[failure(known, also=(failure(other),))])
    two_bugs = lock_test(BROKEN, failures=[failure(known), failure(other)])
    tolerance = accepting(Tolerance().apply(one_bug).failures[0].id)
    assert judged(tolerance.apply(one_bug)).exit == (MILDEST_FIRST.index(other) > MILDEST_FIRST.index(known))
    assert judged(tolerance.apply(two_bugs)).exit == 1


@pytest.mark.parametrize(("claim", "safety_only", "code"), [("order", True, 0), ("order", False, 1), ("told", True, 1)])
def test_fail_on_safety(claim, safety_only, code):
    assert judged(Tolerance(safety_only).apply(lock_test(BROKEN, failures=[failure(claim)]))).exit == code


@pytest.mark.parametrize(
    ("former", "notes"),
    [
        pytest.param(Trigger("reply lost", "acquire", "SET", ""), 0, id="of a longer test"),
        pytest.param(Trigger("reply lost", "acquire", "SET"), 1, id="broad"),
        pytest.param(Trigger("reply lost", fault=""), 1, id="without a request"),
    ],
)
def test_a_former_id_accepts_its_bug_with_a_note_if_it_can_accept_others(former, notes, tmp_path):
    bug = failure(OVERLAP, trigger=Trigger("request delayed", "acquire", "SET", ""), former=((OVERLAP, former),))
    test = lock_test(BROKEN, failures=[bug])
    tolerated = accepting(test.identify(bug, RunFolder(tmp_path)).former[0].id).apply(test)
    assert (judged(tolerated).exit, len(tolerated.notes)) == (0, notes)


@pytest.mark.parametrize(("search", "code", "notes"), [(None, 0, 1), (mock.sentinel.figures, 1, 0)])
def test_only_a_search_is_judged_again_by_its_stories(search, code, notes, tmp_path):
    bug = failure(OVERLAP, trigger=Trigger("a kill", fault=""), former=((OVERLAP, Trigger("any fault")),))
    test = lock_test(BROKEN, failures=[bug], search=search, summary="unsafe")
    tolerance = accepting(test.identify(bug, RunFolder(tmp_path)).former[0].id)
    before = tolerance.apply(test)
    retold = structs.replace(before, failures=[failure("fencing", tolerated="accepted")])
    after = tolerance.apply_again(before, retold)
    assert (judged(after).exit, len(after.notes)) == (code, notes)
