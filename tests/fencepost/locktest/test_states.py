"""What the checker's verdicts on one run mean for its case."""

from dataclasses import replace

import pytest

from fencepost.locktest import guarantee_states, root_causes
from fencepost.locktest.cases.case_scenario import (
    EVERY_CLAIM,
    NO_WAIVER,
    STUCK,
    VICTIM,
    WITNESS,
    Cause,
    Script,
    Suspect,
    Waiver,
)
from fencepost.locktest.cases.client_fault_cases import CLIENT_CLOCKS
from fencepost.locktest.results.result import State
from nemesis.kinds import DROP_REQUEST
from tests.fencepost.locktest.scripted_lock import FINE, LATE_RELEASE, SLOW, TWO_HOLDERS, attempt, subject

TWO_THREADS = "0 acquire k1\n0 ok\n0 acquire k1 thread=1\n0 ok"
NESTING = Waiver(EVERY_CLAIM, "nesting")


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
        (TWO_HOLDERS, NESTING, None, State.NOT_PROMISED),
        (TWO_HOLDERS, STUCK, None, State.BROKEN),
        (SLOW, STUCK, None, State.NOT_PROMISED),
        (FINE, NO_WAIVER, "the server died", State.ERROR),
        (TWO_HOLDERS, NO_WAIVER, "the server died", State.BROKEN),
    ],
)
def test_the_state_of_a_case(history, waiver, failure, state, tmp_path):
    run = attempt(case(waiver=waiver), history, tmp_path / "run", failure=failure)
    assert guarantee_states.state_of(run)[0] is state


def test_a_run_that_the_harness_cut_short_holds_nothing(tmp_path):
    states = guarantee_states.guarantees(attempt(case(), SLOW, tmp_path / "run", failure="the server died"))
    assert (states["timely"], states["mutual-exclusion"]) == (State.BROKEN, State.NOT_EXERCISED)


@pytest.mark.parametrize(
    ("history", "waiver", "counted", "notable"),
    [(TWO_THREADS, NESTING, 1, True), (TWO_HOLDERS, CLIENT_CLOCKS, 1, False), (SLOW, NESTING, 0, False)],
)
def test_every_waived_overlap_is_counted_and_an_uncommon_one_is_notable(history, waiver, counted, notable, tmp_path):
    run = attempt(case(waiver=waiver), history, tmp_path / "run")
    assert run.violated
    assert sum(guarantee_states.overlaps(run).values()) == counted
    assert bool(guarantee_states.notable_overlaps(run)) is notable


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
