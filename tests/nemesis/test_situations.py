"""The order in which situations are dealt."""

import itertools
import random

import pytest

from nemesis.walk import situations
from nemesis.walk.situations import LEAVES, Follows, InFlight, Leases, Misses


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


def test_no_snapshot_comes_between_a_return_and_the_lead():
    _, cards = first(90)
    after = {second.misses for one, second in itertools.pairwise(cards) if one.follows is Follows.LEADS}
    assert after == {Misses.LESS, Misses.FEW}


def test_only_what_the_faults_and_the_clients_allow_is_dealt():
    deck = situations.possible(["kill", "clock"], Leases.LAST, floods=False)
    assert {card[:2] for card in deck} == {("kill", InFlight.NOTHING), ("kill", InFlight.FEW)}
    assert not any((card.in_flight, card.misses) == (InFlight.NOTHING, Misses.LESS) for card in deck)
