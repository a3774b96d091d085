"""A known bug of a cluster hides no new one: a violation is known only by what it needs."""

from dataclasses import replace

import msgspec
import pytest

from cluster.container_spec import Deployment
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.failure_marks import of_search
from fencepost.commands import bug_ids
from fencepost.findings import storage, ties
from fencepost.findings.finding import FurtherId, Size, SuiteRunCounts, TrackedBug
from fencepost.findings.replay_record import Tally
from fencepost.findings.sightings import REPLAY
from fencepost.findings.ties import Tie
from fencepost.gates.suites.early_filing import EarlyFiling
from fencepost.results.bugs import needs, same_bug
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.bug_marks import Basis, Mark, of_diagnosis
from fencepost.results.bugs.failure import Failure, Trigger
from fencepost.results.bugs.needs import Needs
from fencepost.results.bugs.signature import TEST_FAILURE, Signature
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs.analysis import stored_bugs
from fencepost.scenario import read
from tests.fencepost.findings.filed_failures import OVERLAP, as_test, built, outcome, replayed
from tests.fencepost.suites.made_up_runs import Story, night

STORY = """place: sim
nodes: 3
roles: {old: leader, new: leader, peer: follower}
workload:
  lease: 6s
  steps:
    - {id: writes, client: 2, node: peer, do: acquire, key: k2, turns: 17}
    - {id: take, after: writes, client: 0, node: old, do: acquire}
    - {id: enough, after: hit, do: wait, at: 1s}
    - {id: rival, after: enough, client: 1, node: new, do: acquire}
    - {after: hit.healed, client: 0, do: release}
nemesis: [{id: hit, fault: pause, target: old, after: writes, until: rival}]
reproduces: {checks: [mutual-exclusion], seen: 3 of 3}
"""
LOST = of_diagnosis(OVERLAP, "lost grant", "")


def needs_of(text, folder):
    (folder / "story.yaml").write_text(text)
    return needs.of_story(read(folder / "story.yaml"))


@pytest.mark.parametrize(
    ("edit", "text"),
    [
        (("id: take, ", ""), "acquire, then pause of the leader, then acquire"),
        (("new, do: acquire", "old, do: acquire"), "acquire, then pause of the leader, then acquire there"),
        (("take, after: writes", "take, after: hit"), "pause of the leader, then acquire and acquire there"),
        (("after: enough", "after: take"), "acquire, then pause of the leader"),
    ],
)
def test_the_text_that_users_ids_are_made_of_stays(edit, text, tmp_path):
    assert needs_of(STORY.replace(*edit), tmp_path).story == text


def test_stories_differ_by_their_faults_roles_and_calls(tmp_path):
    edits = [
        ("", ""),
        ("pause", "kill"),
        ("target: old", "target: peer"),
        ("target: old", "target: all"),
        ("target: old", "target: [old, peer]"),
        ("pause, target: old", "partition, target: peer"),
        ("pause, target: old", "partition, cuts: [[old, peer]]"),
        ("take, after: writes", "take, after: hit"),
        ("node: new", "node: old"),
        ("{after: hit.healed", "{id: release, after: hit.healed"),
        ("after: hit.healed, client: 0", "id: release, client: 0"),
        ("after: hit.healed, client: 0", "id: release, client: 1"),
        ("lease: 6s", "lease: 6s\n  load: 3\n  kind: steady"),
        ("3 of 3", "not tried"),
    ]
    assert len({needs_of(STORY.replace(*edit), tmp_path).story for edit in edits}) == len(edits)


@pytest.mark.parametrize(
    "edit",
    [
        ("old", "first"),
        ("6s", "60s"),
        (OVERLAP, "fencing"),
        ("do: wait, at: 1s", "client: 3, node: old, do: acquire, turns: 1"),
        ("after: enough", "after: old.serves"),
        ("    - {after: hit.healed, client: 0, do: release}\n", ""),
    ],
)
def test_names_times_checks_and_other_writes_are_not_needed(edit, tmp_path):
    assert needs_of(STORY.replace(*edit), tmp_path) == needs_of(STORY, tmp_path)


