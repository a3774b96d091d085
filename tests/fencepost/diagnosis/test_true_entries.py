"""Every statement of an entry agrees with its history. `test_recordings` does the same for the recordings of tests."""

import itertools
import re
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest
from rich.console import Console

from checker import History, Options
from cluster.mutants import MUTANTS
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing.simulated import short_variants, variants
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.lockd_tools.kill_matrix import TARGETED_SCENARIOS, first_seed, scenarios_for
from fencepost.output import terminal
from fencepost.results.entries import picture_text
from fencepost.results.entries.history_view import HistoryView
from fencepost.runs import runner
from fencepost.runs.analysis import stored_bugs, summary
from fencepost.scenario import load
from tests.fencepost.diagnosis import checked_entries, fact_check, proofs, recorded_clusters
from tests.fencepost.diagnosis.raw_recordings import NAMES, raw_run
from tests.sampling import first_quick

SEEDS = range(40)
#: The scenarios for mutants that no shipped one is aimed at, and that a short search misses.
DIRECTED = {path.stem: path for path in Path(__file__).with_name("directed").iterdir()}
#: The mutants that no run can show, each with the reason.
OUT_OF_REACH = {
    "changes-too-early": "it needs overlapping membership changes by two leaders, and the nemesis issues one at a time",
}


@pytest.mark.parametrize("name", NAMES)
def test_the_entry_of_a_real_cluster_is_true(name, tmp_path):
    recording, run = recorded_clusters.load(name), raw_run(name)
    entry = recording.entry(tmp_path)
    assert entry.steps
    proofs.check(entry, History.of(recording.events), Options(promises=recording.promises))
    fact_check.check(msgspec.to_builtins(entry), run)


@pytest.mark.parametrize(
    ("name", "row", "statement"),
    [
        ("ra-336", "sentence", "no acquire succeeded for at least 30.0 s"),
        ("ra-lost-renewal", "sentence", "old (lock1) confirmed the lock to client 0, and granted its token again"),
        ("redis-py-3560", "sentence", "n3 confirmed the lock to client 0, and"),
        ("ra-searched-renewal", "when", "partition of lock2; large-packets of lock3"),
    ],
)
def test_it_rejects_the_false_statements_of_0_2_0_in_today_s_words(name, row, statement):
    run = raw_run(name)
    with pytest.raises(AssertionError, match="false statement"):
        fact_check.check({row: statement}, run)


@pytest.mark.parametrize("name", ["ra-336", "ra-lost-renewal", "etcd-12535"])
def test_it_notices_any_changed_number_and_a_missing_fault(name, tmp_path):
    entry, run = msgspec.to_builtins(recorded_clusters.load(name).entry(tmp_path)), raw_run(name)
    steps = entry["steps"]
    for place, step in enumerate(steps):
        for number in re.finditer(r"(?<![\w.(])\d+(?=[ .,:]|$)|(?<=\()\d+(?= )", step):
            changed = f"{step[: number.start()]}{int(number[0]) + 3}{step[number.end() :]}"
            with pytest.raises(AssertionError):
                fact_check.check(entry | {"steps": (*steps[:place], changed, *steps[place + 1 :])}, run)
    with pytest.raises(AssertionError, match="missing"):
        fact_check.check(entry | {"steps": steps[-1:], "evidence": entry["evidence"][-1:]}, run)


def test_it_notices_a_proof_that_lacks_a_call(tmp_path):
    recording = recorded_clusters.load("quorum-b4")
    entry, history = recording.entry(tmp_path), History.of(recording.events)
    with pytest.raises(AssertionError, match="do not prove"):
        proofs.check(replace(entry, cited=entry.wrong), history, Options(promises=recording.promises))


def changes(text, run):
    """Yield a text with each of its numbers changed, with its nodes rotated, and with a further statement."""
    for number in re.finditer(r"(?<![\w.])\d+(?=[ .,:']|$)", text):
        yield f"{text[: number.start()]}{int(number[0]) + 30}{text[number.end() :]}"
    names = sorted(run.names)
    others = dict(zip(names, [*names[1:], *names[:1]], strict=True))
    if 0 < len(run.nodes_in(text)) < len(names):
        yield re.sub(r"[\w-]+", lambda word: others.get(word[0], word[0]), text)
    yield f"{text}, and the disk was full"


