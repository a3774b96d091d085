"""Every counted chance turns the verdict red if its call gets the wrong answer, and a blind one does not."""

import random
from collections import Counter
from itertools import product

import pytest

import checker
from checker.chance_counts import GUARANTEES, LOST_LOCK, ONE_HOLDER, TOKENS
from checker.promises import EVERYTHING
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.record import Rules
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import load
from tests.checker import script
from tests.checker.chances import mutations
from tests.checker.claims.timed_lines import LEADER, acquire, elected, fault
from tests.checker.samples import sizes
from tests.fencepost.locktest import replay

RECORDINGS = sorted(path.name.removesuffix(".json.xz") for path in replay.RECORDINGS.glob("*.json.xz"))
#: Locks with sessions, with failovers that lose writes, and with permits.
VARIED = "kazoo", "mongodb-w1", "slots"
FAULTS = (
    "kill, target: leader",
    "kill, target: all",
    "pause, target: leader",
    "partition, shape: one, target: leader",
    "clock, target: leader, jump: +2s",
    "client-pause, target: holder",
    "stop, target: leader",
)
#: The same history is also judged as that of weaker locks, for which faults exempt more.
PROMISES = (
    None,
    checker.Promises(tokens="per-key", survives=()),
    checker.Promises(tokens="all-keys", survives=("restart",)),
)


def recorded(name, folder, most):
    """Yield the events and the judge of a recording's runs, those with faults first."""
    runs = replay.load(name)["runs"]
    random.Random(name).shuffle(runs)
    runs.sort(key=lambda run: not run["case"].startswith("cluster."))
    for number, run in enumerate(runs[:most]):
        (path := folder / f"{name}.{number}").mkdir()
        stored = StoredRun(RunFolder(path))
        stored.folder.history.write_bytes(replay.unpacked(*run["history"]))
        stored.folder.wire.write_bytes(replay.unpacked(*run["wire"]))
        write_json(stored.folder.record, run["record"])
        yield (
            run["case"],
            checker.read(stored.folder.history).events,
            mutations.judge_of(stored.planned_rules, stored.wire),
        )


def in_recordings(names, folder, runs, calls):
    tried = Counter()
    wrong = [
        (name, case, *disagreement)
        for name in names
        for case, events, judge in recorded(name, folder, runs)
        for disagreement in mutations.disagreements(events, judge, tried, most=calls)
    ]
    assert not wrong
    return tried


@pytest.mark.parametrize(
    ("recordings", "runs", "guarantees"),
    [
        (VARIED, 2, [ONE_HOLDER]),
        pytest.param(RECORDINGS, 12, GUARANTEES, marks=[pytest.mark.slow, pytest.mark.exhaustive]),
    ],
    ids=["sample", "all"],
)
def test_recorded_locks(tmp_path, recordings, runs, guarantees):
    tried = in_recordings(recordings, tmp_path, runs=runs, calls=1)
    assert {(ONE_HOLDER, "blind"), *product(guarantees, ["chance"])} <= set(tried)


@pytest.mark.parametrize(("survives", "sort"), [(EVERYTHING, "chance"), ((), "blind")])
def test_a_check_and_a_token_after_a_failover(survives, sort):
    lines = [LEADER, *acquire(1, 1, "ok 1", lease_s=2), *fault("kill", "n2", 2, 3), elected(3, "n3")]
    lines += [*acquire(3.5, 2, "ok 2"), (4, "1 lost a 1"), (4.1, "1 ok")]
    events = script.events("".join(f"@ {at}\n{line}\n" for at, line in lines))
    options = checker.Options(promises=checker.Promises(tokens="per-key", survives=survives), nodes=3)
    tried = Counter()
    assert not list(mutations.disagreements(events, mutations.judge_of(Rules(("told", "fencing"), options)), tried))
    assert set(tried) == {(TOKENS, sort), (LOST_LOCK, sort)}


@sizes(1, 20)
def test_simulated_clusters(histories, tmp_path):
    tried = Counter()
    for seed in range(histories):
        draws = random.Random(seed)
        faults = (
            f"{{fault: {kind}, at: {1 + 2 * place}s, for: 1s}}" for place, kind in enumerate(draws.sample(FAULTS, 3))
        )
        wait = draws.choice(("0s", "2s"))
        (file := tmp_path / f"{seed}.yaml").write_text(
            f"place: sim\nnodes: 3\nseed: {seed}\ntime_limit: 8s\nnemesis: [{', '.join(faults)}]\n"
            f"workload: {{kind: mutex, clients: 5, keys: 2, rate: 10/s, lease: 4s, hold: 1s..3s, wait: {wait}}}\n"
        )
        run = simulate(load(file))
        for promises in PROMISES:
            judge = mutations.judge_of(judging.rules_of(run.scenario, promises is None, promises))
            assert not list(mutations.disagreements(run.events, judge, tried)), (seed, promises)
    assert {(ONE_HOLDER, "chance"), (ONE_HOLDER, "blind")} <= set(tried)
