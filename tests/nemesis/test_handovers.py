"""Each handover exposes its kind of bug in a model. `bench/tiered_service` shows what they find in a real service."""

import random
from collections import Counter
from dataclasses import replace

import pytest

from checker import Promises
from nemesis.walk import handovers
from nemesis.walk.move_names import ASKING, is_move, name_of
from nemesis.walk.moves import MOVES
from nemesis.walk.service_waits import Terrain
from tests.nemesis.cached_store import NODES, Service

EXPOSED = [
    ("crash-store", "kill loses the last writes", "mutual-exclusion"),
    ("power-off-store", "power-cut loses the last writes", "mutual-exclusion"),
    ("replace-owner", "keeps old entries", "answers"),
    ("take-over-many", "loads one page", "mutual-exclusion"),
    ("strand-holders", "serves when replaced", "mutual-exclusion"),
    ("renew-without-store", "ignores a failed renew", "mutual-exclusion"),
    ("renew-without-store", "ignores a failed lost", "answers"),
    ("expire-together", "expires during a renewal", "mutual-exclusion"),
    ("hand-over-renewed", "forgets renewals", "mutual-exclusion"),
    ("hand-over-extended", "forgets a longer lease", "mutual-exclusion"),
]
QUICK = {"replace-owner", "strand-holders", "cut-store"}


@pytest.mark.parametrize(("move", "defect", "claim"), EXPOSED)
def test_one_move_exposes_a_defect_and_ends_the_walk(move, defect, claim):
    service = Service(defect).walked(move, seconds=60)
    assert claim in service.violated()
    assert service.moves == [move]


@pytest.mark.parametrize(
    "move", [pytest.param(move, marks=() if move in QUICK else pytest.mark.slow) for move in handovers.HANDOVERS]
)
def test_a_correct_service_passes_and_every_grant_is_released(move):
    service = Service().walked(move)
    assert not service.violated()
    assert {spec.fault for spec in service.specs} >= handovers.kinds_of(move)
    granted = {one.value["token"] for one in service.events if (one.f, one.type) == ("acquire", "ok")}
    assert granted == {one.value["token"] for one in service.events if (one.f, one.type) == ("release", "invoke")}


@pytest.mark.parametrize(("defect", "moves"), [(None, 2), ("ignores a failed release", 1), ("one shard stays down", 1)])
def test_a_key_that_stays_taken_or_unavailable_ends_the_walk(defect, moves):
    assert len(Service(defect).walked("cut-store", seconds=60 if defect else 9).moves) == moves


def test_a_lock_that_cannot_refuse_has_no_rivals_to_wait_for():
    assert Service("blocks").walked("replace-owner").events[-1].time < 20e9


def test_a_client_holds_few_locks_if_each_may_take_a_connection():
    events = Service().walked("take-over-many", promises=Promises(lease="session")).events
    assert Counter((one.f, one.type) for one in events)["acquire", "ok"] < 100


def test_the_request_after_a_round_token_meets_the_stall():
    events = Service().walked("lose-writes+token-100").events
    grants = [one for one in events if (one.f, one.type) == ("acquire", "ok")]
    key = next(one.key for one in grants if one.value["token"] == 100)
    *_, last, during, after = [one.value["token"] for one in grants if one.key == key]
    assert (last, during) == (100, 101)
    assert after > during


def test_a_deposed_node_answers_for_held_released_and_newly_granted_keys():
    service = Service().walked("stop-under-load+ask")
    (node,) = service.specs[0].target
    pasts, asked = Counter(), set()
    for one in service.events:
        if (one.f, one.type, one.node) == ("acquire", "invoke", node):
            asked.add((pasts[one.key, "acquire"], pasts[one.key, "release"]))
        pasts[one.key, one.f] += one.type == "ok"
    assert asked >= {(1, 0), (1, 1), (2, 1)}


def test_a_deck_has_only_the_moves_that_the_cluster_allows():
    full = Terrain(NODES, 30, 30, stores=["db"], renews_for_longer=True)

    def missing(steps, named=MOVES, **terms):
        return set(handovers.DECKS[steps]) - set(handovers.deck(steps, named, replace(full, **terms), random.Random(0)))

    assert not any(map(missing, handovers.DECKS))
    assert missing("stores", ["kill", "partition", "clock"]) == {"power-off-store"}
    assert missing("stores", stores=()) >= {"crash-store", "power-off-store"}
    assert missing("renewals", renews_for_longer=False) == {"hand-over-extended"}


def test_each_move_can_be_repeated_and_skipped_by_its_name():
    assert all(is_move(move) and is_move(name_of(move)) for move in (*handovers.HANDOVERS, *ASKING.values()))
