"""Each reason for which a test without a bug is incomplete, beside the nearest test that is complete."""

from types import SimpleNamespace
from unittest import mock

import pytest

from checker import Promises
from checker.chance_counts import ANY, ONE_HOLDER, Count, FaultCounts
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE
from fencepost.campaigns.locktest.cases.requirements import Absent, Late
from fencepost.campaigns.locktest.judging import confirmation, gaps
from fencepost.campaigns.locktest.judging.omissions import Omissions, Skipped, Untested
from fencepost.results.lock_test import State
from fencepost.scenario.lock_test import LockTestSpec
from tests.fencepost.results.constructed import OVERLAP, case

HELD = case(State.HELD, "kill.one", guarantees={OVERLAP: State.HELD})
SKIPPED = case(State.NOT_EXERCISED, "kill.all")
UNPROVEN = {"kill": FaultCounts(1, 1, {ONE_HOLDER: Count(blind=1, unproven=1, timeout_s=9)})}


def planned(name="kill.all", waived=(), proven=True, **fields):
    waiver = SimpleNamespace(claims=set(waived), proven=proven, reason="a pause")
    defaults = {"row": "kill", "title": "", "essential": False, "optional": False, "unpromised": False}
    return SimpleNamespace(name=name, waiver=waiver, **defaults | fields)


def ran(gap=None, error=None, unexplained=False, chances=None, **of_case):
    facts = {"gap": gap, "unmet": gap, "error": error, "unexplained": unexplained, "chances": chances}
    return SimpleNamespace(attempt=SimpleNamespace(case=planned(**of_case), **facts))


def log_of(runs, chances=None, requests=("SET",)):
    def of(name):
        return [run for run in runs if run.attempt.case.name == name]

    return SimpleNamespace(runs=runs, of=of, chances=chances or {}, protocol={ACQUIRE: requests})


def reasons(cases=(HELD,), runs=(), only=(), search=None, networked=True, missing=None, omitted=None, **logged):
    subject = SimpleNamespace(spec=LockTestSpec(only=only, search=search), networked=networked, promises=Promises())
    omissions = Omissions(**{"selected": 1} | (omitted or {}))
    return list(gaps.gaps(subject, log_of(runs, **logged), omissions, cases, missing or {}))


BY_NAME = {"cases": (HELD, SKIPPED), "only": ("kill",)}
UNFINISHED = {"omitted": {"unfinished": {"kill.all": planned()}}}


@pytest.mark.parametrize(
    ("test", "count"),
    [
        ({}, 0),
        ({"omitted": {"unusable": "it raises"}}, 1),
        ({"omitted": {"selected": 0}}, 1),
        ({"omitted": {"not_run": [Skipped(planned(), "why", blocks=True)]}}, 1),
        ({"omitted": {"not_run": [Skipped(planned(), "why", blocks=False)]}}, 0),
        ({"omitted": {"impossible": {"kill": Untested("why", blocks=True)}}}, 1),
        ({"omitted": {"impossible": {"kill": Untested("why", blocks=False)}}}, 0),
        (UNFINISHED, 0),
        ({"only": ("kill.all",)}, 0),
        (UNFINISHED | {"only": ("kill.all",)}, 1),
        (UNFINISHED | {"cases": [case(State.HELD, ACQUIRE.name, guarantees=HELD.guarantees)]}, 1),
        ({"requests": ()}, 1),
        ({"requests": (), "networked": False}, 0),
        ({"requests": (), "search": 1}, 0),
        ({"cases": [case(State.HELD, guarantees={"available": State.HELD, OVERLAP: State.NOT_PROMISED})]}, 1),
        ({"cases": [SKIPPED], "missing": {"kill": "why"}}, 1),
        ({"chances": UNPROVEN}, 1),
        ({"chances": UNPROVEN, "search": 1}, 0),
        ({"runs": [ran(proven=False)]}, 1),
        (BY_NAME, 1),
        (BY_NAME | {"only": ("kill.one",)}, 0),
        (BY_NAME | {"missing": {"kill": "why"}}, 1),
        (BY_NAME | {"runs": [ran("it missed its moment")]}, 1),
        (BY_NAME | {"runs": [ran(Late("too slow"))]}, 1),
        (BY_NAME | {"runs": [ran(Absent("no such call"))]}, 0),
        (BY_NAME | {"runs": [ran(Absent("no such call"))], "only": ("kill.all",)}, 1),
    ],
)
def test_reasons_to_be_incomplete(test, count):
    assert len(reasons(**test)) == count


@pytest.mark.parametrize(
    ("runs", "left_out", "is_untested"),
    [
        ([ran()], [planned("other")], False),
        ([ran()], [planned("other", essential=True)], True),
        ([ran()], [planned(essential=True)], False),
        ([ran(essential=True)], [planned("other", essential=True)], False),
        ([ran("missed")], [], True),
        ([ran("missed", error="no disk")], [], False),
        ([ran("missed", unpromised=True)], [], False),
        ([ran("missed", waived=[OVERLAP])], [], False),
        ([ran("missed", optional=True)], [], False),
        ([ran(), ran("missed")], [], False),
        ([ran(), ran("missed", essential=True)], [], True),
        ([ran(), ran("missed", unexplained=True)], [], True),
    ],
)
def test_when_a_kind_of_fault_is_untested(runs, left_out, is_untested):
    omissions = Omissions(unfinished={unfinished.name: unfinished for unfinished in left_out})
    with mock.patch.object(confirmation, "representative_runs", return_value=runs):
        assert ("kill" in gaps.unexercised_rows(log_of(runs), omissions)) is is_untested


@pytest.mark.parametrize(
    ("count", "rows"), [(Count(), []), (Count(timeout_s=9), ["kill"]), (Count(1, timeout_s=9), [])]
)
def test_a_row_is_blind_if_timeouts_took_all_its_chances(count, rows):
    assert gaps.blind_rows(log_of([ran(chances={ANY: FaultCounts(1, 1, {ONE_HOLDER: count})})])) == rows
