"""Trials in parallel make a reduction faster, and a busy machine cannot change its result."""

import math
import time
from dataclasses import dataclass, field, replace

import pytest

from checker.history import NEMESIS, Event
from checker.timeline import BUSY, Timeline
from fencepost.campaigns.replays import Shown
from fencepost.campaigns.replays.reduction import reducer, trials
from fencepost.campaigns.replays.reduction.lookahead import Lookahead, Wanted
from fencepost.campaigns.replays.reduction.reducer import OutOfTimeError, Performance
from fencepost.scenario import fixed_addresses
from fencepost.scenario.reproduces import Reproduces
from tests.fencepost.replays.outlines import OUTLINE, kinds, scenario
from tests.patience import until

#: A trial takes so many steps, and one more to remove its cluster if it is stopped.
STEPS = 4


@dataclass
class Cluster:
    machine: "Machine"
    wanted: Wanted
    ends: int
    was_crowded: bool = False

    def has_ended(self):
        return self.machine.now >= self.ends

    def stop(self):
        self.ends = min(self.ends, self.machine.now + 1)

    def result(self):
        return self.machine.shows(self.wanted.story, self.was_crowded), self.was_crowded


@dataclass
class Machine:
    """Has CPU for `room` clusters. The bug needs a clock fault, but a crowded cluster shows `when_crowded`."""

    room: int = 99
    when_crowded: Shown = Shown.NOTHING
    now: int = 0
    most: int = 0
    clusters: list[Cluster] = field(default_factory=list)

    @property
    def running(self):
        return [cluster for cluster in self.clusters if not cluster.has_ended()]

    def shows(self, outline, was_crowded):
        if was_crowded and self.room:
            return self.when_crowded
        return Shown.SAME_BUG if "clock" in kinds(outline) else Shown.NOTHING

    def start(self, wanted):
        self.clusters.append(Cluster(self, wanted, self.now + STEPS))
        self.most = max(self.most, len(self.running))
        for cluster in self.running:
            cluster.was_crowded |= len(self.running) > self.room
        return self.clusters[-1]

    def run(self, wanted):
        cluster = self.start(wanted)
        self.now += STEPS
        return cluster.result()

    def wait(self):
        self.now += 1

    def is_disturbed(self, result):
        return result[1]


def reduced(machine, width):
    lookahead = Lookahead(machine, width, print)

    def perform(outline, rounds, _):
        return Performance(lookahead.result(Wanted(outline, rounds))[0], 1)

    story = reducer.reduce([OUTLINE], perform, reducer.Economy(foresee=lookahead.foresee))
    lookahead.close()
    assert not machine.running
    return story.outline, story.seen, story.misses, story.needs, story.simpler


@pytest.mark.parametrize(("width", "share_max"), [(2, 0.7), (4, 0.5)])
def test_trials_in_parallel_give_the_same_story_sooner(width, share_max):
    serial, parallel = Machine(), Machine()
    assert reduced(parallel, width) == reduced(serial, 1)
    assert (serial.most, parallel.most) == (1, width)
    assert parallel.now <= share_max * serial.now


@pytest.mark.parametrize("room", [1, 2])
@pytest.mark.parametrize("when_crowded", Shown)
def test_a_lack_of_cpu_neither_shows_nor_hides_the_bug(room, when_crowded):
    serial, crowded = Machine(), Machine(room, when_crowded)
    assert reduced(crowded, 4) == reduced(serial, 1)
    assert crowded.now <= serial.now + STEPS + 1, "it has lost more than one trial's time"


def test_a_machine_that_is_too_busy_for_one_cluster_gets_no_second():
    reduced(machine := Machine(room=0), 4)
    assert machine.most == 1


@pytest.mark.parametrize(("rounds", "started"), [(4, 2), (5, 2), (6, 3)])
def test_a_trial_with_fewer_rounds_does_not_stand_for_one_with_more(rounds, started):
    lookahead = Lookahead(machine := Machine(), 2, print)
    first, second = Wanted(OUTLINE, 1), Wanted(OUTLINE.without(OUTLINE.faults), 5)
    lookahead.foresee([first, second])
    lookahead.result(first)
    lookahead.result(second._replace(rounds=rounds))
    assert len(machine.clusters) == started


@pytest.mark.parametrize(
    ("changes", "jobs", "has_fixed_addresses", "width"),
    [
        ({}, None, False, 3),
        ({}, 32, False, 3),
        ({}, 2, False, 2),
        ({}, 1, False, 1),
        ({}, 2, True, 1),
        ({"place": "sim"}, 2, False, 1),
    ],
)
def test_trials_overlap_only_where_clusters_may(tmp_path, monkeypatch, changes, jobs, has_fixed_addresses, width):
    monkeypatch.setattr(trials, "usable_cpus", lambda: 3)
    monkeypatch.setattr(trials, "TRIAL_BYTES", 1)
    monkeypatch.setattr(fixed_addresses, "are_used", lambda _: has_fixed_addresses)
    plan = replace(scenario(tmp_path, "no-noop", ""), **({"place": "local"} | changes))
    assert trials.width(plan, jobs) == width


@pytest.mark.parametrize("who", [{}, {"node": "n1"}])
@pytest.mark.parametrize(("stall_s", "length_s", "is_starved"), [(1, 5, False), (3, 20, True), (3, 60, False)])
def test_a_trial_is_starved_by_long_stalls_of_its_clients_or_nodes(who, stall_s, length_s, is_starved):
    stall = Event(0, 4 * 10**9, NEMESIS, "info", BUSY, value={"ms": 1000 * stall_s, **who})
    assert trials.is_starved(Timeline.of([stall]), length_s * 10**9) is is_starved


def clusters(folder, ends_s=math.inf):
    plan = replace(scenario(folder, "every-node-grants", ""), time_limit_ns=2 * 10**9)
    return trials.FreshClusters(lambda *_: (trials.Attempt(Reproduces(plan.checks), folder, ends_s), plan), ends_s)


def test_no_trial_starts_that_would_end_too_late(tmp_path):
    fresh = clusters(tmp_path, time.monotonic() + 100)
    fresh.durations_s.append(45)
    assert (fresh.has_time_for(4, width=2), fresh.has_time_for(3, width=1)) == (True, False)
    fresh.durations_s[0] = 101
    assert fresh.start(Wanted(OUTLINE, 1)) is None
    with pytest.raises(OutOfTimeError):
        fresh.run(Wanted(OUTLINE, 1))


@pytest.mark.live
@pytest.mark.slow
def test_a_process_returns_its_trial_and_a_stopped_one_is_no_evidence(tmp_path):
    fresh = clusters(tmp_path)
    whole, stopped = fresh.start(Wanted(OUTLINE, 1)), fresh.start(Wanted(OUTLINE, 1))
    stopped.stop()
    until(lambda: whole.has_ended() and stopped.has_ended(), "both trials end")
    fresh.workers.close()
    result = whole.result()
    assert (result.trial.shown, fresh.is_disturbed(result)) == (Shown.SAME_BUG, False)
    assert fresh.is_disturbed(stopped.result())
