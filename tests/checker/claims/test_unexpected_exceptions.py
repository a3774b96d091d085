"""The claim `errors`: which exceptions are violations."""

import pytest
from msgspec.structs import replace

import checker
from checker import Options, Promises
from checker.claims.unexpected_exceptions import AFTER_FAULT, DECLARED, MISUSE, UNDECLARED_REFUSAL
from tests.checker import script

HELD = 'nemesis phase {"name": "main", "clients": 2}\n0 acquire a lease_ms=3000\n0 ok\n'
RAISES = "info raised InterfaceError: closed"
FAULT = 'nemesis client-disconnect {"fault": "f1", "targets": ["client-1"], "action": "%s"}\n'

BUG = "info raised KeyError: 'a'"


def delayed(seconds, kind="hold-reply"):
    """A fault that waits for its request for a second, and then lasts for `seconds`."""
    line = f'nemesis {kind} {{"fault": "f1", "targets": ["client-0"], "action": "%s"}}\n'
    return f"{line % 'inject'}@ 1\n{line % 'injected'}@ {1 + seconds}\n{line % 'healed'}"


CASES = {
    "a bug after a short delay": (f"{delayed(0.01)}0 release a\n0 {BUG}", "invalid"),
    "a bug after a longer delay": (f"{delayed(2)}1 acquire b\n1 {BUG}", "invalid"),
    "a bug after a long delay": (f"{delayed(5)}0 acquire b\n0 {BUG}", AFTER_FAULT),
    "a bug after another client's long delay": (f"{delayed(5)}1 acquire b\n1 {BUG}", "invalid"),
    "a bug after another client's outage": (f"{FAULT % 'injected'}0 release a\n0 {BUG}", "invalid"),
    "a bug after a lost reply": (f"{delayed(0.01, 'drop-reply')}0 release a\n0 {BUG}", AFTER_FAULT),
    "an error after a short delay": (f"{delayed(0.01)}0 release a\n0 {RAISES}", "invalid"),
    "an error after a longer delay": (f"{delayed(1)}0 release a\n0 {RAISES}", AFTER_FAULT),
    "a timeout, and what follows": (
        f"{delayed(0.01)}1 acquire b\n1 info raised ReadTimeout: x\n0 release a\n0 {BUG}",
        AFTER_FAULT,
    ),
    "nothing raised": ("0 release a\n0 ok", "valid"),
    "release": (f"0 release a\n0 {RAISES}", "invalid"),
    "renewal": (f"0 renew a\n0 {RAISES}", "invalid"),
    "question": (f"0 lost a\n0 {RAISES}", "invalid"),
    "acquire of a free key": (f"1 acquire b\n1 {RAISES}", "invalid"),
    "undeclared refusal": (f"1 acquire a\n1 {RAISES}", "invalid"),
    "acquire after a release": (f"0 release a\n0 ok\n0 acquire a\n0 {RAISES}", "invalid"),
    "before a fault": (f"0 release a\n0 {RAISES}\n{FAULT % 'inject'}", "invalid"),
    "certain": ("1 acquire a\n1 fail raised Conflict: 409", DECLARED),
    "after a fault": (f"{FAULT % 'inject'}{FAULT % 'healed'}@ 60\n1 acquire b\n1 {RAISES}", AFTER_FAULT),
    "lease ran out": (f"@ 4\n0 release a\n0 {RAISES}", MISUSE),
    "lease was renewed": (f"@ 2\n0 renew a lease_ms=3000\n0 ok\n@ 4\n0 release a\n0 {RAISES}", "invalid"),
    "second release": (f"0 release a\n0 ok\n0 release a\n0 {RAISES}", MISUSE),
    "loss was reported": (f"0 lost a\n0 ok\n0 release a\n0 {RAISES}", MISUSE),
    "another thread's release": (f"0 release a thread=1\n0 {RAISES}", MISUSE),
    "a release that was handed over": (f"0 release a thread=1 handover=true\n0 {RAISES}", "invalid"),
    "nested acquire": (f"0 acquire a\n0 {RAISES}", MISUSE),
    "another thread's try": (f"0 acquire a thread=1 wait_ms=0\n0 {RAISES}", MISUSE),
    "another thread's wait": (f"0 acquire a thread=1 wait_ms=-1\n0 {RAISES}", "invalid"),
    "nested wait": (f"0 acquire a wait_ms=500\n0 {RAISES}", MISUSE),
    "starved": (f'@ 2\nnemesis busy {{"ms": 1500}}\n0 release a\n0 {RAISES}', "cpu-starvation"),
    "briefly starved": (f'@ 2\nnemesis busy {{"ms": 300}}\n0 release a\n0 {RAISES}', "invalid"),
}


def outcome(events):
    result = checker.check(events, ["errors"], Options(promises=Promises())).claims["errors"]
    if result.verdict == "unknown":
        return result.findings[0].data["kind"]
    return next(iter(result.exempted), result.verdict)


@pytest.mark.parametrize(("text", "expected"), CASES.values(), ids=CASES)
def test_an_exception(text, expected):
    assert outcome(script.events(HELD + text)) == expected


def test_an_expected_exception_is_no_violation():
    *events, last = script.events(f"{HELD}0 release a\n0 {RAISES}")
    assert outcome([*events, replace(last, value={"expected": True})]) == DECLARED


@pytest.mark.parametrize(
    ("key", "error", "expected"), [("a", RAISES, UNDECLARED_REFUSAL), ("b", RAISES, "invalid"), ("a", BUG, "invalid")]
)
def test_an_adapter_that_declares_nothing_may_refuse_by_raising(key, error, expected):
    *events, last = script.events(f"{HELD}1 acquire {key}\n1 {error}")
    events.append(replace(last, value={"declares_none": True}))
    assert outcome(events) == expected
    assert any("`refused`" in one for one in checker.check(events, ["errors"]).warnings) == (expected != "invalid")


def test_repeats_of_one_exception_are_one_finding():
    text = "".join(
        f"{process} acquire k{process}\n{process} info raised Full: {process} in use\n" for process in range(4)
    )
    result = checker.check(script.events(HELD + text), ["errors"]).claims["errors"]
    assert (result.numbers["violations"], [one.data["kind"] for one in result.findings]) == (4, ["exception"])


def test_an_exception_of_several_lines_adds_none_to_the_message():
    invoke, raised = script.events(f"0 acquire a\n0 {RAISES}")
    result = checker.check([invoke, replace(raised, error="raised E: a\n::error::b")], ["errors"]).claims["errors"]
    assert len(result.findings[0].message.splitlines()) == 2


def test_an_adapter_that_never_works_gets_no_verdict():
    events = script.events(f"0 acquire a\n0 {RAISES}")
    assert checker.check(events, ["errors"], Options(promises=Promises())).claims["errors"].verdict == "unknown"


def test_a_delay_that_could_have_ended_a_renewed_lease_explains_no_programming_error():
    events = script.events(f"{HELD}{delayed(1)}0 release a\n0 {BUG}")
    assert checker.check(events, ["errors"], Options(promises=Promises(lease="renewed"))).violated == ("errors",)
