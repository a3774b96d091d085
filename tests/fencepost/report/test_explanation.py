"""A violation as a story: on the report's first screen, and by `fencepost explain`."""

from __future__ import annotations

import dataclasses
import json
import re

import pytest

import checker
from checker.operations import readable_operations
from checker.promises import Promises
from fencepost.output.report import RunInfo, operation_diagram, render
from fencepost.results.entries import explanation
from fencepost.results.entries.phrases import format_seconds
from fencepost.results.stored_results import results_of
from tests.fencepost.pages import Page
from tests.fencepost.report import wording
from tests.fencepost.report.renewing import explain_finding
from tests.fencepost.synthetic import Script
from tests.fencepost.typed import fencepost, written
from tests.fencepost.violations import TWO_HOLDERS, two_holders


def told(script: Script, *claims: str) -> explanation.Explanation:
    events = script.events()
    results = checker.check(events, claims or ("linearizable", "mutual-exclusion", "fencing"))
    found = explanation.first_violation(results)
    assert found is not None
    return explain_finding(*found, events)


def test_explanations_are_worded_as_recorded():
    assert wording.text() == wording.FILE.read_text("utf-8"), "see tests/fencepost/report/wording.py"


def test_two_holders_are_told_as_what_a_client_suffers():
    tale = told(two_holders())
    assert tale.claim == "mutual-exclusion"
    assert tale.headline == TWO_HOLDERS
    assert [step.time for step in tale.steps if "granted" in step.what] == [8_974_000_000, 9_126_000_000]
    assert [row.name for row in tale.rows] == ["fault", "leader", "client 3", "client 8"]
    assert tale.both == (9_126_000_000, 9_962_000_000)


@pytest.mark.parametrize(("released", "lasts"), [(True, "80 µs"), (False, "0.008 s")])
def test_a_lock_without_expiry_has_no_lease_and_short_times_are_not_nothing(released, lasts):
    script = Script()
    for at, process in ((10, 0), (20, 1)):
        script.at(at, process, "invoke", "acquire", {"lease_ms": 2000}, key="k1", node="n1")
        script.at(at + 2, process, "ok", "acquire", {"grant": process + 1}, key="k1")
    if released:
        script.at(22.08, 0, "invoke", "release", {"grant": 1}, key="k1")
        script.at(25, 0, "ok", "release", key="k1")
    script.at(30, 2, "invoke", "inspect", key="k2")
    events = script.events()
    options = checker.Options(promises=Promises(lease="never"))
    found = explanation.first_violation(checker.check(events, ("mutual-exclusion",), options))
    tale = explain_finding(*found, events, options)
    assert "lease" not in found[1].message.replace("released", "")
    assert format_seconds(tale.both[1] - tale.both[0]) == lasts
    assert "lease" not in repr((tale.headline, tale.steps, tale.meaning)).replace("release", "")


@pytest.mark.parametrize(("asked", "ending"), [(300, "ok"), (300, "info"), (90, "ok")])
def test_a_late_release_between_two_holders_is_a_step(asked, ending):
    script = Script()
    for process, lease in enumerate((100, 1000, 1000)):
        script.call(200 * process, 5, process, "acquire", {"lease_ms": lease}, "ok", {"token": process + 1}, key="k")
    script.call(asked, 150, 0, "release", {"token": 1}, ending, key="k", error=None if ending == "ok" else "no")
    assert any(step.what.startswith("client 0 releases") for step in told(script, "mutual-exclusion").steps)


def test_a_lock_that_nobody_gets_is_told_with_the_acquire_that_was_held_up():
    script = Script()
    script.call(0, 5, 0, "acquire", {"lease_ms": 20_000}, "ok", {"grant": 1}, key="k")
    script.call(200, 5, 0, "release", {"grant": 1}, "ok", key="k")
    for at, action in ((2_000, "inject"), (2_300, "injected"), (9_000, "healed")):
        script.nemesis(at, "pause", action=action, fault="f1", targets=["n1"])
    for process, at, wait_ms in ((0, 3_000, 1_000), (1, 12_000, 6_000)):
        asked = {"lease_ms": 20_000, "wait_ms": wait_ms}
        script.call(at, 6_000, process, "acquire", asked, "info", key="k", error="gave up")
    assert [step.time // 1_000_000 for step in told(script, "available").steps if "gave up" in step.what] == [
        9_000,
        18_000,
    ]


@pytest.mark.parametrize(
    ("f", "ending", "error"),
    [
        ("release", "ok", None),
        ("release", "info", "timeout"),
        ("release", "fail", "not-held"),
        ("release", "fail", "unavailable"),
        ("renew", "fail", "not-held"),
    ],
)
def test_story_and_finding_agree_however_the_first_grant_ends(f, ending, error):
    script = two_holders()
    script.call(9_300, 5, 3, f, {"token": 41}, ending, key="k1", error=error)
    _, finding = explanation.first_violation(checker.check(script.events(), ("mutual-exclusion",)))
    tale = told(script)
    assert (tale.both[1] - tale.both[0]) / 1e9 == pytest.approx(finding.data["early_s"])


