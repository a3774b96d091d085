"""A search of nodes with a store begins with the store's faults, and has no verdict without them."""

from types import SimpleNamespace

import pytest

from checker import History, Promises
from checker.chance_counts import ANY, ONE_HOLDER, STORE_CRASH, STORE_OUTAGE, STORE_POWER, Count, FaultCounts
from checker.timeline import Timeline
from cluster.container_spec import Role, Tier
from fencepost.campaigns.locktest.periods import abandoned_keys, modes
from fencepost.campaigns.locktest.periods.store_faults import REQUIRED, StoreFaults
from tests.checker import script
from tests.fencepost.locktest.periods.scripted_search import KINDS, search
from tests.fencepost.locktest.stories import without_docker  # noqa: F401


def faults(with_data=("db",), stores=("db",), **promised):
    base = SimpleNamespace(stores=lambda: [Tier(Role.OTHER, stores, is_backend=True)])
    promises = Promises(**{"survives": ("restart",), **promised})
    found = StoreFaults(SimpleNamespace(base=base, nodes=["n1"], subject=SimpleNamespace(promises=promises)))
    found._with_data = set(with_data)
    return found


def test_only_what_is_promised_and_possible_is_owed():
    assert faults().owed(KINDS) == [STORE_OUTAGE, STORE_CRASH, STORE_POWER]
    assert faults(stores=()).owed(KINDS) == []
    assert faults(fsync="deferred").owed(KINDS) == faults(with_data=["n1"]).owed(KINDS) == [STORE_OUTAGE, STORE_CRASH]
    assert faults().owed(["kill"]) == [STORE_CRASH]
    assert faults().owed(KINDS, avoided=["crash-store"]) == [STORE_OUTAGE, STORE_POWER]


@pytest.mark.parametrize(
    ("counts", "is_owed"), [({ONE_HOLDER: Count(0)}, True), ({ONE_HOLDER: Count(1)}, False), ({}, False)]
)
def test_a_fault_counts_once_a_rival_has_asked_across_it(counts, is_owed):
    store = faults()
    store.add(dict.fromkeys((ANY, STORE_CRASH), FaultCounts(1, guarantees=counts)))
    assert (STORE_CRASH in store.owed(KINDS)) == is_owed


def test_disk_faults_go_where_the_data_is():
    assert "power-cut" in faults().aimable(KINDS, "stores")
    assert "power-cut" not in faults().aimable(KINDS, "races")
    assert "power-cut" in faults(with_data=["n1"]).aimable(KINDS, "races")


@pytest.mark.parametrize("has_leader", [False, True])
def test_the_store_comes_first(has_leader):
    assert modes.opening(has_store=True, has_leader=has_leader)[0] is modes.STORES
    assert modes.STORES not in modes.opening(has_store=False, has_leader=has_leader)


@pytest.mark.parametrize(
    ("owed", "spec", "exit_code"), [((), {}, 0), (REQUIRED, {}, 3), (REQUIRED, {"kinds": ("kill",)}, 0)]
)
def test_only_a_replay_passes_while_a_fault_is_owed(owed, spec, exit_code, monkeypatch):
    monkeypatch.setattr(StoreFaults, "owed", lambda *_: list(owed))
    assert search(periods=2, **spec)[0].exit_code == exit_code


@pytest.mark.parametrize(("renewed_ms", "lease_ms"), [(1000, 3000), (15_000, 15_000)])
def test_an_abandoned_key_may_last_for_its_longest_lease(renewed_ms, lease_ms):
    history = History.of(script.events(f"0 acquire a lease_ms=3000\n0 ok\n0 renew a lease_ms={renewed_ms}\n0 ok"))
    evidence = SimpleNamespace(history=history, timeline=Timeline.of(history.events))
    assert [key.lease_ms for key in abandoned_keys.left_by(SimpleNamespace(evidence=evidence))] == [lease_ms]
