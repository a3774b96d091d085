"""A run passes only if its last phases show that the lock still works."""

import pytest

import checker
from tests.checker import script
from tests.fencepost.typed import written

OPTIONS = checker.Options(plan=checker.Plan(clients=3, scripted=True), nodes=2)
TURN = "1 acquire a\n1 ok {0}\n1 release a {0}\n1 ok\n"
READY = 'nemesis ready {"seconds": 0.1}\n'
UNREADY = 'nemesis ready {"seconds": 40, "error": "n2 is not ready", "missing": ["n2"]}\n'
FINAL = 'nemesis phase {"name": "final"}\n'
CUT = 'nemesis phase {"name": "end", "cut_short": "out of time"}\n'
SAFETY, DEFAULT = ("mutual-exclusion",), ("mutual-exclusion", "available")


@pytest.mark.parametrize(
    ("ending", "checks", "code"),
    [
        (READY + FINAL + TURN.format(2), DEFAULT, 0),
        (UNREADY + FINAL, DEFAULT, 1),
        (UNREADY + FINAL + TURN.format(2), DEFAULT, 1),
        ("2 acquire b\n2 ok 1\n" + UNREADY + FINAL + TURN.format(2), DEFAULT, 3),
        (UNREADY + FINAL, SAFETY, 3),
        (UNREADY + FINAL + TURN.format(2), SAFETY, 0),
        (READY + FINAL + "1 acquire a\n1 info\n", SAFETY, 3),
        (READY + FINAL + "1 acquire a\n1 info\n", DEFAULT, 2),
        (READY + FINAL + TURN.format(2) + CUT, DEFAULT, 3),
        (CUT, SAFETY, 3),
    ],
)
def test_missing_calls_are_no_pass(tmp_path, ending, checks, code):
    events = script.events(TURN.format(1) + ending)
    assert checker.check(events, checks, OPTIONS).exit_code == code
    file = written(tmp_path / "history.jsonl", events)
    assert checker.check_file(file, checks, OPTIONS, engine=checker.Engine.COLUMNS).exit_code == code


@pytest.mark.parametrize(("release", "code"), [("", 0), ("1 release a 1\n1 ok\n", 2)])
@pytest.mark.parametrize("later", ["", "0 acquire b\n0 ok 2\n0 release b 2\n0 ok\n1 release a 1\n1 info killed\n"])
def test_a_rivals_error_leaves_a_refusal_undecided_only_without_a_known_holder(release, later, code):
    steps = f"1 acquire a lease_ms=120000\n1 ok 1\n2 acquire a lease_ms=120000\n2 info\n{release}"
    events = script.events(steps + READY + FINAL + "0 acquire a\n0 fail held\n" + later)
    assert checker.check(events, DEFAULT, OPTIONS).exit_code == code
