"""One table of broken and correct locks, against every command. `table` says how the recordings are made.

A new engine or command gets a column here. `test_availability` has further variants of these defects, on models.
"""

import json
import math
import shutil
from copy import deepcopy
from itertools import cycle, pairwise
from pathlib import Path
from unittest import mock

import msgspec
import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.gates.suites.finding_replays import FindingReplays
from fencepost.results.lock_test import FILE, State, read_test
from tests.checker import script
from tests.fencepost import typed
from tests.fencepost.diagnosis import checked_entries
from tests.fencepost.locktest import replay, second_opinion
from tests.fencepost.locktest.periods import table
from tests.fencepost.locktest.second_opinion import EXIT, HANG, NO_GRANT, NOT_BACK, OUTAGE, OVERLAP, TOKEN
from tests.fencepost.locktest.stories import CRASH, LATE, TWO_HOLDERS
from tests.sampling import first_quick

#: Each lock's exit code, the checks that its entries name, and what the second opinion must notice one of.
RECORDED = {
    "fast-failover": (0, [], set()),
    "slow-failover": (0, [], set()),
    "never-expires": (1, ["available"], set()),
    "breaker": (1, ["recovery"], {OUTAGE, NO_GRANT}),
    "stuck-node": (1, ["recovery"], {NOT_BACK}),
    "deadlocks": (1, ["available"], {HANG}),
    "lost-grant": (1, ["mutual-exclusion"], {OVERLAP}),
    "repeated-token": (1, ["fencing"], {TOKEN}),
    "two-panics": (1, ["crashes", "crashes"], {EXIT}),
}
UNHEALED = "the kill of n1 could not be healed"
#: The false passes of `test_false_passes` that every engine can have. Each is planted in the runs with faults of the
#: correct cluster: calls to add, a failure of the harness, and the exit code.
PLANTED = {
    "two-holders-then-a-harness-failure": (TWO_HOLDERS, UNHEALED, 1),
    "late-answer-after-an-unhealed-fault": (LATE, UNHEALED, 255),
    "one-late-answer": (LATE, None, 2),
    "one-crash": (CRASH, None, 1),
}
#: A command, and the recording that it gets. Nights search, and releases are tested.
USUAL_COLUMNS = [("fuzz", "fuzz"), ("suite", "fuzz"), ("audit", "test"), ("test", "test")]
COLUMNS = [*USUAL_COLUMNS, ("suite", "test"), ("audit", "fuzz")]


def cells(rows):
    """Return every cell of these rows. `make test` gets a diagonal, which has each row and each command."""
    return [
        pytest.param(row, *column, marks=() if column == quick else pytest.mark.slow)
        for row, quick in zip(rows, cycle(USUAL_COLUMNS))
        for column in COLUMNS
    ]


@pytest.fixture(scope="session")
def source(tmp_path_factory):
    """A copy of the locks. One process can load their servers from only one directory."""
    folder = tmp_path_factory.mktemp("source")
    for name in table.FILES:
        shutil.copy(table.LOCKS / name, folder)
    return folder


def replayed(row, runs, command, engine, source, folder):
    """Return the command's process, the result of its test or search, and the kinds of item of the second opinion."""
    lock = table.ROWS[row]
    options = (lock.test if engine == "test" else lock.fuzz or "--for 1m").split()
    search = {"search" if lock.fuzz else "explore": {"keep_going": "--keep-going" in options}, "for": "10m"}
    test = search if engine == "fuzz" else {"only": [one for flag, one in pairwise(options) if flag == "-k"]}
    test["lease"] = dict(pairwise(options)).get("--lease", "3s")
    (source / "lock.yaml").write_text(json.dumps({"library": lock.adapter, "seed": 1, "test": test}))
    arguments = {
        "suite": ("suite", "lock.yaml", "--store", folder / "out"),
        "audit": ("audit", "run", "lock.yaml", "--subject", ".", "--out", folder / "out", "--suite-only"),
    }.get(command, (command, lock.adapter, *options, "--store", folder / "out"))
    # The trials of a new finding's replay have no recording, and would start real nodes.
    with table.replaying(runs) as histories, mock.patch.object(FindingReplays, "finish"):
        done = typed.fencepost(*arguments, cwd=source)
    stored = next((folder / "out").rglob(FILE), None)
    assert stored, done.stdout + done.stderr
    checked_entries.check_test(read_test(stored.parent), stored.parent)
    return done, read_test(stored.parent), {kind for history in histories for kind in noticed(*history, folder)}


