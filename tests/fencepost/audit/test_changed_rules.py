"""An earlier release's verdict stands only where a known change of the rules explains today's."""

from dataclasses import replace

import pytest

from checker.claims import availability, ghost_locks, node_exits
from checker.service import outages
from checker.verdict import CitedOperation, ClaimResult, Excused, Fault, Finding, Results, Verdict
from fencepost.gates.audit import changed_rules

KILL = Fault("f1", "kill", ("n1",), 1, 2, 3, 4, took_effect=True, evidence="gone")
CALL = CitedOperation(7, 8, 0, "n1", "acquire", "k", "ok", 1, None, 1, 2, "holder")
OVERLAP = Finding("mutual-exclusion", Verdict.INVALID, "two holders", operations=(CALL,))
DOUBT, REMARK = (replace(OVERLAP, verdict=verdict) for verdict in (Verdict.UNKNOWN, Verdict.VALID))
STUCK, GHOST, EXIT = (replace(OVERLAP, claim=module.CLAIM) for module in (availability, ghost_locks, node_exits))
OUTAGE = replace(STUCK, data={"kind": outages.OUTAGE})


def finding(*findings):
    return ClaimResult(Verdict.worst(found.verdict for found in findings), findings)


def exempting(event):
    return ClaimResult(Verdict.VALID, excused=(Excused("a pause", "two holders", "k", (event,), 1, 2, 1, 2),))


#: The stored result, today's, and whether a change of the rules explains the difference.
CHANGES = {
    "outage": (finding(), finding(OUTAGE), True),
    "outage that was already found": (finding(OUTAGE), finding(OUTAGE), False),
    "outage beside a remark": (finding(), finding(OUTAGE, REMARK), True),
    "outage beside a stuck lock": (finding(), finding(OUTAGE, STUCK), False),
    "overlap that is called an outage": (finding(), finding(replace(OVERLAP, data=OUTAGE.data)), False),
    "stuck lock": (finding(), finding(STUCK), False),
    "wait that ended early": (finding(), finding(replace(OVERLAP, data={"kind": "gave-up-early"})), True),
    "stuck lock during a fault": (finding(), finding(replace(STUCK, faults=(KILL,))), True),
    "overlap during a fault": (finding(), finding(replace(OVERLAP, faults=(KILL,))), False),
    "ghost that is none today": (finding(GHOST), finding(), True),
    "new ghost": (finding(), finding(GHOST), False),
    "exempted exit": (exempting(99), finding(EXIT), True),
    "new exit": (finding(), finding(EXIT), False),
    "exempted overlap": (exempting(CALL.index), finding(OVERLAP), True),
    "other overlap than the exempted one": (exempting(99), finding(OVERLAP), False),
    "doubted overlap": (finding(DOUBT), finding(OVERLAP), True),
    "overlap with only a remark": (finding(REMARK), finding(OVERLAP), False),
    "violation without a finding": (finding(), ClaimResult(Verdict.INVALID), False),
    "check that was not stored": (None, finding(OUTAGE), False),
}


@pytest.mark.parametrize("change", CHANGES)
def test_only_a_known_change_keeps_the_stored_verdict(change):
    then, now, is_explained = CHANGES[change]
    stored = Results({"check": then} if then else {}, {}, {}, 0)
    released, notes = changed_rules.as_released(Results({"check": now}, {}, {}, 0), stored)
    assert (released.claims["check"], len(notes)) == ((then, 1) if is_explained else (now, 0))


@pytest.mark.parametrize(
    ("data", "waited_s", "client_faults", "is_explained"),
    [
        ({"kind": "stuck"}, 1, 1, True),
        ({"kind": "stuck"}, 60, 0, False),
        ({"kept_by_held": 1}, 1, 1, True),
        ({"kind": "free-key"}, 60, 0, True),
        ({"kind": "free-key"}, 0, 1, False),
    ],
)
def test_earlier_rules_exempted_a_long_wait_and_more_after_a_clients_fault(data, waited_s, client_faults, is_explained):
    call = replace(CALL, completed_s=CALL.invoked_s + waited_s)
    today = Results(
        {"check": finding(replace(STUCK, operations=(call,), data=data))}, {}, {"clients": client_faults}, 0
    )
    released, _ = changed_rules.as_released(today, Results({"check": finding()}, {}, {}, 0))
    assert (not released.violated) == is_explained
