"""The coverage floor and the evidence counts, on scripted histories."""

import pytest
from msgspec.structs import replace

import checker
from checker import Engine, Options, Plan, Promises, Verdict, story
from checker.run_warnings import ALREADY_LEADS
from tests.checker import script
from tests.fencepost.typed import written

GRANT = "0 acquire a\n0 ok 1\n"
RELEASE = "0 release a 1\n0 ok\n"
REFUSED = "1 acquire a\n1 fail held\n"
NEXT = "1 acquire a\n1 ok 2\n1 release a 2\n1 ok\n"
CONTENDED = GRANT + REFUSED + RELEASE
RAISES = "".join(f"{n} acquire a\n{n} info raised {name}Error: port {n}\n" for n, name in enumerate("ABB", 2))
FINAL = 'nemesis phase {"name": "final"}\n'
PAUSED = 'nemesis pause {"fault": "f1", "action": "injected", "evidence": "state T"}\n'
SKIPPED = 'nemesis kill {"fault": "f2", "action": "skipped", "reason": "no leader"}\n'
SHIFTED, RECOVERY = PAUSED.replace("pause", "clock"), FINAL.replace("final", "recovery")
NEEDLESS = SKIPPED.replace("no leader", f"n1 {ALREADY_LEADS}")
TWO = Plan(clients=2)
FAULTS = Plan(clients=2, faults=("pause", "kill"))
PAUSES = Plan(faults=("pause",))
NO_CONTENTION = "no two clients competed"


@pytest.mark.parametrize(
    ("text", "plan", "minimums", "cause"),
    [
        (CONTENDED, TWO, {}, None),
        (RAISES, TWO, {}, "no lock was granted: acquire raised BError: port 3 (2 times)"),
        (RAISES, TWO, {"operations": 0}, "no lock was granted"),
        (RAISES, Plan(scripted=True), {}, "no lock was granted"),
        (RAISES + FINAL + CONTENDED, TWO, {}, "no lock was granted"),
        (RAISES + FINAL + CONTENDED, Plan(scripted=True), {}, None),
        (FINAL, TWO, {}, "no lock was granted: the workload never called acquire"),
        (GRANT + REFUSED + "0 release a 1\n0 info raised E: x", TWO, {}, "no lock was released: release raised E: x"),
        (GRANT + REFUSED + FINAL, TWO, {}, "no lock was released: the workload never called release"),
        (GRANT + REFUSED + FINAL, TWO, {"releases": 0}, None),
        (GRANT + REFUSED, TWO, {}, None),
        (GRANT + RELEASE + NEXT, TWO, {}, NO_CONTENTION),
        (GRANT + "@ 3\n" + NEXT, TWO, {}, NO_CONTENTION),
        (GRANT + NEXT.replace(" a\n", " b\n").replace(" a ", " b "), TWO, {}, NO_CONTENTION),
        (GRANT + "1 acquire a\n1 fail no-leader\n" + RELEASE, TWO, {}, NO_CONTENTION),
        (GRANT + "2 acquire a\n2 fail held\n" + RELEASE, TWO, {}, NO_CONTENTION),
        (GRANT + FINAL + REFUSED + RELEASE, TWO, {}, NO_CONTENTION),
        ("1 acquire a\n" + GRANT + RELEASE + "1 ok 2", TWO, {}, None),
        (GRANT + RELEASE + NEXT, TWO, {"contended": 0}, None),
        (GRANT + RELEASE + NEXT, Plan(clients=2, scripted=True), {}, None),
        (GRANT + RELEASE, Plan(clients=1), {}, None),
        (CONTENDED + PAUSED + SKIPPED, FAULTS, {}, "no kill fault took effect: no leader"),
        (CONTENDED + PAUSED, FAULTS, {"pauses": 1}, "no kill fault took effect: the run ended"),
        (CONTENDED + PAUSED + SKIPPED, FAULTS, {"kills": 0}, None),
        (CONTENDED + PAUSED, FAULTS, {"fault_kinds": 1}, None),
        (CONTENDED, FAULTS, {"faults": 0}, None),
        (SHIFTED + CONTENDED + RECOVERY, Plan(faults=("clock",)), {}, None),
        (CONTENDED + RECOVERY + SHIFTED, Plan(faults=("clock",)), {}, "no clock fault took effect"),
        (CONTENDED + SKIPPED, Plan(faults=("random",)), {}, "no random fault took effect: no leader"),
        (CONTENDED + SKIPPED + PAUSED, Plan(faults=("random",)), {}, None),
        (CONTENDED + PAUSED.replace('"injected", "evidence": "state T"', '"inject"'), PAUSES, {}, "no pause fault"),
        (CONTENDED + SKIPPED, PAUSES, {}, "no pause fault took effect: the run ended"),
        (CONTENDED + RECOVERY + PAUSED, PAUSES, {}, None),
        (SHIFTED + CONTENDED + RECOVERY + SHIFTED.replace("injected", "healed"), Plan(faults=("clock",)), {}, None),
        (CONTENDED + NEEDLESS, Plan(faults=("kill",), scripted=True), {}, None),
        (CONTENDED + NEEDLESS, Plan(faults=("kill",)), {}, "no kill fault"),
        (CONTENDED + SKIPPED, Plan(faults=("kill",), scripted=True), {}, "no kill fault"),
        (GRANT + FINAL, Plan(scripted=True), {}, None),
        (GRANT + "0 release a 1\n0 info", Plan(scripted=True), {}, "no lock was released"),
        (FINAL.replace("final", "main") + CONTENDED, TWO, {}, None),
        (FINAL.replace("phase", "note") + CONTENDED, TWO, {}, None),
    ],
    ids=lambda value: "history" if isinstance(value, str) and "\n" in value else None,
)
def test_both_engines_apply_the_floor(tmp_path, text, plan, minimums, cause):
    path = written(tmp_path / "history.jsonl", script.events(text))
    options = Options(plan=plan, coverage=minimums)
    results, columns = (
        checker.check_file(path, options=options, engine=one) for one in (Engine.PYTHON, Engine.COLUMNS)
    )
    assert results.exit_code == (0 if cause is None else 3)
    assert [line[: len(cause)] for line in results.below_floor] == ([] if cause is None else [cause])
    assert {**results.to_dict(), "seconds": 0} == {**columns.to_dict(), "seconds": 0}


