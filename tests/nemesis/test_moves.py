"""A walk announces its moves, and can repeat or skip them."""

import pytest

from nemesis.walk.load import FULL_RATE
from nemesis.walk.move_names import is_move, name_of
from tests.nemesis.walked_cluster import Cluster

KINDS = "kill", "partition", "pause"


def walked(seconds=30, **options):
    return Cluster(probed=True).walked(KINDS, seconds, **options)


@pytest.mark.parametrize("steps", ["mixed", "races", "crashes", "failovers"])
def test_another_seed_repeats_the_recorded_moves_with_the_same_faults(steps):
    first = walked(steps=steps)
    again = walked(steps=steps, seed=1, moves=first.moves[2:])
    assert all(map(is_move, first.moves))
    assert again.moves[:2] == first.moves[2:4]
    if steps != "races":
        whole = walked(steps=steps, seed=1, moves=first.moves)
        faults = [[(spec.fault, spec.shape, len(spec.target)) for spec in walk.specs[:4]] for walk in (first, whole)]
        assert faults[0] == faults[1]


def test_a_race_that_aims_at_an_election_measures_one_first():
    assert walked(steps="races", moves=["restart-voters"]).moves[:3] == ["depose-unawares", *["restart-voters"] * 2]


@pytest.mark.parametrize(
    ("steps", "move"), [("races", "restart-voters"), ("relays", "pause-leader"), ("failovers", "kill-leader")]
)
def test_a_skipped_move_gives_way_to_the_others(steps, move):
    usual, skipping = (set(map(name_of, walked(steps=steps, skip=skip).moves)) for skip in ((), [move]))
    assert usual - skipping == {move}


@pytest.mark.parametrize(
    ("steps", "kind", "move"), [("races", "stop", "stop-under-load"), ("failovers", "kill", "kill-leader")]
)
def test_a_walk_with_no_other_move_still_makes_faults(steps, kind, move):
    assert set(Cluster().walked([kind], 5, steps=steps, skip=[move]).moves) == {move}


@pytest.mark.parametrize(
    "text", ["", "kill", "clock-leader", "kill-leader+soon", "restart-voters+early", "kill-leader+busy"]
)
def test_other_texts_are_no_moves(text):
    assert not is_move(text)


@pytest.mark.parametrize("moves", [[], ["kill-leader"]])
def test_only_a_replay_writes_at_full_rate_before_its_first_move(moves):
    cluster, rates = Cluster(probed=True), []
    cluster.burst = lambda rate: cluster.moves or rates.append(rate)
    assert cluster.walked(KINDS, 1, moves=moves).moves
    assert rates == [FULL_RATE] * len(moves)


def test_each_round_of_a_replay_follows_its_own_burst_of_writes():
    cluster, bursts = Cluster(probed=True), []
    cluster.burst = lambda rate: rate == FULL_RATE and bursts.append(len(cluster.moves))
    moves = cluster.walked(KINDS, 60, steps="races", moves=["restart-voters", "lose-new-leader"]).moves
    assert moves[:3] == ["depose-unawares", "restart-voters", "lose-new-leader"]
    assert bursts[:3] == [0, 3, 5]