SIGNATURE = Signature("fencing", TEST_FAILURE, ("random",), "mine", situation="search", needs="the move a")
UNTOLD = TrackedBug(SIGNATURE, "", (), (SuiteRunCounts("", 1, 1),), Size(0, 0, 0), moves=("a", "b"))
TOLD = replace(UNTOLD, needs=Needs("", "s", ("outage",)), further=(FurtherId(replace(SIGNATURE, needs="t")),))
OF_STORE = replace(UNTOLD, needs=Needs("", "s", (needs.STORE_FAULT, "outage")))
IT = (UNTOLD.id,)


def seen(what, claim="fencing"):
    return Bug(BugEntry(claim, ""), replace(SIGNATURE, claim=claim, needs=what.text), needs=what, cases=("search.1.1",))


@pytest.mark.parametrize(
    ("known", "what", "facts", "tie"),
    [
        (TOLD, Needs("x", "s"), "graver missed", Tie.STORY),
        (TOLD, Needs("x", "t"), "", Tie.STORY),
        (TOLD, Needs("a", "s", passes_beside=IT), "", Tie.NONE),
        (TOLD, Needs("a", "other"), "", Tie.NONE),
        (TOLD, Needs("x", "other", ("outage", "disk"), fails_beside=IT), "", Tie.BUILD),
        (TOLD, Needs("x", "other", ("clock",), fails_beside=IT), "", Tie.NONE),
        (TOLD, Needs("x", fails_beside=("another",)), "", Tie.NONE),
        (TOLD, Needs("x"), "first", Tie.BUILD),
        (TOLD, Needs("x"), "first graver", Tie.NONE),
        (replace(TOLD, nights=()), Needs("x"), "first graver", Tie.BUILD),
        (TOLD, Needs("a"), "first graver", Tie.MOVE),
        (TOLD, Needs("a"), "graver", Tie.NONE),
        (TOLD, Needs("b"), "", Tie.MOVE),
        (TOLD, Needs("a"), "missed", Tie.NONE),
        (UNTOLD, Needs("a"), "missed", Tie.MOVE),
        (UNTOLD, Needs("a", "s", ("outage",)), "", Tie.MOVE),
        (UNTOLD, Needs("x"), "", Tie.NONE),
        (UNTOLD, Needs(), "", Tie.NONE),
        (OF_STORE, Needs("partition-leader"), "first", Tie.NONE),
        (OF_STORE, Needs("power-off-store"), "first", Tie.BUILD),
        (OF_STORE, Needs("power-off-store", "t", ("outage",)), "first", Tie.NONE),
        (OF_STORE, Needs("x", "t", (needs.STORE_FAULT,)), "first", Tie.BUILD),
        (OF_STORE, Needs("a"), "first", Tie.MOVE),
        (OF_STORE, Needs(), "first", Tie.BUILD),
    ],
)
def test_the_evidence_for_a_known_bug(known, what, facts, tie):
    violation = seen(what, OVERLAP if "graver" in facts else "fencing")
    assert ties.between(known, violation, on_first_build="first" in facts, replay_missed="missed" in facts) is tie


@pytest.mark.parametrize(
    ("known", "what", "is_unfit", "may"),
    [
        (TOLD, Needs("x", "s"), False, True),
        (TOLD, Needs("a", "other"), True, False),
        (TOLD, Needs(), True, False),
        (replace(TOLD, signature=replace(SIGNATURE, needs="")), Needs("a"), True, False),
        (UNTOLD, Needs("a", "s"), False, True),
        (UNTOLD, Needs("b", "s"), False, False),
        (UNTOLD, Needs("b", "s"), True, True),
        (replace(UNTOLD, nights=()), Needs("a", "s"), True, False),
    ],
)
def test_which_violation_may_become_the_replay(known, what, is_unfit, may):
    assert ties.may_replace_replay(known, seen(what), is_unfit=is_unfit) is may


