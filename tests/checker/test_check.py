"""Which checks `check` applies, and what it makes of their findings."""

import pytest

from checker import Applied, Evidence, Options, OptionsError, Plan, Promises, Proposal, check
from checker.claims.catalog import implied
from checker.explain.finding_messages import FINDINGS_MAX
from tests.checker import script

START = 'nemesis phase {"name": "main", "clients": 2, "nodes": 1}\n'
POWER_CUT = """nemesis power-cut {"fault": "f1", "action": "injected", "targets": ["n1"], "evidence": "seen"}
nemesis power-cut {"fault": "f1", "action": "healed"}
"""
FORGETFUL = Options(promises=Promises(tokens="per-key", fsync="deferred"))
MANY = [f"k{number}" for number in range(3 * FINDINGS_MAX)]


def turns(keys, token):
    return "".join(f"0 acquire {key}\n0 ok {token}\n0 release {key} {token}\n0 ok\n" for key in keys)


@pytest.mark.parametrize(
    ("later", "verdict"), [("", "valid"), (turns("z", 9) + turns("z", 1), "invalid")], ids=["alone", "later"]
)
def test_many_exempt_findings_hide_no_later_violation(later, verdict):
    history = f"{START}{turns(MANY, 9)}{POWER_CUT}{turns(MANY, 1)}@ 99\n{later}"
    assert check(script.events(history), ["fencing"], FORGETFUL).verdict == verdict


def test_a_scripted_case_lists_its_first_findings_and_its_last():
    options = Options(promises=FORGETFUL.promises, plan=Plan(scripted=True))
    findings = check(script.events(turns(MANY, 9) + turns(MANY, 1)), ["fencing"], options).claims["fencing"].findings
    assert (len(findings), findings[-1].key) == (FINDINGS_MAX + 1, MANY[-1])


@pytest.mark.parametrize("definite", [False, True])
def test_only_a_cautious_client_may_deny_its_lock_after_a_fault(definite):
    events = script.events(f"{START}0 acquire a lease_ms=60000\n0 ok 1\n{POWER_CUT}0 renew a 1\n0 fail not-held")
    assert bool(check(events, ["answers"], Options(definite_answers=definite)).violated) is definite


@pytest.mark.parametrize("settle", [False, True])
def test_the_log_settles_unknown_outcomes_only_if_asked(settle):
    events = script.events("0 acquire a\n0 info\n1 acquire a\n1 fail held\n1 acquire b\n1 ok 1")
    log = Evidence({"n1": [Applied(1, 1, "Grant b", "Granted 1", "b", 1, 1, 4_500_000)]}, (), [Proposal(1, 1, 4)])
    options = Options(evidence=log, settle=settle)
    result = check(events, ["linearizable"], options).claims["linearizable"]
    assert (result.verdict == "invalid", "settled_no_effect" in result.numbers) == (settle, settle)
    assert list(check(events, ["fencing"], options).claims) == ["fencing"]


@pytest.mark.parametrize(
    ("claim", "evidence", "warns"),
    [("agreement", None, True), ("fencing", None, False), ("agreement", Evidence({}), False)],
)
def test_a_failed_probe_matters_only_if_agreement_depends_on_it(claim, evidence, warns):
    events = script.events(turns("a", 1) + 'nemesis replicas {"error": "no answer"}')
    assert bool(check(events, [claim], Options(evidence=evidence)).warnings) is warns


def test_an_exit_implies_its_check_once_and_an_exempt_one_is_a_warning():
    full = 'nemesis disk-full {"fault": "f1", "action": "injected", "targets": ["n1"], "evidence": "seen"}\n'
    events = script.events(START + turns("a", 1) + full + 'nemesis exit {"node": "n1"}')
    assert [implied(events, Options(), selected) for selected in ([], ["crashes"])] == [["crashes"], []]
    results = check(events)
    assert (results.verdict, len(results.warnings)) == ("valid", 1)


def test_an_unknown_check_is_refused():
    with pytest.raises(OptionsError, match="typo"):
        check([], ["fencing", "typo"])
