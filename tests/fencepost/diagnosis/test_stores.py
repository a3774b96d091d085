"""What is blamed if the nodes keep their locks in a store."""

from dataclasses import replace

import pytest

from fencepost.results.diagnosis import clusters
from tests.fencepost.diagnosis.cluster_histories import call, fault, grant, history
from tests.fencepost.diagnosis.failovers import PINNED, finding_of

STORES = [["db"]]
RELOAD = fault("kill", "n1 n2 n3", 8, 9)


def of_store(kind, start_s, end_s, **detail):
    return fault(kind, "db", start_s, end_s, services=["db"], outage=True, stores=STORES, **detail)


def diagnosed(*parts, stores=STORES, claim="mutual-exclusion", experiment=None):
    run = history(*parts, stores=stores)
    promises = replace(PINNED, tokens="per-key") if claim == "fencing" else PINNED
    return clusters.diagnose(finding_of(run, claim, promises), run, promises, experiment)


@pytest.mark.parametrize("kind", ["kill", "power-cut"])
def test_a_store_that_crashed_is_blamed_beside_the_restart_that_exposed_it(kind):
    found = diagnosed(grant(1, 1), of_store(kind, 4, 5), RELOAD, grant(12, 2))
    assert found.cause == "the lock was missing after the restart of the store db and of all nodes"
    assert (found.name, found.fix.startswith("the store must keep")) == ("lost grant", True)


def test_a_refusal_from_a_cache_does_not_clear_the_store():
    refusal = call(6, 3, "acquire lease_ms=60000", "fail held")
    found = diagnosed(grant(1, 1), of_store("kill", 4, 5), refusal, RELOAD, grant(12, 2))
    assert (found.when, "store db" in found.cause) == ("db was killed; n1, n2 and n3 were killed", True)


def test_the_crash_of_the_store_is_named_although_no_cause_is_known():
    refusal = call(6, 3, "acquire lease_ms=60000", "fail held")
    other = grant(1.5, 3, key="other"), call(11, 2, "acquire lease_ms=60000", "fail held", key="other")
    found = diagnosed(grant(1, 1), of_store("kill", 4, 5), refusal, RELOAD, *other, grant(12, 2))
    assert (found.when, found.cause) == ("db was killed; n1, n2 and n3 were killed", "")


def test_a_store_that_crashed_is_blamed_for_tokens_that_begin_again():
    found = diagnosed(grant(1, 1, 7), of_store("kill", 4, 5), RELOAD, grant(70, 2, 1), claim="fencing")
    assert found.cause == "the tokens began again after the restart of the store db and of all nodes"


@pytest.mark.parametrize("innocent", [[], of_store("pause", 4, 5), of_store("kill", 0.1, 0.5)])
def test_a_store_that_has_not_crashed_since_the_grant_is_not_blamed(innocent):
    found = diagnosed(grant(1, 1), innocent, RELOAD, grant(12, 2))
    assert found.cause == "the lock was missing after the restart of all nodes"


def test_a_bug_that_needs_a_power_cut_of_the_store_is_one_of_its_syncs():
    experiment = clusters.Experiment(needs=("power-cut", "kill"), not_with=("kill",))
    found = diagnosed(grant(1, 1), of_store("power-cut", 4, 5), RELOAD, grant(12, 2), experiment=experiment)
    assert found.fix == "the store must sync each write before it confirms it"


@pytest.mark.parametrize("reload", [[], RELOAD])
def test_a_lease_that_the_clock_of_the_store_can_have_ended_is_not_blamed_on_a_restart(reload):
    found = diagnosed(grant(1, 1), of_store("clock", 4, 20, jump=3600 * 10**9, clock="wall"), reload, grant(12, 2))
    assert "db's clock jumped" in found.when
    assert found.cause.startswith("the lease followed the store's wall clock") if not reload else not found.cause


@pytest.mark.parametrize("grants", [(grant(2, 1), grant(14, 2)), (grant(2, 2), grant(14, 1))])
def test_nodes_with_a_store_need_no_majority(grants):
    alone, stored = (diagnosed(fault("partition", "n1", 1, 30), *grants, stores=stores) for stores in ([], STORES))
    assert "majority" in alone.fix
    assert (stored.name, stored.cause, stored.fix, stored.docs) == (alone.name, "", "", "")
    assert "majority" not in stored.sentence