@pytest.mark.parametrize(
    ("claim", "fault", "marks", "applies"),
    [
        (OVERLAP, "random", (), True),
        (OVERLAP, "kill", (LOST,), True),
        (OVERLAP, "kill", (Mark(Basis.MISTAKE, "a client's"),), False),
        ("available", "random", (), False),
        (ties.asserted.CLAIM, "kill", (LOST,), False),
    ],
)
def test_only_a_cluster_s_unsafe_bug_explains_a_violation(claim, fault, marks, applies):
    known = replace(UNTOLD, signature=replace(SIGNATURE, claim=claim, faults=(fault,)), marks=marks)
    assert ties.applies_to(known) is applies


def test_two_searches_show_one_bug_if_they_share_a_story_or_a_move():
    others = Needs("a"), Needs("b", "s"), Needs("b", "t")
    assert [same_bug.across_runs(seen(Needs("a", "s")), seen(other)) for other in others] == [True, True, False]
    assert not same_bug.across_runs(seen(Needs("a")), seen(Needs("b")))


@pytest.fixture
def search(tmp_path):
    """Return a maker of searches with one violation. `fault` is that of its story; without a `move`, it is of 0.5.0."""

    def make(move="", fault="", build="1", claim=OVERLAP, diagnosis="lost grant", **beside):
        text = STORY.replace("pause", fault) + f"name: story on {build}"
        what = replace(needs_of(text, tmp_path) if fault else Needs(), move=move, **beside)
        marks = of_diagnosis(claim, diagnosis, ""), of_search(claim, safety=True)
        trigger = Trigger("search", fault="random")
        failure = Failure(claim, None, "", "", (), trigger=trigger, marks=marks, needs=what if move else Needs())
        name = Signature(claim, TEST_FAILURE, (), "mine", needs=what.text).id if move else None
        entry = as_test(tmp_path, msgspec.structs.replace(failure, id=name), build)
        if fault:
            RunFolder(bug_of(entry).folder).repro.write_text(text)
        return entry

    return make


def bug_of(entry):
    return stored_bugs.read(RunFolder(entry.folder))[0]


def new(store, *entries, **options):
    (bug,) = night(store, *entries, **options)[1].new
    return bug.id


def replay_of(store, name):
    return read(store / "findings" / name / "repro.yaml").name


@pytest.mark.parametrize("fault", ["", "pause", "partition"])
def test_a_commit_s_bug_is_new_once_and_outlives_the_fix_of_the_known_one(fault, search, tmp_path):
    a = new(tmp_path, search("a", "partition"))
    evidence = {"passes_beside": (a,)} if fault == "partition" else {}
    b = new(tmp_path, search("b", fault, "2", **evidence))
    assert (a != b, replay_of(tmp_path, a)) == (True, "story on 1")
    assert read(bug_ids.find(a, tmp_path).folder / "repro.yaml").name == "story on 1"
    assert outcome(tmp_path, search("b", fault, "3", **evidence)) == (0, 2)
    _, found = night(tmp_path, search("b", fault, "4"), replays={a: replayed(tmp_path, "4", passed=True)})
    assert ([bug.id for bug in found.fixed], found.new) == ([a], [])
    assert {bug.latest_ids for bug in found.known} == {(a,), (b,)}


def test_the_rate_on_a_finding_s_page_leaves_out_the_runs_of_its_fix(search, tmp_path):
    (bug,) = night(tmp_path, search("a"))[1].new
    record = Tally("1", "", False, "s", 0, 1), Tally("1", "", True, "s", 3, 3), Tally("2", "", False, "s", 0, 8)
    assert " 3 of 4 " in storage.page(replace(bug, record=record))


def test_a_bug_that_gets_another_id_suggests_commands_with_that_one():
    entry = BugEntry(OVERLAP, "", "f1", more=(("Story", "`fencepost shrink f1` looks for one"), ("Also", "late (f1)")))
    assert [text.count("f2") for _, text in entry.renamed("f2").more] == [1, 0]


