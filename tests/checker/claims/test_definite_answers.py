"""Under `answers: definite`, a fault exempts a wrong answer only if it can have ended the grant."""

import json

import msgspec
import pytest

import checker
from checker import Options, Promises
from checker.claims import release_answers
from checker.promises import EVERYTHING
from tests.checker import script
from tests.fencepost.typed import fencepost

HOLDS = "0 acquire a lease_ms=60000\n0 ok grant=1\n"
LOST = "0 lost a grant=1\n0 ok\n"


def fault(kind="kill", **detail):
    detail["evidence"] = "seen"

    def line(action):
        return f"nemesis {kind} {json.dumps({'fault': 'f1', 'targets': ['n1'], 'action': action, **detail})}\n"

    return f"@ 1\n{line('inject')}{line('injected')}@ 2\n{line('heal')}{line('healed')}"


def checked(text, **promises):
    options = Options(promises=Promises(**{"survives": EVERYTHING, **promises}))
    return checker.check(script.events(text), ["answers"], options)


DENIALS = {
    "check": HOLDS + fault() + LOST,
    "renewal": HOLDS + fault() + "0 renew a grant=1\n0 fail not-held\n",
    "release that was applied twice": HOLDS + "0 release a grant=1\n" + fault() + "0 fail not-held\n",
}
OWN_LOCK = "0 acquire a\n" + fault() + "0 fail held\n"


@pytest.mark.parametrize("text", [*DENIALS.values(), OWN_LOCK], ids=[*DENIALS, "acquire that was applied twice"])
def test_a_wrong_answer_after_a_fault_fails_only_with_the_promise(text, tmp_path):
    assert checked(text, answers="definite").violated
    assert not checked(text).violated
    (tmp_path / "h.jsonl").write_bytes(msgspec.json.Encoder().encode_lines(script.events(text)))
    assert fencepost("check", "h.jsonl", "--definite-answers", "--claims=told", cwd=tmp_path).returncode == 1


@pytest.mark.parametrize("name", DENIALS)
def test_it_is_counted_and_a_lock_that_declares_nothing_is_told_of_the_promise(name):
    for answers, is_told in ((None, True), ("cautious", False)):
        results = checked(DENIALS[name], answers=answers)
        assert release_answers.contradicted(results.claims) == 1
        assert any("answers: definite" in warning for warning in results.warnings) == is_told


MAY_BE_TRUE = {
    "expired": (HOLDS + fault() + "@ 61\n" + LOST, {}),
    "released before": (HOLDS + "0 release a grant=1\n0 info\n" + fault() + "1 release a grant=1\n1 fail not-held", {}),
    "forgotten in a restart": (DENIALS["check"], {"survives": ()}),
    "session ended": (DENIALS["check"], {"lease": "session"}),
    "clock beyond its assumed error": (HOLDS + fault("clock", breaks=["clock_error"]) + LOST, {}),
    "declared wall clock": (HOLDS + fault("clock", detail={"clock": "wall", "jump": 10**11}) + LOST, {"clock": "wall"}),
    "refused after an unknown acquire": ("1 acquire a\n1 info\n" + OWN_LOCK, {}),
    "refused beside a rival": ("0 acquire a\n1 acquire a\n" + fault() + "0 fail held\n1 fail held\n", {}),
}


@pytest.mark.parametrize("name", MAY_BE_TRUE)
def test_an_answer_that_may_be_true_neither_fails_nor_counts(name):
    text, promises = MAY_BE_TRUE[name]
    assert not checked(text, answers="definite", **promises).violated
    assert not release_answers.contradicted(checked(text, **promises).claims)
