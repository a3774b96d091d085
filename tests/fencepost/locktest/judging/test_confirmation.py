"""Each rule that confirms or clears a violation, on logs that differ in one fact."""

from types import SimpleNamespace

import pytest

from checker.claims import node_exits
from checker.service.outages import PERSISTS
from fencepost.campaigns.libraries.adapter_checks import CheckStatus
from fencepost.campaigns.locktest.cases.baseline_cases import WAIT
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.cases.neighbour_cases import BESIDE_OTHERS
from fencepost.campaigns.locktest.cases.requirements import NEVER_WAITS
from fencepost.campaigns.locktest.judging import confirmation, root_causes
from fencepost.campaigns.locktest.judging.run_log import BasicCheck
from fencepost.results.lock_test import State
from tests.fencepost.locktest.judging.stated_runs import STUCK, UNSAFE, doubt, log_of, run

OTHER_STUCK, OTHER_UNSAFE = STUCK._replace(origin="renew"), UNSAFE._replace(origin="renew")
ON_A_CLUSTER, EXIT = UNSAFE._replace(fault="kill"), Cause(node_exits.CLAIM, "n1")
ERROR, OTHER_SYMPTOM = {"error": "a fault was not healed"}, {"data": {"kind": "other"}}
PASSES_ALONE = run(confirms=UNSAFE)
PROVOKED = Cause("fencing", "neighbours")
INTERFERENCE = run(PROVOKED, name=BESIDE_OTHERS), run(confirms=PROVOKED, name=BESIDE_OTHERS)
FORKED = run(UNSAFE), run(UNSAFE), PASSES_ALONE


@pytest.fixture(autouse=True)
def no_concurrent_grants(monkeypatch):
    monkeypatch.setattr(root_causes, "blame_of", lambda *_: SimpleNamespace(shape=None))


def rows(names, table):
    return pytest.mark.parametrize(names, table.values(), ids=table)


@rows(
    "runs, state",
    {
        "unsafe once": ([run(UNSAFE)], "confirmed"),
        "unsafe once, and not in its rerun": ([run(UNSAFE), PASSES_ALONE], "confirmed"),
        "unsafe on a cluster": ([run(ON_A_CLUSTER)], "final"),
        "unsafe twice with errors": ([run(UNSAFE, **ERROR), run(UNSAFE, confirms=UNSAFE, **ERROR)], "final"),
        "unsafe only beside others": ([run(UNSAFE, event=CONTENTION), PASSES_ALONE, *INTERFERENCE], "doubt"),
        "stuck once": ([run(STUCK)], "doubt"),
        "stuck once, and not in its rerun": ([run(STUCK), run(confirms=STUCK)], "doubt"),
        "stuck through a second wait": ([run(STUCK, data={PERSISTS: True})], "final"),
        "stuck in its rerun": ([run(STUCK), run(STUCK, confirms=STUCK, **ERROR)], "final"),
        "stuck twice with errors": ([run(STUCK, **ERROR), run(STUCK, confirms=STUCK, **ERROR), run()], "doubt"),
        "stuck in another's rerun": ([run(STUCK), run(STUCK, confirms=UNSAFE)], "final"),
        "stuck otherwise in its rerun": ([run(STUCK), run(OTHER_STUCK, confirms=STUCK, **OTHER_SYMPTOM)], "final"),
        "and in another's": ([run(STUCK), run(OTHER_STUCK, confirms=UNSAFE, **OTHER_SYMPTOM)], "doubt"),
        "its rerun has no cause": ([run(STUCK), run(confirms=STUCK, violations=[doubt(STUCK)])], "doubt"),
        "its rerun violates another claim": ([run(STUCK, UNSAFE), run(UNSAFE, confirms=STUCK)], "doubt"),
        "one symptom twice": ([run(STUCK), run(OTHER_STUCK)], "confirmed"),
        "and after its rerun": ([run(STUCK), run(OTHER_STUCK), run(confirms=STUCK)], "final"),
        "and after a spoiled one": ([run(STUCK), run(OTHER_STUCK), run(confirms=STUCK, **ERROR)], "confirmed"),
        "once only beside others": ([run(STUCK, name="own"), run(STUCK), PASSES_ALONE, *INTERFERENCE], "doubt"),
    },
)
def test_what_confirms_the_first_violation(runs, state):
    log, cause = log_of(*runs), next(iter(runs[0].causes))
    assert confirmation.is_confirmed(log, cause) == (state != "doubt")
    assert (cause in confirmation.confirmed_causes(log)) == (state == "final")


@pytest.mark.parametrize(
    ("cause", "fields", "repeated"),
    [(STUCK, {}, STUCK), (STUCK, ERROR, None), (OTHER_STUCK, {}, None), (UNSAFE, {}, None)],
)
def test_a_search_repeats_only_a_known_symptom(cause, fields, repeated):
    assert confirmation.repeated_by(log_of(run(STUCK, UNSAFE)), run(cause, **fields).attempt, [cause]) == repeated


