"""An explanation contains every call that makes it a violation."""

import random

import msgspec
import pytest

import checker
from checker import Options, Promises
from checker.history import NEMESIS
from checker.operations import readable_operations
from cluster.wire.log import Record
from fencepost.output import report
from fencepost.output.report import operation_diagram
from tests.checker import generate
from tests.fencepost.report.renewing import S, Script, explained, two_holders
from tests.sampling import first_quick


def steps_alone(events, told):
    """Return the history of the faults and of the calls that have a numbered step."""
    calls = [call for call in readable_operations(events) if call.invoke.index in told.cited]
    numbered = {bar.step for row in told.rows if row.name.startswith("client") for bar in row.bars}
    assert None not in numbered
    assert len(numbered) == len(calls)
    kept = {event.index for call in calls for event in (call.invoke, call.completion) if event is not None}
    part = [event for event in events if event.index in kept or event.process == NEMESIS]
    return checker.History.of([msgspec.structs.replace(event, index=index) for index, event in enumerate(part)])


@pytest.mark.parametrize("releases", [True, False])
@pytest.mark.parametrize("later", [(), (5.2,)])
def test_the_last_renewal_and_the_lease_that_was_left_are_shown(later, releases):
    finding, told = explained(two_holders((1, 2, 3, 4, *later), releases=releases).events)[0]
    assert {round((at_s + 0.01) * S) for at_s in (4, *later)} <= {
        one.time for one in told.steps if "renews" in one.what
    }
    assert finding.data["lease_left_s"] == pytest.approx(1.99)
    assert "2.0 s of its lease left" in told.headline


@pytest.mark.parametrize(("minority", "majority"), [("a", "bc"), ("ad", "bce")])
def test_the_node_that_was_cut_off_is_named(minority, majority):
    script = two_holders((1, 2, 5.2))
    script.renew(2.9)
    script.cut_off(3, minority, majority)
    [fault] = [step.what for step in explained(script.events)[0][1].steps if step.time == 3 * S]
    assert fault.startswith(f"{' and '.join(minority)} {'is' if len(minority) == 1 else 'are'} cut off")


def test_a_renewal_after_the_lock_was_lost_is_the_violation_and_is_in_the_diagrams():
    events = two_holders((5.2,)).events
    wire = [Record(0, 5_205_000_000, "request", "client-0", "a", 1, "EXPIRE")]
    finding, told = explained(events, wire=wire)[0]
    assert events[finding.data["late_renewal"]].f == "renew"
    assert "renewed k after losing it" in finding.message.splitlines()[0]
    assert told.headline == "Two holders: client 0 renewed k after losing it to client 1"
    assert [step.time for step in told.steps] == [10_000_000, 5_010_000_000, 5_210_000_000]
    assert told.both == (5_210_000_000, 5_500_000_000)
    assert "EXPIRE" in [row.text for row in told.requests.rows]
    assert "renew k" in operation_diagram.mermaid(events, finding)


@pytest.mark.parametrize("counted", [True, False])
def test_only_a_term_that_the_service_reported_is_shown(counted):
    script = two_holders((2, 4))
    for at_s, node, term in ((0, "a", 71), (4.5, "b", 72)):
        script.note(at_s, "leader", node=node, term=term, **({"counted": True} if counted else {}))
    events = script.events
    finding, told = explained(events)[0]
    page = report.render(events, checker.check(checker.History.of(events)).to_dict(), report.RunInfo())
    texts = [finding.message, repr(told.steps), operation_diagram.mermaid(events, finding)]
    assert ["term 72" in text for text in (*texts, page)] == [not counted] * 4
    assert ('"term":72' in page) is not counted


def renewing(rng):
    """Return a history of clients that keep renewing, on a lock that sometimes grants or renews when it must not."""
    script, tokens = Script(), rng.random() < 0.5
    name, at_s = "token" if tokens else "grant", 0.0
    for number in range(1, rng.randint(3, 5)):
        lease = {"lease_ms": rng.choice((1000, 3000))}
        script.call(at_s, number, "acquire", "a", {**lease, "wait_ms": 0}, {name: number})
        now_s = at_s
        for _ in range(rng.randint(0, 8)):
            now_s += rng.uniform(0.1, 1.5)
            script.call(now_s, number, "renew", "a", {**lease, name: number})
        if last := rng.choice((None, "release", "release", "renew")):
            outcome = rng.choice(("ok", "info"))
            script.call(now_s + rng.uniform(0.1, 2), number, last, "a", {**lease, name: number}, outcome=outcome)
        at_s += rng.uniform(0.5, 8)
    return script.events


@pytest.mark.parametrize(
    ("make", "options", "claims"),
    first_quick(
        [
            (renewing, Options(), {"mutual-exclusion"}),
            (renewing, Options(0.1), {"mutual-exclusion"}),
            (renewing, Options(promises=Promises(permits=2)), {"permits"}),
            (generate.waiting, Options(), {"mutual-exclusion"}),
            (generate.timed, Options(), {"mutual-exclusion", "linearizable", "fencing", "leases"}),
            (generate.damaged, Options(), {"linearizable", "fencing"}),
        ],
        1,
    ),
)
def test_the_steps_alone_still_violate_the_claim(make, options, claims):
    seen = set()
    for seed in (*range(140), 171, 246, 297, 799):
        events = make(random.Random(seed))
        for _, told in explained(events, options, claims=claims):
            seen.add(told.claim)
            assert checker.check(steps_alone(events, told), [told.claim], options).violated, seed
    assert seen == claims
