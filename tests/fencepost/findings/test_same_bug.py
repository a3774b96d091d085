"""Different bugs stay different, one lost write is one bug, and an upgrade makes no known bug new."""

import itertools
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.failure_marks import of_search
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.findings.accepted import Accepted
from fencepost.results.bugs.failure import Failure, Trigger
from fencepost.results.bugs.signature import TEST_FAILURE, Signature, lock_of
from tests.fencepost.findings.filed_failures import as_test, outcome
from tests.fencepost.locktest.judging.constructed_results import on_cluster, on_redis, tokens, turn_with_token  # noqa: F401
from tests.fencepost.locktest.periods.scripted_search import search
from tests.fencepost.locktest.stories import TWO_HOLDERS, Story, accepting, nemesis, without_docker  # noqa: F401
from tests.fencepost.suites.made_up_runs import night


def panic(text):
    return nemesis("exit", node="n1", says=f"n1 exited with code 2; its log ends:\n {text}") + "\n"


SNAPSHOT = panic("panic: failed to find database snapshot file")
RANGE = panic("panic: tocommit(41) is out of range [lastIndex(7)]")
SILENT = panic("serving on port 2379")
#: The claim of each bug of a search, and its story for a period's number and kinds of fault.
BUGS = {
    "snapshot": ("crashes", lambda _, kinds: kinds and Story(after=SNAPSHOT)),
    "range": ("crashes", lambda _, kinds: kinds and Story(after=RANGE)),
    "silent": ("crashes", lambda _, kinds: kinds and Story(after=SILENT)),
    "race": ("mutual-exclusion", lambda _, kinds: kinds and Story(after=TWO_HOLDERS)),
    "load": ("mutual-exclusion", lambda *_: Story(before=TWO_HOLDERS)),
}


def found(bug):
    return search(BUGS[bug][1], kinds=("kill",))[0]


def signatures(result):
    (bug,) = result.parts
    return result.identify(bug, RunFolder(Path(result.folder))), bug


def earlier_signature(result):
    """Return the signature that a search gave before it told panics, and the need for a fault, apart."""
    claim = result.parts[0].claim
    situation = "random faults, exited with code 2" if claim == "crashes" else "random faults"
    return Signature(claim, TEST_FAILURE, ("random",), *lock_of(RunFolder(Path(result.folder))), situation)


def as_run(store, signature, former, marks):
    def named(one):
        return one.claim, Trigger(one.situation, fault="".join(one.faults))

    claim, trigger = named(signature)
    earlier = tuple(named(one) for one in former if one.kind == TEST_FAILURE)
    return as_test(store, Failure(claim, None, "", "", (), trigger=trigger, former=earlier, marks=marks))


def run_of(result, store):
    violation, bug = signatures(result)
    return as_run(store, violation.signature, violation.former, bug.marks)


def test_a_frequent_panic_does_not_hide_another():
    def story(number, kinds):
        return kinds and Story(after=RANGE if number == 12 else SNAPSHOT)

    result, _ = search(story, periods=14, keep_going=True)
    assert sorted(("snapshot" in one.message, one.also) for one in result.failures) == [(False, ()), (True, ())]


def test_a_panic_with_other_numbers_is_the_same_bug():
    other = search(lambda _, kinds: kinds and Story(after=RANGE.replace("41", "9000")), kinds=("kill",))[0]
    assert accepting(found("range")).apply(other).parts[0].tolerated


def test_a_known_bug_of_a_search_neither_accepts_nor_files_another(tmp_path):
    results = {bug: found(bug) for bug in BUGS}
    for known, other in itertools.product(BUGS, repeat=2):
        assert bool(accepting(results[known]).apply(results[other]).parts[0].tolerated) is (known == other)
    for count, result in enumerate(results.values(), 1):
        assert outcome(tmp_path, run_of(result, tmp_path)) == (1, count)


@pytest.mark.parametrize("bug", BUGS)
def test_an_earlier_id_or_finding_of_a_search_covers_what_it_covered(bug, tmp_path):
    result = found(bug)
    old = earlier_signature(result)
    assert Tolerance(accepted={old.id: Accepted(old.id, "known")}).apply(result).parts[0].tolerated
    if old.claim == "crashes":
        night(tmp_path, as_run(tmp_path, old, (), ()))
    else:  # any safety violation of a search joined the first one
        night(tmp_path, as_run(tmp_path, replace(old, claim="fencing"), (), (of_search("fencing", safety=True),)))
    assert outcome(tmp_path, run_of(result, tmp_path)) == (0, 1)


def test_two_holders_under_load_alone_have_an_entry_beside_the_race_after_a_fault():
    def story(number, _):
        return Story(after=TWO_HOLDERS) if number in (0, 3) else None

    result, _ = search(story, periods=6, keep_going=True)
    assert [len(one.parts) for one in result.failures] == [1, 1]


def test_an_earlier_period_of_the_cluster_counts_as_a_fault():
    later = search(lambda number, _: number == 2 and Story(before=TWO_HOLDERS), kinds=("kill",))[0]
    assert later.parts[0].id == found("race").parts[0].id


@pytest.mark.usefixtures("tokens")
@pytest.mark.parametrize(("moment", "entries"), [("during", 1), ("before", 2)])
def test_one_fault_that_breaks_another_safety_check_in_its_rerun_is_one_entry(moment, entries, monkeypatch):
    monkeypatch.setattr(
        "fencepost.campaigns.replays.reduction.stored.applies_to", lambda _: False
    )  # a story needs no rerun
    repeated_token = turn_with_token(0, 50) + turn_with_token(1, 50)
    stories = {"cluster.split.leader": Story(**{moment: repeated_token}), "*.alone": Story(during=TWO_HOLDERS)}
    done = on_cluster(stories, ("cluster.split.leader",), tokens="per-key")
    assert (len({one.claim for one in done.parts}), len(done.failures)) == (2, entries)


def test_a_combined_case_is_repeatable():
    name = "combined.release-DEL.hold-request.rival-passes"
    (bug,) = on_redis({name: Story(during=TWO_HOLDERS)}, (name,)).failures
    assert bug.repeatable


@pytest.mark.parametrize(("accepted", "tolerated"), [(0, [True, True]), (1, [False, True])])
def test_a_search_accepts_the_milder_symptom_of_an_accepted_bug(accepted, tolerated):
    (bug,) = (result := found("race")).failures
    answer = msgspec.structs.replace(bug, claim="answers")
    result = Tolerance().apply(msgspec.structs.replace(result, failures=[msgspec.structs.replace(bug, also=(answer,))]))
    name = result.parts[accepted].id
    judged = Tolerance(accepted={name: Accepted(name, "known")}).apply(result)
    assert [bool(part.tolerated) for part in judged.parts] == tolerated
