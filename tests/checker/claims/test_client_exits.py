"""Under `on_loss: exits`, a holder's exit is the notice of a loss only if it had a reason to fear one."""

import json

import pytest

import checker
from checker import Options, PromiseError, Promises
from tests.checker import script

CLIENTS = 'nemesis phase {"name": "main", "clients": 2}\n'
HOLDS = "0 acquire a lease_ms=3000\n0 ok grant=1\n"
RELEASES = "0 release a grant=1\n0 ok\n"


def fault(kind, client=0, start_s=1, end_s=1.5):
    line = f'nemesis {kind} {{"fault": "f1", "targets": ["client-{client}"], "action": "%s"}}\n'
    return f"@ {start_s}\n{line % 'inject'}{line % 'injected'}@ {end_s}\n{line % 'heal'}{line % 'healed'}"


def exits(at_s, how="exited with code 1"):
    return f"@ {at_s}\nnemesis exit {json.dumps({'client': 'client-0', 'says': f'client-0 {how}'})}\n"


def crashes(text, **promises):
    options = Options(promises=Promises(**{"lease": "renewed", "on_loss": "exits", **promises}))
    return checker.check(script.events(CLIENTS + text), ["crashes"], options).claims["crashes"]


CUT_OFF = HOLDS + fault("client-disconnect")
EXITS = {
    "after a lost contact": (CUT_OFF + exits(2), "valid"),
    "after one lost renewal": (HOLDS + fault("drop-request", end_s=1.01) + exits(1.1), "valid"),
    "after a pause": (HOLDS + fault("client-pause", end_s=9) + exits(9.1), "valid"),
    "without a fault": (HOLDS + exits(2), "invalid"),
    "after another client's fault": (HOLDS + fault("client-disconnect", client=1) + exits(2), "invalid"),
    "long after a fault that it survived": (CUT_OFF + exits(60), "invalid"),
    "without a lock": (fault("client-disconnect") + exits(2), "invalid"),
    "after its release": (CUT_OFF + RELEASES + exits(2), "invalid"),
    "with a lock from after the fault": (fault("client-disconnect") + "@ 1.8\n" + HOLDS + exits(2), "invalid"),
    "by a segmentation fault": (CUT_OFF + exits(2, "was killed by SIGSEGV"), "invalid"),
    "after CPU starvation": (HOLDS + '@ 4\nnemesis busy {"ms": 3000}\n' + exits(4.1), "unknown"),
}


@pytest.mark.parametrize("name", EXITS)
def test_a_holder_may_exit_only_with_a_reason(name):
    text, expected = EXITS[name]
    result = crashes(text)
    assert (result.verdict, len(result.excused)) == (expected, expected == "valid")


@pytest.mark.parametrize(
    ("renewal", "at_s", "expected"),
    [("", 1, "invalid"), ("", 3, "valid"), ("@ 2\n0 renew a grant=1 lease_ms=3000\n0 ok\n", 3, "invalid")],
)
def test_a_holder_may_exit_when_its_fixed_lease_runs_out(renewal, at_s, expected):
    assert crashes(HOLDS + renewal + exits(at_s), lease="ends").verdict == expected


@pytest.mark.parametrize("on_loss", [None, "continues"])
def test_without_the_promise_an_exit_fails_and_names_it_only_where_it_applies(on_loss):
    found = [crashes(text + exits(2), on_loss=on_loss).findings[0] for text in (CUT_OFF, HOLDS)]
    assert [(one.verdict, "on_loss" in one.message) for one in found] == [("invalid", True), ("invalid", False)]


def test_an_unknown_reaction_is_refused():
    with pytest.raises(PromiseError, match="on_loss"):
        Promises.of({"on_loss": "exit"})