def noticed(history, scenario, folder):
    (path := folder / "history.jsonl").write_text(history)
    patience_s = scenario.recovery_ns / 1e9
    items = second_opinion.read(path, permits=1, expires=True, tokens=True, patience_s=patience_s)
    return {item.kind for item in (*items, *second_opinion.read_silences(path, patience_s=patience_s))}


@pytest.mark.parametrize(("row", "command", "engine"), cells(table.ROWS))
def test_a_recorded_lock(row, command, engine, source, tmp_path):
    code, claims, items = RECORDED[row]
    recording = table.load(row, engine)
    done, test, seen = replayed(row, recording["runs"], command, engine, source, tmp_path)
    assert recording["exit_code"] in (code, None)
    # Its only failover outlasted every lease, so no lock was held across it.
    is_unchallenged = (row, engine) == ("slow-failover", "fuzz")
    assert done.returncode == (3 if is_unchallenged else code), done.stdout + done.stderr
    assert [bug.shown_claim for bug in test.failures] == claims
    assert (seen & items or not items) if code else not seen
    if command == engine:  # the column `check`
        for case in filter(lambda case: case.folder, test.runs):
            is_violated = case.state is State.BROKEN or bool(case.unconfirmed)
            if is_violated or (not code and case.fault != NO_FAULT):
                assert typed.fencepost("check", Path(test.folder, case.folder)).returncode == is_violated


@pytest.mark.parametrize(
    ("row", "engine"), first_quick([(row, engine) for row in reversed(table.ROWS) for engine in ("fuzz", "test")], 1)
)
def test_the_replay_of_a_recorded_lock(row, engine, source, tmp_path):
    """The column `repro`: each bug's file, or that of a case which passed, gets the same histories again."""
    runs = table.load(row, engine)["runs"]
    _, test, _ = replayed(row, runs, engine, engine, source, tmp_path)
    for example in test.failures or [case for case in test.cases if case.folder and case.fault != NO_FAULT][:1]:
        folder = RunFolder(Path(test.folder, example.folder))
        with table.replaying(runs), table.repeating(folder):
            done = typed.fencepost("repro", folder.path, "--times", 1, "--store", tmp_path / "again", cwd=source)
        assert done.returncode == RECORDED[row][0], done.stdout + done.stderr


def planted(run, text, failure):
    """Return a run with these events before its end, on keys and processes of their own."""
    lines, steps = deepcopy(run["history"])
    clients = next(line["value"]["clients"] for line in lines if line["f"] == "phase")
    offset = math.lcm(clients, *range(1, 17))  # today's case may have more clients than its recording
    events = script.events(text.replace("{t+20}", "20"))
    for event, earlier in zip(events, [events[0], *events], strict=False):
        line = {name: value for name, value in msgspec.to_builtins(event).items() if name not in ("index", "time")}
        if event.key is not None:
            line |= {"key": f"planted-{event.key}", "process": event.process + offset, "node": "n2"}
        lines.insert(-1, line)
        steps.insert(-1, (event.time - earlier.time) // replay.TICK_NS)
    return run | {"history": (lines, steps), "failure": failure}


def has_faults(run):
    return run["sort"] == table.FAULTS or run["sort"].startswith("cluster.")


@pytest.mark.parametrize(("row", "command", "engine"), cells(PLANTED))
def test_a_false_pass(row, command, engine, source, tmp_path):
    text, failure, code = PLANTED[row]
    runs = []
    for run in table.load("fast-failover", engine)["runs"]:
        changed = [planted(run, text, failure)] if has_faults(run) else []
        runs += changed if changed and failure else [*changed, run]  # a harness failure lasts, and the rest is a race
    done, _, _ = replayed("fast-failover", runs, command, engine, source, tmp_path)
    assert done.returncode == code, done.stdout + done.stderr
