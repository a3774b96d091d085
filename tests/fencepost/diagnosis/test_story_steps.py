"""An entry, and the steps of its page and of issue.md, are in causal order and use the story's roles."""

import re

import pytest

from fencepost.results.diagnosis import facts
from fencepost.results.diagnosis.clusters.cluster import Cluster
from tests.fencepost.diagnosis.cluster_histories import fault, grant, history, leader
from tests.fencepost.diagnosis.failovers import FAILOVER, PINNED, diagnosis_of, finding_of


def in_entry(*parts):
    run = history(*parts)
    return [
        text.replace("granted", "grants")
        for _, text in diagnosis_of(finding_of(run, "mutual-exclusion", PINNED), run, PINNED).seen[1:]
    ]


def verbs(steps):
    return re.findall(r"grants|killed|restarted|elected", " ".join(steps).replace(" leads", " elected"))


#: The faults of `cluster_histories` are verified 10 ms after their start, and so are their ends.
STORIES = {
    "it serves before its restart is verified": (grant(2, 1), fault("kill", "n1", 5, 8.992)),
    "it answers while it is being killed": (grant(5.007, 1), fault("kill", "n1", 5, 6)),
    "its reply is under way": ((4.9, "1 acquire k lease_ms=60000"), (5.1, "1 ok"), fault("kill", "n1", 5, 6)),
}


@pytest.mark.parametrize("name", STORIES)
def test_a_dead_node_grants_nothing(name):
    steps = in_entry(leader(0, "n1"), *STORIES[name], grant(9, 2))
    assert verbs(steps) == ["grants", "killed", "restarted", "grants"]


def test_a_long_story_keeps_the_restart_of_each_kill_that_it_shows():
    kills = (fault("kill", "n1", at_s, at_s + 0.5) for at_s in range(3, 12))
    steps = in_entry(leader(0, "n1"), grant(2, 1), *kills, grant(20, 2))
    assert re.fullmatch("grants (killed restarted ){3,4}grants", " ".join(verbs(steps)))


def test_a_leader_is_elected_before_it_grants():
    steps = in_entry(*FAILOVER[:3], grant(9, 3), leader(9.05, "n3"))
    assert verbs(steps) == ["grants", "killed", "elected", "grants"]


@pytest.mark.parametrize(("later", "elections"), [((), 2), ((fault("kill", "n2", 9.01),), 1)])
def test_an_election_that_is_seen_just_too_late_is_shown_unless_a_later_fault_explains_it(later, elections):
    rejoin = leader(0, "n1"), fault("partition", "n1", 1, 5), leader(2, "n2")
    run = history(*rejoin, grant(6, 1), grant(9, 2), *later, leader(9.5, "n3"))
    finding = finding_of(run, "mutual-exclusion", PINNED)
    found = facts.of_violation(finding, Cluster.at(finding, run, PINNED))
    assert sum("leads by now" in fact.text for fact in found) == elections


def role(at_s, name, node):
    return at_s, f'nemesis role {{"role": "{name}", "node": "{node}"}}'


def test_nodes_have_the_roles_of_the_round_that_failed():
    rounds = [(at_s, f'nemesis round {{"round": {number}}}') for number, at_s in enumerate((1, 4, 20), 1)]
    roles = [role(2, "old", "n3"), role(4.5, "old", "n1"), role(8.5, "new", "n3"), role(21, "new", "n1")]
    text = " ".join(in_entry(*FAILOVER, rounds, roles))
    assert set(re.findall(r"(\w+ \()?(n\d)", text)) == {("old (", "n1"), ("new (", "n3")}
