"""A failure that an unseen syncfs may have caused says so in each of its wordings."""

import pytest

import checker
from checker.faults.unseen_syncs import CAVEAT, EVIDENCE
from checker.severity import headline_of
from fencepost.campaigns.locktest.judging.attempt import headline
from fencepost.results.entries import explanation
from tests.fencepost.report.renewing import explain_finding
from tests.fencepost.synthetic import Script


@pytest.mark.parametrize(
    ("cut_ms", "evidence", "marked"), [(1000, EVIDENCE, True), (1000, "n1 lost power", False), (5000, EVIDENCE, False)]
)
def test_only_a_violation_after_such_a_cut_has_the_caveat(cut_ms, evidence, marked):
    script = Script()
    for client, at_ms in enumerate((100, 3000)):
        script.call(at_ms, 10, client, "acquire", {"lease_ms": 60_000}, "ok", {"token": client + 1}, key="k")
    for step, action in enumerate(("inject", "injected", "heal", "healed")):
        script.nemesis(cut_ms + step, "power-cut", fault="f1", action=action, targets=["n1"], evidence=evidence)
    results = checker.check(script.events(), ["mutual-exclusion"])
    ((claim, finding),) = explanation.worst_first(results)
    explained = explain_finding(claim, finding, script.events())
    for text in (finding.message, headline(finding), explained.headline, headline_of(results)):
        assert text.count(CAVEAT) == marked
