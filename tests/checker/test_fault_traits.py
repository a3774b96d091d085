"""Every built-in kind of fault is classified, and only a plugin's fault is assumed to close connections."""

import pytest

import checker
from checker import Options, Promises
from checker.claims.coverage import COVERAGE_KEYS
from checker.faults.traits import TRAITS
from checker.verifier.ghost_locks import STATE_LOSING_FAULTS
from nemesis.kinds import KINDS, TargetType
from tests.checker import script


@pytest.mark.parametrize("kind", [name for name, kind in KINDS.items() if kind.aims is not TargetType.NOBODY])
def test_a_built_in_kind_has_a_row_and_counts_for_coverage(kind):
    assert kind in TRAITS, "add a row to checker/faults/traits.py"
    assert TRAITS[kind].group in COVERAGE_KEYS


def test_no_row_outlives_its_kind():
    assert {kind for kind, one in TRAITS.items() if one.group} <= set(KINDS)


def test_the_independent_verifier_agrees_on_the_faults_that_may_end_a_process():
    assert set(STATE_LOSING_FAULTS) == {kind for kind, one in TRAITS.items() if one.may_end_process}


@pytest.mark.parametrize(("kind", "verdict"), [("throttle", "invalid"), ("a-plugins-fault", "valid")])
def test_only_an_unlisted_fault_exempts_an_overlap_of_sessions(kind, verdict):
    fault = f'nemesis {kind} {{"fault": "f1", "targets": ["client-0"], "action": "%s"}}\n'
    text = f"0 acquire a\n0 ok\n@ 2\n{fault % 'injected'}@ 2.1\n{fault % 'healed'}@ 7\n1 acquire a\n1 ok"
    options = Options(promises=Promises(lease="session", session_timeout_s=30))
    assert checker.check(script.events(text), ["mutual-exclusion"], options).verdict == verdict