def test_one_bug_stays_one_accepted_bug_by_any_check_and_route(search, tmp_path):
    a = new(tmp_path, search("b"), search("a", "pause"))
    later = (
        search("c", "pause", "2", "fencing", "token went back"),
        search("d", "partition", "3", fails_beside=(a,)),
        search("d", build="4"),
        search("e"),
    )
    assert [outcome(tmp_path, run, accepting=[a], only_new=False) for run in later] == [(0, 1)] * 4
    assert replay_of(tmp_path, a) == "story on 1"


def test_an_acceptance_covers_no_other_move_without_a_known_bug(search, tmp_path):
    runs = search("a"), search("b")
    assert outcome(tmp_path, *runs, accepting=[bug_of(runs[0]).id], only_new=False) == (1, 1)


def test_a_bug_that_the_night_of_its_commit_missed_is_still_new(search, tmp_path):
    a = new(tmp_path, search("a"))
    night(tmp_path, replays={a: replayed(tmp_path, "2", reproduced=True)})
    assert outcome(tmp_path, search("b", build="2")) == (1, 2)


@pytest.mark.parametrize("reproduced", [True, False])
def test_a_known_move_is_no_evidence_once_the_story_passes(reproduced, search, tmp_path):
    replays = {new(tmp_path, search("a", "pause")): replayed(tmp_path, "2", reproduced=reproduced)}
    assert outcome(tmp_path, search("a", build="2"), replays=replays) == ((0, 1) if reproduced else (1, 2))


def test_stories_with_unrelated_faults_are_two_bugs_on_one_build(search, tmp_path):
    assert outcome(tmp_path, search("a", "pause"), search("b", "disk-stall")) == (1, 2)


@pytest.mark.parametrize(("fault", "expected"), [("pause", (0, 1)), ("kill", (1, 2))])
def test_a_violation_that_was_filed_before_its_story_is_filed_again(fault, expected, search, tmp_path):
    night(tmp_path, search("a", "pause"))
    told = search("b", fault, "2")
    for run in (search("b", build="2"), told):
        EarlyFiling(tmp_path / "findings", "").file([run])
    assert outcome(tmp_path, told) == expected
    assert (tmp_path / "findings" / bug_of(told).id).exists()


@pytest.mark.parametrize(("move", "replay"), [("a", "story on 2"), ("b", "search on 1")])
def test_only_the_story_of_its_own_move_replaces_a_replay(move, replay, search, tmp_path):
    a = new(tmp_path, search("a"))
    assert outcome(tmp_path, search(move, "pause", "2", diagnosis="stale read", fails_beside=(a,))) == (0, 1)
    assert replay_of(tmp_path, a) == replay


@pytest.mark.parametrize("reproduced", [True, False])
def test_a_night_avoids_the_moves_of_the_bugs_that_it_has_shown(reproduced, search, tmp_path):
    replays = {new(tmp_path, search("a"), search("b")): replayed(tmp_path, "2", reproduced=reproduced)}
    filing = EarlyFiling(tmp_path / "findings", "night/2", replays)
    filing.file([])
    assert filing.known_moves() == ({"load": {"a", "b"}} if reproduced else {})


@pytest.mark.parametrize(
    ("fault", "build", "is_new"), [("isolate", "2", False), ("kill", "1", False), ("kill", "2", True)]
)
def test_a_case_with_another_fault_needs_evidence_too(fault, build, is_new, failure, tmp_path):
    night(tmp_path, failure("held", LOST, faults=["isolate"]))
    assert outcome(tmp_path, failure("renewed", LOST, faults=[fault], build=build)) == (is_new, 1 + is_new)


def test_the_same_place_in_the_code_is_evidence(failure, tmp_path):
    place = Mark(Basis.SYMPTOM, "a short lease")
    night(tmp_path, failure("held", LOST, place, faults=["isolate"]))
    assert outcome(tmp_path, failure("held", LOST, place, faults=["kill"], build="2")) == (0, 1)


@pytest.mark.parametrize(("build", "expected"), [("1", (0, 1)), ("2", (1, 2))])
def test_a_test_s_bug_explains_a_search_s_only_with_evidence(build, expected, failure, search, tmp_path):
    night(tmp_path, failure("held", LOST, replace(of_search(OVERLAP, safety=True), basis=Basis.ENTAILED)))
    assert outcome(tmp_path, search("a", build=build)) == expected


