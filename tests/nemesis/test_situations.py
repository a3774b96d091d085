"""The order in which situations are dealt."""

import itertools
import random

import pytest

from nemesis.walk import situations
from nemesis.walk.situations import LEAVES, InFlight, Leases, Misses


def pairs_of(cards, leases):
    return {pair for card in cards for pair in situations.pairs(card.aspects(leases))}


def first(count, leases=Leases.LAST, seed=0, seen=()):
    deck = situations.possible(LEAVES, leases, floods=True)
    return deck, list(itertools.islice(situations.dealt(deck, leases, random.Random(seed), seen), count))


@pytest.mark.parametrize("leases", Leases)
def test_fourteen_situations_have_every_pair(leases):
    for seed in range(20):
        deck, cards = first(14, leases, seed)
        assert pairs_of(cards, leases) == pairs_of(deck, leases)


def test_a_pair_that_has_not_occurred_comes_first():
    deck, _ = first(0)
    seen = pairs_of(deck, Leases.LAST) - {("pause", InFlight.MANY)}
    assert {first(1, seed=seed, seen=seen)[1][0][:2] for seed in range(5)} == {("pause", InFlight.MANY)}


def test_nodes_leave_in_each_way_about_equally_often():
    _, cards = first(90)
    assert all(25 <= [card.leaves for card in cards].count(kind) <= 35 for kind in LEAVES)


def test_no_snapshot_erases_the_damage_of_the_one_before():
    _, cards = first(90)
    after = {second.misses for one, second in itertools.pairwise(cards) if one.misses is Misses.SNAPSHOT}
    assert after == {Misses.LESS, Misses.FEW}


def test_only_what_the_faults_and_the_clients_allow_is_dealt():
    deck = situations.possible(["kill", "clock"], Leases.LAST, floods=False)
    assert {card[:2] for card in deck} == {("kill", InFlight.FEW)}


def test_each_released_name_still_has_a_situation():
    for aspects in itertools.product(LEAVES, ("idle", "busy", "flooded"), Misses, ("leads", "interrupted")):
        one = situations.BY_NAME["+".join(aspects)]
        assert (one.leaves, one.misses) == aspects[::2]
        assert (one.in_flight is InFlight.MANY) == ("flooded" in aspects)