@rows(
    "cause, marks, runs, counts",
    {
        "unclear": (UNSAFE, (CheckStatus.UNKNOWN, None), (), False),
        "late, in one round": (STUCK, (CheckStatus.WRONG, None), (), True),
        "late twice": (STUCK, (CheckStatus.WRONG, CheckStatus.WRONG), (), True),
        "late once": (STUCK, (CheckStatus.WRONG, CheckStatus.FINE), (), False),
        "unsafe once": (UNSAFE, (CheckStatus.WRONG, CheckStatus.FINE), (), True),
        "unsafe once, where cases interfere": (UNSAFE, (CheckStatus.WRONG, CheckStatus.FINE), INTERFERENCE, False),
    },
)
def test_when_a_basic_check_is_a_violation(cause, marks, runs, counts):
    first, again = marks
    check = BasicCheck("try.1", SimpleNamespace(mark=first, claim=cause.claim), again)
    assert confirmation.is_violation(log_of(*runs), check) == counts


@rows(
    "runs, wanted",
    {
        "a pass": ([run()], False),
        "an error": ([run(**ERROR)], True),
        "a transient doubt": ([run(doubts=[doubt(STUCK)])], True),
        "a gap": ([run(gap="missed")], True),
        "a lasting gap": ([run(gap=NEVER_WAITS)], False),
        "a gap beside a violation": ([run(STUCK, gap="missed")], False),
        "one failure with forks": (FORKED[1:], True),
        "two failures with forks": (FORKED, False),
    },
)
def test_what_a_repeat_can_settle(runs, wanted):
    assert confirmation.wants_repeat(log_of(*runs, forks=True), "case") == wanted


def missing(situation):
    return run(confirms=UNSAFE, state=State.NOT_EXERCISED, unmet=situation)


@rows(
    "runs, passed",
    {
        "it did": ([run(UNSAFE), PASSES_ALONE], True),
        "it passed only beside others": ([run()], False),
        "it also failed alone": ([run(UNSAFE, confirms=UNSAFE), PASSES_ALONE], False),
        "both missed the situation": ([run(UNSAFE, missed="a wait"), missing("a wait")], True),
        "they missed different ones": ([run(UNSAFE, missed="a wait"), missing("a grant")], False),
        "a failed run reached it": ([run(UNSAFE), run(UNSAFE, missed="a wait"), missing("a wait")], False),
    },
)
def test_whether_a_case_passed_alone(runs, passed):
    assert confirmation.passed_alone(log_of(*runs), "case") == passed


@rows(
    "runs, differ",
    {
        "twice with forks, never without": (FORKED, True),
        "once": (FORKED[1:], False),
        "not always": ([*FORKED, run()], False),
        "only stuck": ([run(STUCK), run(STUCK), PASSES_ALONE], False),
        "the rerun missed the case": ([*FORKED[:2], missing("a wait")], False),
        "the case does not fork": ([run(UNSAFE, forks=False), *FORKED], False),
        "the case is a race": ([run(UNSAFE, event=CONTENTION), *FORKED], False),
        "another case repeats the cause": ([*FORKED, run(UNSAFE, confirms=UNSAFE, name="other")], False),
        "a plain wait is unsafe with forks": ([*FORKED, run(PROVOKED, name=WAIT.name)], True),
        "and without them": ([*FORKED, run(PROVOKED, confirms=PROVOKED, name=WAIT.name)], False),
    },
)
def test_forks_are_blamed_only_by_an_experiment(runs, differ):
    assert confirmation.forks_differ(log_of(*runs, forks=True)) == differ
    assert not confirmation.forks_differ(log_of(*runs, forks=False))


@rows(
    "other, is_removed, is_unclear",
    {
        "the same cause": (run(UNSAFE, STUCK, name="other"), True, False),
        "another cause": (run(OTHER_UNSAFE, name="other"), False, True),
        "a node's exit": (run(UNSAFE, EXIT, name="other"), False, False),
        "a pass": (run(name="other"), False, False),
        "no forks": (run(UNSAFE, name="other", forks=False), False, False),
        "a rerun": (run(STUCK, name="other", confirms=STUCK), False, False),
    },
)
def test_forks_clear_only_what_they_explain(other, is_removed, is_unclear):
    confirmation.distrust_forks(log := log_of(*FORKED, other, forks=True))
    assert (other not in log.runs, other in log.perhaps_forked) == (is_removed, is_unclear)


@rows(
    "failed, others, is_cleared",
    {
        "it passes alone": (run(UNSAFE), [PASSES_ALONE, *INTERFERENCE], True),
        "it never ran alone": (run(UNSAFE), INTERFERENCE, False),
        "nothing was provoked": (run(UNSAFE), [PASSES_ALONE, INTERFERENCE[1]], False),
        "the provocation has no control": (run(UNSAFE), [PASSES_ALONE, INTERFERENCE[0]], False),
        "a race": (run(UNSAFE, event=CONTENTION), [PASSES_ALONE, *INTERFERENCE], False),
        "a node's exit": (run(UNSAFE, EXIT), [PASSES_ALONE, *INTERFERENCE], False),
        "its own server": (run(UNSAFE, own_server=True), [PASSES_ALONE, *INTERFERENCE], False),
        "no neighbours": (run(UNSAFE, alone=True), [PASSES_ALONE, *INTERFERENCE], False),
    },
)
def test_neighbours_clear_only_what_they_explain(failed, others, is_cleared):
    log = log_of(failed, *others)
    assert (UNSAFE not in confirmation.by_cause(log)) == is_cleared
    assert PASSES_ALONE not in confirmation.disturbed_runs(log)