@pytest.mark.parametrize("name", first_quick(["ra-lost-renewal", "ra-336", "etcd-12535", "quorum-b1", "nats-7564"], 2))
def test_it_notices_a_changed_number_or_node_and_an_unknown_statement_in_prose(name, tmp_path):
    entry, run = msgspec.to_builtins(recorded_clusters.load(name).entry(tmp_path)), raw_run(name)
    for row in ("sentence", "when", "cause"):
        for changed in changes(entry[row], run):
            with pytest.raises(AssertionError):
                fact_check.check({row: changed}, run)


def test_it_notices_a_row_of_a_diagram_in_another_lane_or_at_another_time(tmp_path):
    name = "ra-lost-renewal"
    recording, run = recorded_clusters.load(name), raw_run(name)
    view = HistoryView.of(recording.events, Options(promises=recording.promises))
    diagram = msgspec.to_builtins(picture_text.diagram(recording.entry(tmp_path), view))
    for row in (row for row in diagram["rows"] if not row["general"]):
        for change in ({"lane": 1 - row["lane"]}, {"time": row["time"] + 10**6}):
            with pytest.raises(AssertionError):
                fact_check.check({"diagram": diagram | {"rows": [row | change]}}, run)


@pytest.mark.parametrize(
    ("row", "line"),
    [
        *(("logs", line) for line in ("lock1  ERROR a", "1.000 s  lock2  ERROR a", "9.000 s  lock1  ERROR b")),
        *(("where", line) for line in ("a.py:8 in f answered client 0's renew", "a.py:7 in f sent DEL")),
    ],
)
def test_it_notices_a_line_that_was_not_logged_or_executed_before_the_violation(row, line):
    run = raw_run("ra-lost-renewal")
    run.logs, run.traces = {"lock1": "1.000 ERROR a\n9.000 ERROR b"}, [("client-0", "line", [("a.py", 7, "f")])]
    fact_check.check({"logs": ["1.000 s  lock1  ERROR a"], "where": ["a.py:7 in f answered client 0's renew"]}, run)
    with pytest.raises(AssertionError):
        fact_check.check({row: [line]}, run)


def failing_run(mutant, store):
    """Return the outcome of the first simulated run that shows a mutant."""
    aimed = [load(DIRECTED[mutant])] if mutant in DIRECTED else scenarios_for(mutant)
    if mutant in DIRECTED or mutant in TARGETED_SCENARIOS:
        plans = (replace(one, place="sim", mutant=mutant, seed=seed) for seed in SEEDS for one in aimed)
    else:
        suited = itertools.cycle(filter(short_variants.applies_to, aimed))
        plans = (variants.variant(replace(next(suited), mutant=mutant), first_seed(mutant, run)) for run in range(200))
    failing = next(plan for plan in plans if simulate(plan).violated)
    if mutant in DIRECTED:
        assert not simulate(replace(failing, mutant=None)).violated
    return runner.run(failing, store, Console(quiet=True), summary=False)


@pytest.mark.slow
@pytest.mark.parametrize("mutant", sorted(MUTANTS.keys() - OUT_OF_REACH.keys()))
def test_the_entries_of_a_mutant_are_true(mutant, tmp_path):
    outcome = failing_run(mutant, tmp_path)
    checked_entries.check_run(outcome.folder)
    shown = summary.of(outcome)
    unsafe = [bug.entry for bug in shown.bugs if bug.entry.safety]
    assert all(entry.steps for entry in unsafe[1:]), "a violation without a proof is shown as a further bug"
    assert all(bug.id in "".join(terminal.lines(shown)) for bug in stored_bugs.read(outcome.folder))


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["two-grants-in-flight", "client-silence-is-refusal", "wakes-who-leaves"])
def test_the_entry_and_the_heading_of_a_finding_are_true(mutant, tmp_path):
    checked_entries.check_finding(failing_run(mutant, tmp_path / "store").folder, RunFolder(tmp_path / "finding"))
