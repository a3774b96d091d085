"""Which faults the periods of a search get, and which bounds it derives from what it has seen."""

import random
from types import SimpleNamespace

import pytest

from checker.history import History
from checker.timeline import Timeline
from fencepost.campaigns.locktest.periods import modes
from fencepost.campaigns.locktest.periods.bounds import MEASURED_AFTER, Measurements
from nemesis.walk.moves import MOVES
from tests.checker import script
from tests.fencepost.locktest.stories import nemesis


def test_every_kind_of_fault_gets_its_turn():
    draws, tried = random.Random(0), set()
    for mode in 2 * modes.LAP:
        tried.update(mode.draw_kinds(list(MOVES), draws, tried))
    assert tried == set(MOVES)


def period(*, elected_s, served_s, served_again_s):
    """Return a period in which the leader is killed at 1 s, and restarted once another node has served."""
    said = {"fault": "f", "targets": ["n1"], "evidence": "seen"}
    probe = [nemesis("leader", node="n1", term=1), f"@ {elected_s}", nemesis("leader", node="n2", term=2)]
    lines = [
        *probe[: 1 if elected_s else 0],
        "@ 1",
        *(nemesis("kill", action=action, **said) for action in ("inject", "injected")),
        *probe[1 if elected_s else 3 :],
        f"@ {served_s}\n2 acquire a\n2 ok",
        *(nemesis("kill", action=action, **said) for action in ("heal", "healed")),
        f"@ {served_again_s}\n2 acquire b\n2 ok",
    ]
    history = History.of(script.events("\n".join(lines)))
    evidence = SimpleNamespace(history=history, timeline=Timeline.of(history.events))
    case = SimpleNamespace(scenario=SimpleNamespace(nemesis=()))
    return SimpleNamespace(evidence=evidence, case=case, violated=(), violations=(), doubts=(), gap=None)


def bounds_after(*periods):
    measurements = Measurements()
    for one in periods:
        measurements.add(one)
    bounds = measurements.bounds(["kill"], boot_s=2)
    return bounds.recovery_s, bounds.progress_s


@pytest.mark.parametrize("elected_s", [2, None])
def test_silence_after_healing_raises_no_bound(elected_s):
    assert bounds_after(*[period(elected_s=elected_s, served_s=3, served_again_s=32)] * MEASURED_AFTER) == (30, 30)


def test_a_slow_failover_raises_the_bound_for_recovery_unless_the_probe_shows_that_the_clients_were_slow():
    recovery_s = [bounds_after(period(elected_s=at_s, served_s=41, served_again_s=42))[0] for at_s in (2, 40, None)]
    assert recovery_s == [30, 72, 74]


def test_a_measured_service_cannot_raise_its_bounds_step_by_step():
    quick, slower = (period(elected_s=at_s, served_s=at_s + 1, served_again_s=at_s + 2) for at_s in (2, 28))
    assert bounds_after(*[quick] * MEASURED_AFTER, slower) == (30, 30)
