"""What the checker's verdicts on one run mean for its case."""

from dataclasses import replace

import pytest

from fencepost.locktest import guarantee_states, root_causes
from fencepost.locktest.cases.case_scenario import VICTIM, WITNESS, Script, Suspect
from fencepost.locktest.results.result import State
from nemesis.kinds import CLIENT_CLOCK, DROP_REQUEST
from tests.fencepost.locktest.scripted_lock import FINE, LATE_RELEASE, SLOW, TWO_HOLDERS, attempt, subject

TWO_THREADS = "0 acquire k1\n0 ok\n0 acquire k1 thread=1\n0 ok"


def case(row="a row", fault=None, **fields):
    script = Script(subject())
    script.acquire("own", VICTIM)
    script.probe("witness", WITNESS)
    if fault is not None:
        script.fault("fault", fault)
    return replace(script.case("name", row, "title", **fields), requires=())


@pytest.mark.parametrize(
    ("history", "promised", "failure", "state"),
    [
        (FINE, True, None, State.HELD),
        (TWO_HOLDERS, True, None, State.BROKEN),
        (TWO_HOLDERS, False, None, State.NOT_PROMISED),
        (FINE, True, "the server died", State.ERROR),
        (TWO_HOLDERS, True, "the server died", State.BROKEN),
    ],
)
def test_the_state_of_a_case(history, promised, failure, state, tmp_path):
    run = attempt(case(promised=promised), history, tmp_path / "run", failure=failure)
    assert guarantee_states.state_of(run)[0] is state


def test_a_run_that_the_harness_cut_short_holds_nothing(tmp_path):
    states = guarantee_states.guarantees(attempt(case(), SLOW, tmp_path / "run", failure="the server died"))
    assert (states["timely"], states["mutual-exclusion"]) == (State.BROKEN, State.NOT_EXERCISED)


@pytest.mark.parametrize(
    ("history", "fault", "notable"),
    [(TWO_THREADS, None, True), (TWO_HOLDERS, CLIENT_CLOCK, False), (SLOW, None, False)],
)
def test_only_an_uncommon_overlap_is_notable(history, fault, notable, tmp_path):
    run = attempt(case(fault=fault, promised=False), history, tmp_path / "run")
    assert run.violated
    assert guarantee_states.notable_overlap(run) is notable


@pytest.mark.parametrize(
    ("row", "history", "suspect", "cause"),
    [
        ("no fault", TWO_HOLDERS, None, ("mutual-exclusion", "name", None, True, True)),
        ("no fault", LATE_RELEASE, None, ("mutual-exclusion", "release", True, True, True)),
        ("client paused", SLOW, None, ("timely", "client disconnected", None, True, False)),
        ("request lost", SLOW, Suspect("SET", "acquire", False), ("timely", "acquire", False, True, False)),
        # The release that freed the lock is to blame, whichever request the fault hit.
        (
            "request lost",
            LATE_RELEASE,
            Suspect("SET", "acquire", False),
            ("mutual-exclusion", "release", True, True, False),
        ),
    ],
)
def test_the_cause_of_a_violation(row, history, suspect, cause, tmp_path):
    run = attempt(case(row, None if row == "no fault" else DROP_REQUEST, request=suspect), history, tmp_path / "run")
    assert root_causes.cause_of(run) == root_causes.Cause(*cause)
