"""A known finding never hides another bug, and one bug is new only once."""

import itertools
import json
from dataclasses import replace

import pytest

from fencepost.findings import storage
from fencepost.findings.finding import Size, State, SuiteRunCounts, TrackedBug
from fencepost.results.bugs.signature import Signature
from fencepost.scenario.adapters import SHIPPED
from tests.compatibility import commands
from tests.fencepost.suites.made_up_runs import Story, night
from tests.fencepost.typed import fencepost
from tests.needed import needs_program
from tests.sampling import first_quick

BUGS = {
    "without a fault": lambda: Story().overlap(1),
    "stale token": lambda: Story().stale_token(1),
    "after a restart": lambda: Story().fault("kill", 2, 3).overlap(5),
    "under a partition": lambda: Story().fault("partition", 2, 9).overlap(5),
    "late expiry": lambda: Story().fault("delay", 2, 9).overlap(5),
    "failover drops leases": lambda: Story().fault("delay", 2, 5.1).fault("kill", 5.2, 7).failover(5.3).overlap(5),
    "late DEL": lambda: Story().held_request(4, "release", "DEL").overlap(5),
    "late SET": lambda: Story().held_request(4, "acquire", "SET").overlap(5),
    "late SET of a renewal": lambda: Story().held_request(4, "renew", "SET").overlap(5),
}


def ids(found):
    return [one.id for one in found.known if one.nights[-1].seen]


def old(claim="mutual-exclusion", kind="overlap", *faults):
    """The signature that 40f672ab gave."""
    return Signature(claim, kind, faults, "mine")


def store_old(store, signature):
    finding = TrackedBug(signature, "old", ("load",), (SuiteRunCounts("then", 1, 1),), Size(1, 0, 2))
    (store / "findings" / finding.id).mkdir(parents=True)
    storage.save(store / "findings", finding)


@pytest.mark.parametrize("first", first_quick(BUGS, 1))
def test_a_known_bug_hides_no_other_bug(first, tmp_path):
    runs = {name: story().run(tmp_path) for name, story in BUGS.items()}
    for second, run in runs.items():
        [known] = ids(night(tmp_path / second, runs[first])[1])
        codes = night(tmp_path / second, run, only_new=True), night(tmp_path / second / "fresh", run, accepting=[known])
        assert [summary.exit for summary, _ in codes] == [int(first != second)] * 2, second


@pytest.mark.parametrize(("first", "second"), [*itertools.permutations(("kill", "partition"))])
def test_a_later_violation_in_the_same_run_is_tracked_too(first, second, tmp_path):
    [known] = ids(night(tmp_path, Story().fault(first, 2, 9).overlap(5).run(tmp_path))[1])
    both = Story().fault(first, 2, 9).overlap(5).fault(second, 12, 19).overlap(15).run(tmp_path)
    summary, found = night(tmp_path, both, accepting=[known])
    assert (summary.exit, [one.signature.faults for one in found.new]) == (1, [(second,)])


@pytest.mark.parametrize(
    "second", [lambda story: story.stale_token(5), lambda story: story.held_request(4, "release", "DEL").overlap(5)]
)
def test_a_bug_without_a_fault_hides_no_other_claim_or_race_in_its_run(second, tmp_path):
    [known] = ids(night(tmp_path, Story().overlap(1).run(tmp_path))[1])
    summary, found = night(tmp_path, second(Story().overlap(1)).run(tmp_path), accepting=[known])
    assert (summary.exit, len(found.new)) == (1, 1)


@pytest.mark.parametrize(
    "base", [lambda: Story().overlap(1), lambda: Story().fault("flapping", 2, 20).overlap(3)], ids=["none", "needed"]
)
def test_faults_that_happen_to_be_active_make_no_bug_new_again(base, tmp_path):
    kinds = ("kill", "pause", "partition", "delay", "stop")
    runs = [base().fault(kind, 8, 12).overlap(9).run(tmp_path) for kind in kinds]
    assert [night(tmp_path, run, only_new=True)[0].exit for run in runs] == [1, 0, 0, 0, 0]
    assert len(storage.load(tmp_path / "findings")) == 1


def test_a_consequence_is_listed_with_its_cause(tmp_path):
    twice = Story().grant(1, 1, "k", 7).grant(1.5, 2, "k", 7).run(tmp_path)
    summary, found = night(tmp_path, twice)
    [finding] = found.known
    assert summary.problems == ("mutual-exclusion",)
    assert (finding.signature.claim, finding.also) == ("mutual-exclusion", ("fencing",))


@pytest.mark.parametrize(("claims", "runs"), [(["fencing"], 0), (["mutual-exclusion"], 6)])
def test_only_runs_that_judge_its_claim_count_for_a_finding(claims, runs, tmp_path):
    night(tmp_path, Story().overlap(1).run(tmp_path))
    [finding] = night(tmp_path, *(Story().run(tmp_path, claims) for _ in range(6)))[1].known
    assert (finding.state, finding.nights[-1].runs) == (State.NOT_SEEN, runs)


