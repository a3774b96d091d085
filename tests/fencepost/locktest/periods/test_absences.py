"""The situations that constructed histories show. Client i calls node n(i), and n1 leads at first."""

import itertools
from collections import Counter

import pytest

from checker.history import History
from checker.timeline import Timeline
from fencepost.campaigns.locktest.periods.absences import Absences
from fencepost.campaigns.locktest.periods.situation_counts import SituationCounts
from nemesis.walk.situations import LEAVES, InFlight, Leases, Misses
from tests.checker import script
from tests.fencepost.locktest.stories import nemesis

_KEYS = itertools.count()


def begins(kind, node="n1", shape="one"):
    said = {"fault": f"{kind}-{node}", "targets": [node], "evidence": "seen", "detail": {"shape": shape}}
    return "\n".join(nemesis(kind, action=action, **said) for action in ("inject", "injected"))


def ends(kind, node="n1"):
    return "\n".join(
        nemesis(kind, action=action, fault=f"{kind}-{node}", targets=[node]) for action in ("heal", "healed")
    )


def writes(count, client=2):
    return "\n".join(f"{client} acquire k{next(_KEYS)}\n{client} ok" for _ in range(count))


def leads(node, term):
    return nemesis("leader", node=node, term=term)


def flood(**calls):
    return nemesis("flood", node="n1", **calls)


HANGS = "1 acquire x\n1 info"


def aspects(*lines):
    """Return those of the first absence."""
    history = History.of(script.events("\n".join([leads("n1", 1), *lines])))
    pairs = next(Absences(history, Timeline.of(history.events)).pairs(), ())
    return {str(aspect) for pair in pairs for aspect in pair} - {"leases-last"}


@pytest.mark.parametrize(
    ("meanwhile", "expected"),
    [
        ([writes(3)], {"behind"}),
        ([HANGS, writes(3)], {"busy", "behind"}),
        (["1 acquire x\n1 fail held", writes(3)], {"behind"}),
        ([writes(3), flood(in_flight=16)], {"busy", "ahead"}),
        ([writes(3), flood(in_flight=120)], {"flooded", "ahead"}),
        ([writes(60), flood(in_flight=120)], {"flooded", "behind"}),
        ([writes(200)], {"far-behind"}),
        ([writes(90), flood(granted=120)], {"far-behind"}),
        (["2 acquire a\n2 ok\n3 acquire a\n3 ok"], {"behind", "leases-end"}),
        (["2 acquire a\n2 ok\n2 release a\n3 acquire a\n3 ok\n2 ok"], {"behind"}),
    ],
)
def test_an_absence_has_the_aspects_that_its_calls_show(meanwhile, expected):
    assert aspects(begins("pause"), *meanwhile, ends("pause")) == {"pause", *expected}


def test_an_earlier_unknown_call_is_not_in_flight():
    assert "busy" not in aspects(HANGS, begins("partition"), writes(1), ends("partition"))


def test_a_dead_node_has_in_flight_only_what_it_got_before():
    assert aspects(begins("kill"), HANGS, writes(3), ends("kill")) == {"kill", "behind"}
    cut = begins("partition"), HANGS, begins("kill"), ends("partition")
    assert aspects(*cut, writes(3), ends("kill")) == {"kill", "busy", "behind"}


def test_neither_a_restart_nor_a_partial_cut_is_an_absence():
    assert not aspects("2 acquire a", begins("kill"), "2 ok", ends("kill"), writes(3))
    assert not aspects(begins("partition", shape="one-way"), writes(3), ends("partition"))


@pytest.mark.parametrize("aspect", [*LEAVES, *InFlight, *Misses, *Leases])
def test_any_aspect_can_be_reported_as_missing(aspect):
    pair = aspect, aspect
    assert SituationCounts(_possible=[pair]).describe_missing()
    assert SituationCounts(Counter([pair]), [pair]).describe_missing() is None