@pytest.mark.parametrize(("process", "code"), [("nemesis", 3), ("app", 0)])
def test_only_the_nemesis_starts_the_final_phase(process, code):
    phase, *calls = script.events(FINAL + CONTENDED)
    assert checker.check([replace(phase, process=process), *calls], options=Options(plan=TWO)).exit_code == code


@pytest.mark.parametrize(
    ("text", "lease", "counts"),
    [
        (CONTENDED, "ends", (1, 1, 1)),
        (GRANT + "0 release a 1\n0 fail stepped down\n", "ends", (1, 1, 0)),
        (GRANT + "@ 3\n" + REFUSED, "ends", (1, 0, 0)),
        (GRANT + "@ 3\n" + REFUSED, "session", (1, 0, 1)),
        ("0 acquire a lease_ms=null\n0 ok 1\n@ 3\n" + REFUSED, "ends", (1, 0, 1)),
        ("0 acquire a\n@ 3\n" + REFUSED, "ends", (0, 0, 1)),
        ("0 inspect a\n0 ok null\n" + NEXT, "ends", (1, 1, 0)),
        (REFUSED + GRANT, "ends", (1, 0, 0)),
        (GRANT + "1 acquire a\n1 info\n", "ends", (1, 0, 1)),
    ],
)
def test_what_counts_as_a_grant_a_release_and_contention(text, lease, counts):
    found = checker.check(script.events(text), ["fencing"], Options(plan=TWO, promises=Promises(lease=lease))).coverage
    assert (found["grants"], found["releases"], found["contended"]) == counts


@pytest.mark.parametrize(("text", "missed"), [("", (story.DEMAND, None)), (SKIPPED, ("fault_kinds", "kill"))])
def test_a_story_that_did_not_happen_explains_the_rest_unless_its_fault_was_skipped(monkeypatch, text, missed):
    monkeypatch.setattr(story, "not_happened", lambda _: "step 2 was not reached")
    [finding] = checker.check(script.events(RAISES + text), options=Options(plan=FAULTS)).claims["coverage"].findings
    assert (finding.data["demand"], finding.data.get("fault")) == missed


def test_a_violation_outranks_a_missed_floor():
    results = checker.check(script.events(GRANT + NEXT), options=Options(plan=FAULTS))
    assert (results.exit_code, len(results.below_floor)) == (1, 2)


def test_a_floor_key_can_be_raised():
    events = script.events(CONTENDED)
    assert [checker.check(events, options=Options(coverage={"contended": n})).exit_code for n in (1, 2)] == [0, 3]


@pytest.mark.parametrize(("claim", "cases"), [("linearizable", 3), ("fencing", 1), ("leases", 1), ("beliefs", 1)])
def test_a_claim_counts_its_cases_and_is_not_exercised_without_any(claim, cases):
    assert checker.check(script.events(CONTENDED), [claim]).claims[claim].judged == cases
    idle = checker.check(script.events(RAISES), [claim])
    assert (idle.claims[claim].verdict, idle.exit_code) == (Verdict.NOT_JUDGED, 2)
