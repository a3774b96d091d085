"""Faults on a balancer or a coordination cluster, and holders that connect through a balancer."""

import pytest

from checker.faults.client_contact import SERVER_OUT
from checker.faults.known_limits import CLOSED
from cluster.container_spec import Role, Tier
from cluster.places.base import Link
from nemesis import other_services
from tests.checker.claims.node_calls import silent
from tests.checker.claims.timed_lines import LEADER, RENEWED, acquire, apart, check, fault, outcome

SESSION = {**RENEWED, "lease": "session", "session_timeout_s": 8}
NODES = ("n1", "n2", "n3")
THROUGH_BALANCER = [
    (1, 'nemesis entry {"address": "lb:80"}'),
    (2, '1 acquire a lease_ms=8000 wait_ms=0 node="lb:80"'),
    (2.01, "1 ok"),
]


class Place:
    tiers = (Tier(Role.COORDINATION, ("e1", "e2", "e3")), Tier(Role.BALANCER, ("lb",)), Tier(Role.OTHER, ("ui",)))


def kill(targets):
    return fault("kill", targets, 3, 30, **other_services.detail(Place(), targets.split()))


def isolate(service):
    cuts = apart(service, "n1 n2 n3")
    return fault(
        "partition",
        service,
        3,
        30,
        cuts=cuts,
        **other_services.cut_detail(Place(), NODES, [Link(*one) for one in cuts]),
    )


@pytest.mark.parametrize(("lost", "outage"), [("n1", None), ("e1", False), ("e1 e2", True), ("lb", True)])
def test_only_a_coordination_cluster_does_without_a_member(lost, outage):
    assert other_services.detail(Place(), lost.split()).get("outage") is outage


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (kill("lb"), CLOSED),
        (isolate("lb"), SERVER_OUT),
        (kill("n3"), "other-server"),
        ([LEADER, *fault("kill", "e1", 3, 4, services=["e1"], outage=False)], "invalid"),
        ([LEADER, *fault("kill", "ui", 3, 4, services=["ui"], outage=True)], "invalid"),
    ],
)
def test_a_session_through_a_balancer_is_lost_with_it_but_not_with_any_service(lines, expected):
    assert outcome(check("mutual-exclusion", THROUGH_BALANCER + lines + acquire(12, 2), 3, **SESSION)) == expected


def test_a_cut_of_links_that_the_holder_does_not_use_is_no_exemption():
    cut = fault("partition", "", 3, 30, cuts=apart("client-1", "n1 n2 n3"))
    found = outcome(check("mutual-exclusion", THROUGH_BALANCER + cut + acquire(12, 2), 3, **SESSION))
    assert found in ("invalid", "other-server")


def test_silence_while_the_balancer_is_dead_is_no_lack_of_progress():
    script = silent(NODES)
    assert script.check("progress").verdict == "invalid"
    script.fault("kill", 0.6, 19, ["lb"], services=["lb"])
    assert script.check("progress").verdict == "valid"
