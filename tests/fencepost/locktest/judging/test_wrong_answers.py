"""A definite wrong answer is a bug at once. What time may explain has to recur."""

from dataclasses import replace

import pytest

from checker import Verdict
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.campaigns.locktest.judging import confirmation, symptoms
from tests.checker.pairs.notation import pairs
from tests.fencepost.locktest.judging.constructed_results import on_cluster, on_redis
from tests.fencepost.locktest.judging.stated_runs import STUCK, log_of, run
from tests.fencepost.locktest.periods.scripted_search import search
from tests.fencepost.locktest.stories import TERMS, Story, without_docker  # noqa: F401


def refused(ending):
    refusals = f"1 acquire k7 {TERMS}\n1 fail held\n" * 3
    # The wait of the last acquire makes the story allow for the 20 s.
    later = "2 acquire k2 lease_ms=3000 wait_ms=1000\n2 ok\n2 release k2\n2 ok\n"
    return Story(after=f"0 acquire k7 {TERMS}\n0 ok\n{ending}@ {{t+20}}\n{refusals}{later}")


RELEASED, EXPIRED = refused("0 release k7\n0 ok\n"), refused("")
BOTH = pytest.mark.parametrize(("story", "code"), [(RELEASED, 1), (EXPIRED, 2)], ids=["released", "expired"])


@pairs(
    "checks=[available]",
    """
    the release succeeded: 1 c1 acquire; 2 c1 release {ok|timeout}; 20..26/2 c2 acquire held
    or the key was never taken: {|1 c1 acquire}; 20..26/2 c2 acquire held
    no acquire was in doubt: 1 c1 acquire; 2 c1 release; {|3 c3 acquire timeout}; 20..26/2 c2 acquire held
    a refusal and no timeout: 20..30/5 c2 acquire {held|gave-up} wait=4 took=4
    several: 20..{24|22}/2 c2 acquire held
    or one that is declared definite: {answers=definite|}; 20 c2 acquire held
    all of the free key: 20 c2 acquire held; {|23 c1 acquire}; 24..26/2 c2 acquire held
    since its release: 1 c1 acquire; 5 c1 release; {22..24|2..4}/2 c2 acquire held; 20 c2 acquire held
    the cited call is one: 1-9 pause n2; 2..8/2 c2 acquire held; 20-26 c2 acquire {held|gave-up} wait=6
""",
)
def test_a_violation_is_a_wrong_answer(checked):
    (finding,) = (one for one in checked.findings if one.verdict is Verdict.INVALID)
    evidence = Evidence(checked.history, checked.results, None)
    return symptoms.is_wrong_answer(finding, evidence, checked.options.promises)


@BOTH
def test_a_library_fails_although_its_rerun_passes(story, code):
    assert on_redis({"overrun": [story, Story()]}, ("overrun",)).exit_code == code


@BOTH
def test_a_cluster_case_is_not_rerun(story, code):
    done = on_cluster({"cluster.kill.leader": story}, ("cluster.kill.leader",))
    assert (done.exit_code, any(one.name.endswith(".alone") for one in done.runs)) == (code, code == 2)


@BOTH
def test_a_search_needs_one_sighting(story, code):
    result, _ = search(lambda number, _: number == 1 and story, periods=3)
    assert result.exit_code == code


def test_a_failure_of_the_harness_explains_it():
    story = replace(RELEASED, failure="a fault was not healed")
    assert not on_redis({"overrun": [story, Story()]}, ("overrun",)).failures


@pytest.mark.parametrize("is_same_cause", [True, False])
def test_any_key_of_a_cause_can_prove_it_for_good(is_same_cause):
    cause = STUCK._replace(fault="random")
    shown = run(cause, cause_of=lambda *_: cause if is_same_cause else STUCK)
    shown.attempt.wrong_answers = [replace(shown.causes[cause], key="another")]
    assert bool(confirmation.confirmed_causes(log_of(shown))) is is_same_cause
