from __future__ import annotations

import pytest

from checker import Verdict, check
from checker.events import NEMESIS, Event


def history(*entries):
    return [
        Event(index, round(at_s * 1e9), NEMESIS, "info", f, value=value)
        for index, (at_s, f, value) in enumerate(entry for group in entries for entry in group)
    ]


def fault(kind, node, start_s=1):
    value = {"fault": f"f{start_s}", "targets": [node], "evidence": "seen"}
    actions = (start_s, "inject"), (start_s, "injected"), (start_s + 1, "healed")
    return [(at_s, kind, value | {"action": action}) for at_s, action in actions]


def exited(at_s=3, **more):
    says = "n1 exited with code 101; its log ends:\n  the log is corrupt"
    return [(at_s, "exit", {"node": "n1", "says": says, **more})]


CLEAN = {"clean": True, "restarted": True}


@pytest.mark.parametrize(
    ("events", "kind"),
    [
        (history(exited()), "exit"),
        (history(exited(**CLEAN)), "exit"),
        (history(fault("power-cut", "n1"), exited()), "restart"),
        (history(fault("power-cut", "n1"), fault("partition", "n1", 2), exited()), "restart"),
        (history(fault("power-cut", "n1"), fault("partition", "n1", 50), exited(60)), "exit"),
        (history(fault("kill", "n2"), exited()), "exit"),
        (history(fault("partition", "n1"), exited(clean=False, restarted=True)), "exit"),
        (history(fault("partition", "n1"), exited(clean=True, restarted=False)), "exit"),
        (history(fault("disk-wipe", "n2"), exited()), "exit"),
        (history(fault("disk-error", "n1"), exited(60)), "restart"),
        (history(fault("disk-stall", "n1"), exited(60)), "exit"),
        (history(fault("disk-stall", "n2"), exited()), "exit"),
    ],
)
def test_an_exit_is_a_violation_whichever_claims_were_asked_for(events, kind):
    results = check(events, ["mutual-exclusion"])
    (finding,) = results.claims["crashes"].findings
    assert (results.verdict, finding.data["kind"]) == (Verdict.INVALID, kind)
    assert "the log is corrupt" in finding.message


@pytest.mark.parametrize(
    "events",
    [
        history(fault("partition", "n2"), exited(**CLEAN)),
        history(exited(**CLEAN, earlier_faults=True)),
        history(fault("disk-wipe", "n1"), exited(60)),
        history(fault("disk-error", "n1"), exited()),
        history(fault("disk-stall", "n1"), exited()),
    ],
)
def test_an_expected_exit_is_noted(events):
    results = check(events, ["mutual-exclusion"])
    assert results.claims["crashes"].verdict is Verdict.VALID
    assert sum("n1" in warning for warning in results.warnings) == 1


def test_without_an_exit_the_results_are_as_before():
    assert "crashes" not in check(history(fault("kill", "n1"))).claims


@pytest.mark.parametrize("earlier", [[], fault("client-kill", "client-0"), fault("disk-wipe", "n1")])
def test_no_fault_excuses_the_exit_of_a_client(earlier):
    value = {"client": "client-0", "says": "client-0 exited with code 101; its log ends:\n  panicked"}
    (finding,) = check(history(earlier, [(3, "exit", value)])).claims["crashes"].findings
    assert (finding.verdict, "101" in finding.message, "panicked" in finding.message) == (Verdict.INVALID, True, True)
