"""A verdict follows from the reason of an error, whatever its wording."""

from pathlib import Path

import pytest
from msgspec.structs import replace

import checker
from checker import error_reasons
from checker.error_reasons import PREFIXES, SPELLINGS, Reason, reason_of
from cluster.libraries.runtime import call_dispatch
from cluster.systems import base
from tests.checker import script
from tests.checker.samples import sizes
from tests.checker.simulated_locks import Simulation

OBSERVATIONS = (Reason.HELD, Reason.NOT_HELD, Reason.STALE_TOKEN)
WAITS_FOR_A_FREE_KEY = "0 acquire a\n0 ok 1\n0 release a 1\n0 ok\n@ 5\n1 acquire a wait_ms=6000\n@ 12\n1 "


def reworded(event):
    reason = reason_of(event.error)
    if reason is None or reason in OBSERVATIONS:
        return event
    return replace(event, error="something else", value={**(event.value or {}), "reason": reason.value})


@pytest.mark.parametrize("ending", ["info no answer within 7 s", "fail timeout", "info gave up", "info abandoned"])
def test_a_reserved_error_and_its_reason_give_the_same_verdict(ending):
    events = script.events(WAITS_FOR_A_FREE_KEY + ending)
    assert checker.check(events, ["available"]).violated
    assert checker.check(map(reworded, events), ["available"]).violated


@sizes(30, 100)
def test_rewording_every_error_of_a_simulated_run_changes_no_result(histories: int):
    def decided(events, options):
        claims = checker.check(
            events, ["mutual-exclusion", "available", "told", "answers", "timely", "errors"], options
        )
        return [(one.verdict, one.numbers, one.judged, one.exempted) for one in claims.claims.values()]

    for run in map(Simulation, range(histories)):
        assert decided([*map(reworded, run.events)], run.options) == decided(run.events, run.options)


@pytest.mark.parametrize(
    ("error", "value", "reason"),
    [
        ("timeout", {"reason": "other"}, Reason.OTHER),
        ("held", {"reason": "timeout"}, Reason.HELD),
        ("busy", {"reason": "held"}, Reason.OTHER),
        ("timeout", {"reason": ["of another tool"]}, Reason.TIMEOUT),
        ("raised", None, Reason.OTHER),
        (None, None, None),
    ],
)
def test_a_stated_reason_wins_over_the_wording_but_not_over_an_observation(error, value, reason):
    assert reason_of(error, value) is reason


def test_code_that_runs_without_the_checker_spells_its_errors_alike():
    assert (call_dispatch.UNABLE, call_dispatch.PROCESS_GONE) == (error_reasons.UNABLE, error_reasons.PROCESS_GONE)
    assert (base.UNABLE, base.ENDED) == (error_reasons.UNABLE, error_reasons.ENDED)


def test_the_manual_lists_everything_that_is_reserved():
    page = (Path(__file__).parents[2] / "docs" / "reference" / "histories.md").read_text()
    assert [word for word in (*Reason, *SPELLINGS) if f"`{word}`" not in page] == []
    assert [prefix for prefix in PREFIXES if f"`{prefix}...`" not in page] == []