@pytest.mark.slow
def test_a_finding_stays_ongoing_behind_a_worse_violation(tmp_path):
    scenario = (
        "name: locks\nplace: sim\nnodes: 3\ntime_limit: 2s\nmutant: every-node-grants\n"
        "workload: {kind: mutex, clients: 3, keys: 1, rate: 30/s, lease: 1s, hold: 50ms..200ms}\n"
    )
    (tmp_path / "before.yaml").write_text(f"{scenario}checks: [fencing]")
    (tmp_path / "after.yaml").write_text(f"{scenario}checks: [fencing, mutual-exclusion]")
    first = json.loads(fencepost("suite", "before.yaml", "--json", cwd=tmp_path).stdout)["findings"]
    assert "fencing" in {one["signature"]["claim"] for one in first}
    fencepost("suite", *["after.yaml"] * 5, cwd=tmp_path)
    now = {one.id: (one.state, one.nights[-1].seen) for one in storage.load(tmp_path / "store/findings")}
    assert [now[one["id"]] for one in first] == [(State.ONGOING, 6)] * len(first), "its replay is filed too"


@pytest.mark.parametrize("stored", [False, True])
@pytest.mark.parametrize(
    ("signature", "bug", "code"),
    [
        (old(), "without a fault", 0),
        (old(), "after a restart", 0),
        (old(), "late DEL", 1),
        (old(), "under a partition", 1),
        (old(), "stale token", 1),
        (old("mutual-exclusion", "overlap", "hold-request"), "late DEL", 0),
        (old("mutual-exclusion", "overlap", "hold-request"), "without a fault", 1),
    ],
)
def test_an_old_id_accepts_what_had_that_id(signature, bug, code, stored, tmp_path):
    if stored:
        store_old(tmp_path, signature)
    assert night(tmp_path, BUGS[bug]().run(tmp_path), accepting=[signature.id])[0].exit == code


@pytest.mark.parametrize("stored", [False, True])
def test_an_old_id_of_several_causes_names_narrower_ones_that_replace_it(stored, tmp_path):
    broad = old("mutual-exclusion", "overlap", "hold-request")
    if stored:
        store_old(tmp_path, broad)
    runs = [BUGS[name]().run(tmp_path) for name in ("late DEL", "late SET")]
    narrower = ids(night(tmp_path / "fresh", *runs)[1])
    summary, found = night(tmp_path, *runs, accepting=[broad.id])
    [note] = found.notes
    assert (summary.exit, [name in note for name in (broad.id, *narrower)]) == (0, [True] * 3)
    summary, found = night(tmp_path, *runs, accepting=narrower)
    assert (summary.exit, found.notes) == (0, ())
    assert night(tmp_path, *runs, accepting=narrower[:1])[0].exit == 1


@pytest.mark.parametrize("stored", [False, True])
@pytest.mark.parametrize("same_run", [False, True])
def test_a_finding_that_was_part_of_an_accepted_id_says_so(stored, same_run, tmp_path):
    if stored:
        store_old(tmp_path, old())
    story = Story().overlap(1).fault("delay", 4, 9).stale_token(5) if same_run else BUGS["under a partition"]()
    run = story.run(tmp_path)
    summary, found = night(tmp_path, run, accepting=[old().id])
    [new] = {*ids(found)} - found.accepted
    assert (summary.exit, sum(new in note and old().id in note for note in found.notes)) == (1, 1)
    summary, found = night(tmp_path, run, accepting=[old().id, new])
    assert (summary.exit, any(new in note for note in found.notes)) == (0, False)


def test_a_stored_old_finding_takes_no_further_cause(tmp_path):
    store_old(tmp_path, old("mutual-exclusion", "overlap", "hold-request"))
    runs = [BUGS[name]().run(tmp_path) for name in ("late DEL", "late DEL", "late SET")]
    assert [night(tmp_path, run, only_new=True)[0].exit for run in runs] == [0, 0, 1]


def test_a_finding_with_causes_survives_its_file(tmp_path):
    store_old(tmp_path, old())
    [finding] = night(tmp_path, BUGS["without a fault"]().run(tmp_path))[1].known
    assert finding.narrower == (replace(old(), situation="no fault"),)
    assert storage.load(tmp_path / "findings") == [finding]


ROUNDS_LEASES = """
class MyLock(GetThenDelete):
    def take(self, key, owner, ms):
        return super().take(key, owner, max(1000, ms - ms % 1000))
"""


@pytest.mark.live
@pytest.mark.slow
@needs_program("redis-server")
def test_an_accepted_rounded_lease_does_not_hide_a_new_race(tmp_path):
    """40f672ab gave the rounded lease this ID, and filed the race under it."""
    (tmp_path / "mylock.py").write_text((SHIPPED / "planted.py").read_text() + ROUNDS_LEASES)
    (tmp_path / "test.yaml").write_text("library: mylock:MyLock\ntest: {only: [fractional, release.DEL.hold-request]}")
    (tmp_path / "accepted.yaml").write_text("accepted: [{signature: f6db85b9, reason: whole seconds only}]")

    def states(*words):
        done = commands.fencepost("suite", *words, "--accepted=accepted.yaml", "--json", cwd=tmp_path)
        assert done.returncode == 1, done.stderr
        return sorted((one["signature"]["request"], one["state"]) for one in json.loads(done.stdout)["findings"])

    assert states("test.yaml") == [("", "accepted"), ("DEL", "new")]
    assert states("store/findings") == [("", "accepted"), ("DEL", "ongoing")]