def test_results_are_explained_alike_as_objects_and_as_stored():
    events = two_holders().events()
    results = checker.check(events)
    stored = explanation.first_violation(results_of(json.loads(json.dumps(results.to_dict()))))
    as_object = explain_finding(*explanation.worst_first(results)[0], events, checker.Options())
    assert explain_finding(*stored, events, clock_error=0.0) == as_object


def test_the_diagram_notes_faults_and_leaders_in_order():
    script = Script()
    for at, action in enumerate(("inject", "injected"), 1):
        script.nemesis(at, "kill", fault="a", action=action, targets=["n1"])
    script.nemesis(3, "pause", fault="b", action="skipped")
    script.nemesis(4, "leader", node="n2", term=2)
    for at, action in enumerate(("heal", "healed"), 5):
        script.nemesis(at, "kill", fault="a", action=action, targets=["n1"])
    drawn = operation_diagram.mermaid(script.events(), checker.Finding("fencing", checker.Verdict.INVALID, ""))
    assert drawn.splitlines()[2:] == [
        "  Note over nemesis: 0.002 s kill of n1 injected",
        "  Note over n2: 0.004 s leads, term 2",
        "  Note over nemesis: 0.006 s kill of n1 healed",
    ]


def test_who_got_the_lock_first_is_drawn_first():
    """Although the other one had asked before."""
    script = Script()
    script.at(100, 1, "invoke", "acquire", {"lease_ms": 1000}, key="k")
    script.at(200, 0, "invoke", "acquire", {"lease_ms": 1000}, key="k")
    script.at(210, 0, "ok", "acquire", {"token": 1}, key="k")
    script.at(400, 1, "ok", "acquire", {"token": 2}, key="k")
    tale = told(script)
    bars = [(row.name, bar.words, bar.step) for row in tale.rows for bar in row.bars]
    assert bars == [("client 0", "holds k, token 1", 1), ("client 1", "holds k, token 2", 2)]


def test_the_first_screen_has_the_headline_both_holders_and_the_fault():
    script = two_holders()
    events = script.events()
    results = checker.check(events, ("mutual-exclusion",)).to_dict()
    page = render(events, results, RunInfo(title="night", command="fencepost repro x", repro="name: night\n"))
    first = page[: page.index('<section class="tiles"')]
    assert f"<h1>{TWO_HOLDERS}</h1>" in first
    for words in (
        "client 3",
        "client 8",
        "acquire: granted, token 41",
        "acquire: granted, token 42",
        "name: night",
    ):
        assert words in first
    assert Page(page).data["wrong"] == [event.index for event in events if event.type == "invoke"][-1:]


def test_a_follower_that_passes_a_grant_on_does_not_lead_until_its_own_election():
    script = Script()
    script.nemesis(10, "leader", node="n3", term=1)
    for at, action in enumerate(("inject", "injected"), 4900):
        script.nemesis(at, "kill", fault="a", action=action, targets=["n3"])
    script.at(7000, 0, "invoke", "acquire", {"lease_ms": 60_000}, key="k", node="n2")
    script.at(7663, 0, "ok", "acquire", {"token": 1}, key="k")
    script.nemesis(7700, "leader", node="n1", term=2)
    script.nemesis(8600, "leader", node="n2", term=3)
    script.at(9000, 1, "invoke", "acquire", {"lease_ms": 60_000}, key="k", node="n2")
    script.at(9002, 1, "ok", "acquire", {"token": 2}, key="k")
    steps = [step.what for step in told(script, "mutual-exclusion").steps]
    assert [step.split()[0] for step in steps if step.startswith(("client 0", "n2 leads"))] == ["client", "n2"]


def test_two_leaders_of_one_term_are_drawn_side_by_side():
    script = Script()
    script.nemesis(10, "leader", node="n1", term=1)
    script.nemesis(11, "leader", node="n2", term=1)
    for process, at in ((0, 20), (1, 30)):
        script.at(at, process, "invoke", "acquire", {"lease_ms": 500}, key="k", node=f"n{process + 1}")
        script.at(at + 2, process, "ok", "acquire", {"token": 1}, key="k")
    tale = told(script)
    assert [row.name for row in tale.rows][:2] == ["leader", "other leader"]
    data = Page(render(script.events(), {}, RunInfo())).data
    assert [(leader["node"], leader["row"], leader["end"]) for leader in data["leaders"]] == [
        ("n1", 0, 32),
        ("n2", 1, 32),
    ]


def test_explain_tells_of_a_history_and_of_none(tmp_path):
    events = two_holders().events()
    violated, calm = written(tmp_path / "violated.jsonl", events), written(tmp_path / "calm.jsonl", events[:4])
    result = fencepost("explain", violated)
    assert result.returncode == 1
    assert result.stdout.startswith(TWO_HOLDERS)
    assert result.stdout.count("client 8 acquires") == 1
    assert json.loads(fencepost("explain", violated, "--json").stdout)["claim"] == "mutual-exclusion"
    assert fencepost("explain", calm).returncode == 0


