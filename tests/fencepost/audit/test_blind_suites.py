"""A suite that cannot see a lock's bug does not get it a passing audit."""

import json
from pathlib import Path

import msgspec
import pytest

import checker
from checker.promises import EVERYTHING
from cluster.mutants import MUTANTS
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.gates.audit.assessment import Assessment, AuditedRun
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import load
from tests.checker import script
from tests.checker.claims.timed_lines import LEADER, acquire, fault, release
from tests.sampling import first_quick

FAULTS = """
place: sim
nodes: 3
time_limit: 6s
nemesis:
  - {fault: kill, target: leader, at: 1s, for: 500ms}
  - {fault: pause, target: leader, at: 2500ms, for: 500ms}
  - {fault: partition, shape: one, target: leader, at: 4s, for: 500ms}
"""
CONTENDED = "workload: {kind: mutex, clients: 3, keys: 1, rate: 15/s, lease: 5s, hold: 1500ms}"
#: Each has all the basic faults, on the leader.
BLIND = {
    "no rival": CONTENDED.replace("clients: 3", "clients: 1"),
    "no check": f"{CONTENDED}\nchecks: [recovery]",
    "leases that end before the cluster serves again": CONTENDED.replace("5s, hold: 1500ms", "20ms, hold: 5ms"),
}


def audited(folder, events, results):
    """Return the result of an audit whose only run is tied to its subject."""
    folder.mkdir(exist_ok=True)
    run = RunFolder(folder)
    run.history.write_bytes(msgspec.json.Encoder().encode_lines(events))
    run.results.write_text(json.dumps(results.to_dict()))
    entry = SuiteRun(Path(), "suite", Status.PASSED if results.exit_code == 0 else Status.UNKNOWN)
    return Assessment([AuditedRun(entry, planted=False, tied=True)], FaultTable([run])).value


def simulated(folder, text):
    (file := folder / "suite.yaml").write_text(FAULTS + text)
    run = simulate(load(file))
    return "FAILED" if run.results is None else audited(folder, run.events, run.results)


def test_the_same_faults_pass_lockd_if_rivals_ask_for_held_locks(tmp_path):
    assert simulated(tmp_path, CONTENDED) == "PASSED"


@pytest.mark.parametrize(
    "mutant", first_quick(["every-node-grants", *sorted(MUTANTS.keys() - {"every-node-grants"})], 1)
)
def test_no_mutant_passes_a_blind_suite(mutant, tmp_path):
    assert "PASSED" not in {simulated(tmp_path, f"mutant: {mutant}\n{text}") for text in BLIND.values()}


def faults(start):
    return [
        line
        for place, kind in enumerate(("kill", "pause", "partition"))
        for line in fault(kind, "n2", start + place, start + place + 0.5)
    ]


#: What a lock that grants every acquire shows, without a violation.
ALWAYS_GRANTED = {
    "in turns": (acquire(1, 1) + faults(2) + release(5, 1) + acquire(6, 2) + release(7, 2), {}),
    "after the lease": (acquire(1, 1, lease_s=3) + faults(2) + acquire(6, 2) + release(7, 2), {}),
    "slowly": (
        acquire(0.1, 1, took=1.5) + faults(2) + acquire(6, 2, took=1.5, wait_s=9) + release(7, 1) + release(8, 2),
        {},
    ),
    "after faults that it need not survive": (acquire(1, 1) + faults(2) + acquire(6, 2), {"survives": ()}),
    "when a session may have ended": (
        acquire(1, 1) + faults(2) + acquire(6, 2),
        {"lease": "session", "session_timeout_s": 1.9},
    ),
}


@pytest.mark.parametrize(("lines", "promises"), ALWAYS_GRANTED.values(), ids=ALWAYS_GRANTED)
def test_a_lock_that_always_grants_does_not_pass(lines, promises, tmp_path):
    start = 0, 'nemesis phase {"name": "main", "clients": 4, "nodes": 3}'
    events = script.events(
        "".join(f"@ {at}\n{line}\n" for at, line in sorted([start, LEADER, *lines], key=lambda one: one[0]))
    )
    options = checker.Options(promises=checker.Promises(**{"survives": EVERYTHING, **promises}))
    assert audited(tmp_path, events, checker.check(events, ["mutual-exclusion"], options)) == "WARNED"
    assert FaultTable([RunFolder(tmp_path)]).unchallenged() == ["node kills", "partitions", "node pauses"]
