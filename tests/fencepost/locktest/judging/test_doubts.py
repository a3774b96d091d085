"""Each rule by which a repeat settles a doubt or an error, on runs that differ in one fact."""

import pytest

from checker.claims.waits import NO_RECOVERY
from checker.faults.threats import STARVATION, UNKNOWN_QUORUM
from fencepost.campaigns.locktest.judging import doubts, surprises
from tests.fencepost.locktest.judging.stated_runs import STUCK, UNSAFE, doubt, log_of, run
from workloads.behaviours import steady

LATE, STARVED = doubt(STUCK), doubt(UNSAFE, STARVATION)
UNPROVOKED = doubt(STUCK, surprises.UNPROVOKED)
GAVE_UP = doubt(STUCK, surprises.LONG_WAIT, step="ask", asked_ns=10**10)
ASKS_FOR = '1 acquire k step="ask"\n@ %d\n1 ok 1'
STALLS = '@ 5\nnemesis busy {"ms": 2000}'

#: A doubt, the other facts of its run, the repeat, and whether that settles the doubt.
REPEATS = {
    "clean": (LATE, {}, run(), True),
    "error": (LATE, {}, run(error="no disk"), False),
    "same doubt": (LATE, {}, run(doubts=[LATE]), False),
    "gap": (LATE, {}, run(gap="missed"), False),
    "gap in both": (LATE, {"gap": "missed"}, run(gap="missed"), True),
    "violation despite a gap": (LATE, {}, run(STUCK, gap="missed"), True),
    "unknown quorum": (doubt(STUCK, UNKNOWN_QUORUM), {}, run(), False),
    "unprovoked": (UNPROVOKED, {}, run(), False),
    "unprovoked, then explained": (UNPROVOKED, {}, run(UNSAFE), True),
    "gave up, then quick": (GAVE_UP, {}, run(history=ASKS_FOR % 1), False),
    "gave up, then slow": (GAVE_UP, {}, run(history=ASKS_FOR % 9), True),
    "safety": (doubt(UNSAFE), {}, run(), False),
    "starved": (STARVED, {}, run(), True),
    "starved again": (STARVED, {}, run(starved=True), False),
    "stalled for as long": (STARVED, {"history": STALLS}, run(history=STALLS), False),
    "starved, with a gap in both": (STARVED, {"gap": "missed"}, run(gap="missed"), False),
    "starved under random load": (STARVED, {"workload": steady.KIND}, run(), False),
    "undecided under random load": (doubt(UNSAFE, "undecided"), {"workload": steady.KIND}, run(), True),
}


@pytest.mark.parametrize("name", REPEATS)
def test_a_repeat_settles_a_doubt_only_without_its_cause(name):
    finding, fields, repeat, settles = REPEATS[name]
    first = run(doubts=[finding], **fields)
    assert doubts.unsettled(log_of(first, repeat), first) == ([] if settles else [finding])


def test_a_confirming_run_adds_only_doubts_about_other_safety_claims():
    other = doubt(UNSAFE._replace(claim="fencing"))
    rerun = run(confirms=UNSAFE, doubts=[LATE, doubt(UNSAFE), other])
    assert doubts.unsettled(log_of(rerun), rerun) == [other]


@pytest.mark.parametrize(
    ("confirms", "repeat", "lasting"),
    [(None, run(error="x"), "no disk"), (None, run(), None), (STUCK, run(error="x"), None)],
)
def test_an_error_of_a_first_run_lasts_until_a_repeat_has_none(confirms, repeat, lasting):
    first = run(error="no disk", confirms=confirms)
    assert doubts.lasting_error(log_of(first, repeat), first) == lasting


def test_a_run_without_doubts_or_an_error_need_not_be_in_the_log():
    assert (doubts.unsettled(log_of(), run()), doubts.lasting_error(log_of(), run())) == ([], None)


FINAL = 'nemesis phase {"name": "final"}\n'
TIMES_OUT, REFUSED = "1 acquire k\n1 info\n", "1 acquire k\n1 fail held\n"
WAITS = f'nemesis {NO_RECOVERY} {{"ms": 9000}}\n'
OF_KEY = doubt(STUCK, key="k")
ENDINGS = {
    "unanswered at the end": (OF_KEY, {}, True),
    "no cluster": (OF_KEY, {"cause_of": None}, False),
    "no fault": (OF_KEY, {"nemesis": ()}, False),
    "no final phase": (OF_KEY, {"history": TIMES_OUT}, False),
    "unanswered earlier": (OF_KEY, {"history": TIMES_OUT + FINAL}, False),
    "unanswered release": (OF_KEY, {"history": FINAL + "1 release k 1\n1 info"}, False),
    "granted": (OF_KEY, {"history": FINAL + "1 acquire k\n1 ok 1"}, False),
    "refused": (OF_KEY, {"history": FINAL + REFUSED}, False),
    "refused and starved": (doubt(STUCK, STARVATION, "k"), {"history": FINAL + REFUSED}, True),
    "no recovery at the end": (LATE, {"history": FINAL + WAITS}, True),
    "no recovery earlier": (LATE, {"history": WAITS + FINAL}, False),
}


@pytest.mark.parametrize("name", ENDINGS)
def test_another_cluster_says_nothing_about_one_that_never_recovered(name):
    finding, fields, is_its_own = ENDINGS[name]
    on_a_cluster = {"cause_of": lambda *_: STUCK, "nemesis": ("kill",), "history": FINAL + TIMES_OUT}
    assert doubts.is_of_its_own_cluster(run(**on_a_cluster | fields).attempt, finding) == is_its_own