@pytest.mark.slow
def test_explain_selects_a_violation_and_never_denies_one(tmp_path):
    violated = written(tmp_path / "violated.jsonl", two_holders().events())
    beyond = fencepost("explain", violated, "--finding", "2")
    assert (beyond.returncode, "expected at most 1" in beyond.stderr) == (254, True)
    assert fencepost("explain", violated, "--claim", "mutual-exlusion").returncode == 254
    other = fencepost("explain", violated, "--claim", "fencing")
    assert (other.returncode, "fencing was not violated" in " ".join(other.stdout.split())) == (0, True)
    script = Script()
    for turn in range(3):
        script.at(turn * 2000, turn, "invoke", "acquire", {"lease_ms": 1000}, key="k1", node="n1")
        script.at(turn * 2000 + 5, turn, "ok", "acquire", {"token": 100 - turn}, key="k1", node="n1")
    falling = written(tmp_path / "falling.jsonl", script.events())
    assert "stale token 98" in fencepost("explain", falling, "--finding", "2").stdout


def test_grants_that_never_met_are_not_drawn_as_if_they_had(tmp_path):
    script = Script()
    for turn in range(30):
        script.at(turn * 2000, turn, "invoke", "acquire", {"lease_ms": 1000}, key="k1", node="n1")
        script.at(turn * 2000 + 5, turn, "ok", "acquire", {"token": 100 - turn}, key="k1", node="n1")
    assert told(script, "fencing").both is None
    checked = fencepost("check", written(tmp_path / "history.jsonl", script.events()), "--claims", "fencing")
    assert "and 26 more" in checked.stdout, "all 29 count, not only those that are findings"


def test_a_client_keeps_its_number_after_an_unknown_outcome():
    script = Script()
    script.nemesis(0, "phase", name="main", clients=2)
    script.at(1, 1, "invoke", "inspect", None, key="k1", node="n1")
    script.at(2, 1, "info", "inspect", None, key="k1", node="n1")
    for at, process in ((10, 3), (30, 0)):
        script.at(at, process, "invoke", "acquire", {"lease_ms": 1000}, key="k1", node="n1")
        script.at(at + 1, process, "ok", "acquire", {"token": at}, key="k1", node="n1")
    script.nemesis(20, "client-pause", action="inject", fault="f1", targets=["client-1"])
    assert [row.name for row in told(script).rows] == ["fault", "client 1", "client 0"]
    results = checker.check(script.events())
    page = Page(render(script.events(), results.to_dict(), RunInfo()))
    assert "- client 1 (n1) acquire" in page.text
    assert not re.search("(?i)(client|process) 3", page.text)
    assert sorted(map(str, page.data["points"]["names"]["process"])) == ["0", "1"]
    assert "client_1" in operation_diagram.mermaid(script.events(), results.claims["mutual-exclusion"].findings[0])


@pytest.mark.parametrize("f", ["busy", "moment", "place", "something-new"])
def test_only_the_nemesis_faults_are_shown_as_faults(f):
    script = two_holders()
    script.at(1_000, "nemesis", "info", f, {"ms": 300, "step": 1})
    events = script.events()
    assert told(script).steps == told(two_holders()).steps
    assert [fault["kind"] for fault in Page(render(events, {}, RunInfo())).data["faults"]] == ["partition"]


def test_a_stale_token_is_the_headline_even_if_the_holders_overlap():
    script = Script()
    for process, token in enumerate((7, 5)):
        script.call(100 * process, 5, process, "acquire", {"lease_ms": 1000}, "ok", {"token": token}, key="k")
    assert "stale token 5" in told(script, "fencing").headline


def test_a_report_leads_with_the_safety_violation_and_has_the_warnings_after_it():
    events = two_holders().events()
    checked = checker.check(events, ("mutual-exclusion",))
    overlap = checked.claims["mutual-exclusion"]
    claims = {"available": overlap, "fencing": overlap}
    assert explanation.rank("available") < explanation.rank("fencing")
    results = dataclasses.replace(checked, claims=claims, warnings=("release raised LockError (3 times)",))
    page = render(events, results.to_dict(), RunInfo(notices=["SIGINT ended this run"]))
    body = page[page.index("<body>") :]
    parts = ("</span> unsafe</span>", "<h1>", "SIGINT", 'class="lanes"', "<b>monotonic tokens", "LockError")
    positions = [body.index(part) for part in parts]
    assert positions == sorted(positions)
    assert body.index('<th scope="row">monotonic tokens') < body.index('<th scope="row">availability')


def test_a_notice_of_loss_does_not_end_the_call_that_it_interrupts():
    script = Script()
    script.at(1, 0, "invoke", "acquire", {"lease_ms": 1000}, key="a")
    script.at(2, 0, "info", "lost", key="b")
    script.at(3, 0, "ok", "acquire", {"token": 1}, key="a")
    assert [(call.invoke.f, call.outcome) for call in readable_operations(script.events())] == [
        ("acquire", "ok"),
        ("lost", "ok"),
    ]