@pytest.mark.parametrize(("build", "expected"), [("1", (0, 1)), ("2", (1, 2))])
def test_a_graver_check_in_a_bug_s_replay_is_news_only_on_changed_code(build, expected, search, tmp_path):
    run = built(Story().overlap(1).run(tmp_path), build)
    run.results["run"][REPLAY] = new(tmp_path, search("a", claim="fencing", diagnosis=""))
    assert outcome(tmp_path, run) == expected
    assert outcome(tmp_path, search("a", build="3"))[0] == expected[0]


def test_the_search_that_replays_a_released_bug_ties_no_move_to_it(search, tmp_path):
    run = search("b", build="2")
    run.results["run"][REPLAY] = new(tmp_path, search())
    assert outcome(tmp_path, run) == (0, 1)
    assert outcome(tmp_path, search("b", build="2")) == (1, 2)


@pytest.mark.parametrize(("is_stored", "build"), [(False, "1"), (True, "1"), (True, "2")])
def test_a_released_id_still_accepts_and_a_note_has_the_narrower_one(is_stored, build, search, tmp_path):
    broad = new(tmp_path, search()) if is_stored else bug_of(search()).id
    run = search("a", "pause", build)
    summary, found = night(tmp_path, run, accepting=[broad])
    assert (summary.exit, [broad in note and bug_of(run).id in note for note in found.notes]) == (0, [True])
    summary, found = night(tmp_path, run, accepting=[bug_of(run).id])
    assert (summary.exit, found.notes) == (0, ())


def test_a_released_id_accepts_no_more_than_it_did(search, tmp_path):
    broad = new(tmp_path, search())
    assert outcome(tmp_path, search("a", build="2", diagnosis="lease ended early"), accepting=[broad]) == (1, 2)


def test_a_released_bug_s_story_gives_it_a_narrower_id(search, tmp_path):
    broad, narrow = new(tmp_path, search(fault="pause")), bug_of(search("a", "pause")).id
    replays = {broad: replayed(tmp_path, "2", reproduced=True)}
    assert narrow in night(tmp_path, accepting=[broad], replays=replays)[1].notes[0]
    options = {"accepting": [narrow], "only_new": False, "replays": replays}
    assert outcome(tmp_path, search("c", build="2", fails_beside=(broad,)), **options) == (0, 1)
    assert outcome(tmp_path, search("b", "kill", "2"), **options) == (1, 2)


@pytest.mark.parametrize(("build", "expected"), [("1", (0, 1)), ("2", (1, 2))])
def test_a_move_alone_does_not_explain_a_new_diagnosis_on_changed_code(build, expected, search, tmp_path):
    new(tmp_path, search("a"))
    assert outcome(tmp_path, search("a", diagnosis="early expiry", build=build)) == expected


@pytest.mark.parametrize(("diagnosis", "expected"), [("lost grant", (0, 1)), ("early expiry", (1, 2))])
def test_a_move_that_breaks_the_first_build_too_explains_no_new_diagnosis(diagnosis, expected, search, tmp_path):
    a = new(tmp_path, search("a"))
    assert outcome(tmp_path, search("b", diagnosis=diagnosis, build="2", fails_beside=(a,))) == expected


def test_a_story_with_a_new_diagnosis_is_not_known_by_its_move(search, tmp_path):
    new(tmp_path, search("a"))
    assert outcome(tmp_path, search("a", "pause", "2", diagnosis="early expiry")) == (1, 2)


@pytest.mark.parametrize("target", [("db",), ("peer",), ("n1",), ("client-0",), "all"])
def test_a_story_says_whether_it_hits_the_store(target, tmp_path):
    (tmp_path / "story.yaml").write_text(STORY)
    story = read(tmp_path / "story.yaml")
    found = needs.of_story(replace(story, deployment=Deployment(), nemesis=(replace(story.nemesis[0], target=target),)))
    assert ("pause of the store" in found.story) == (not found.spares_store) == (target == ("db",))
