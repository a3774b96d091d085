"""What the checker's verdicts on one run mean for its case."""

from dataclasses import replace

import pytest

from fencepost.campaigns.locktest.cases.case_scenario import (
    NO_WAIVER,
    STUCK,
    VICTIM,
    WITNESS,
    Cause,
    Script,
    Suspect,
)
from fencepost.campaigns.locktest.cases.client_fault_cases import CLIENT_CLOCKS
from fencepost.campaigns.locktest.cases.usage_cases import USAGE_WAIVERS
from fencepost.campaigns.locktest.judging import root_causes
from fencepost.results.lock_test import State
from nemesis.kinds import DROP_REQUEST
from tests.fencepost.locktest.scripted_lock import FINE, LATE_RELEASE, SLOW, TWO_HOLDERS, attempt, subject

NESTING = USAGE_WAIVERS["nesting"]._replace(after=("own",))
NESTED = TWO_HOLDERS.replace("wait_ms=0", 'wait_ms=0 step="own"', 1)
JUMP = 'nemesis client-clock {"fault": "f1", "action": "injected", "targets": ["client-2"], "evidence": "seen"}\n'
OVER = JUMP + JUMP.replace("injected", "healed") + "@ 9\n"
CRASH = 'nemesis exit {"node": "n1"}\n'


def case(row="a row", fault=None, **fields):
    script = Script(subject())
    script.acquire("own", VICTIM)
    script.probe("witness", WITNESS)
    if fault is not None:
        script.fault("fault", fault)
    return replace(script.case("name", row, "title", **fields), requires=())


@pytest.mark.parametrize(
    ("history", "waiver", "failure", "state"),
    [
        (FINE, NO_WAIVER, None, State.HELD),
        (TWO_HOLDERS, NO_WAIVER, None, State.BROKEN),
        (NESTED, NESTING, None, State.NOT_PROMISED),
        (TWO_HOLDERS, NESTING, None, State.BROKEN),
        (JUMP + TWO_HOLDERS, STUCK, None, State.BROKEN),
        (JUMP + SLOW, STUCK, None, State.NOT_PROMISED),
        (SLOW, STUCK, None, State.BROKEN),
        (JUMP + TWO_HOLDERS, CLIENT_CLOCKS, None, State.NOT_PROMISED),
        (f"{TWO_HOLDERS}\n{JUMP}", CLIENT_CLOCKS, None, State.BROKEN),
        (OVER + TWO_HOLDERS, CLIENT_CLOCKS, None, State.BROKEN),
        (JUMP.replace("seen", "") + TWO_HOLDERS, CLIENT_CLOCKS, None, State.BROKEN),
        (JUMP.replace("client-clock", "client-pause") + TWO_HOLDERS, CLIENT_CLOCKS, None, State.BROKEN),
        (JUMP + CRASH + FINE, CLIENT_CLOCKS, None, State.BROKEN),
        (FINE, NO_WAIVER, "the server died", State.ERROR),
        (TWO_HOLDERS, NO_WAIVER, "the server died", State.BROKEN),
    ],
)
def test_the_state_of_a_case(history, waiver, failure, state, tmp_path):
    run = attempt(case(waiver=waiver), history, tmp_path / "run", failure=failure)
    assert run.state is state


def test_a_run_that_the_harness_cut_short_holds_nothing(tmp_path):
    states = attempt(case(), SLOW, tmp_path / "run", failure="the server died").guarantees
    assert (states["timely"], states["mutual-exclusion"]) == (State.BROKEN, State.NOT_EXERCISED)


@pytest.mark.parametrize(
    ("row", "history", "suspect", "cause"),
    [
        ("no fault", TWO_HOLDERS, None, ("mutual-exclusion", "name", None, True)),
        ("no fault", LATE_RELEASE, None, ("mutual-exclusion", "release", True)),
        ("client paused", SLOW, None, ("timely", "client disconnected", None)),
        ("request lost", SLOW, Suspect("SET", "acquire", False), ("timely", "acquire", False)),
        # The release that freed the lock is to blame, whichever request the fault hit.
        (
            "request lost",
            LATE_RELEASE,
            Suspect("SET", "acquire", False),
            ("mutual-exclusion", "release", True),
        ),
    ],
)
def test_the_cause_of_a_violation(row, history, suspect, cause, tmp_path):
    run = attempt(case(row, None if row == "no fault" else DROP_REQUEST, request=suspect), history, tmp_path / "run")
    assert list(root_causes.causes_of(run)) == [Cause(*cause)]


@pytest.mark.parametrize(("before", "cause"), [(True, ("no fault", None, True)), (False, ("acquire", False))])
def test_a_fault_is_not_blamed_for_what_came_before_it(before, cause, tmp_path):
    fault = 'nemesis drop-request {"fault": "f1", "action": "injected", "targets": ["client-0"], "evidence": "seen"}'
    history = f"{TWO_HOLDERS}\n{fault}" if before else f"{fault}\n{TWO_HOLDERS}"
    run = attempt(case(fault=DROP_REQUEST, request=Suspect("SET", "acquire", False)), history, tmp_path / "run")
    assert list(root_causes.causes_of(run)) == [Cause("mutual-exclusion", *cause)]


def test_a_run_without_a_history_is_an_error(tmp_path):
    run = attempt(case(), FINE, tmp_path / "run")
    run = replace(run, history=None, outcome=replace(run.outcome, results=None))
    assert (run.state, run.starved, root_causes.causes_of(run)) == (State.ERROR, False, {})
