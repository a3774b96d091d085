"""The rules of `Filing` and `passed_stories`, one at a time, without any files."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from fencepost.findings import passed_stories
from fencepost.findings.filing import Filing
from fencepost.findings.finding import FurtherId, Size, StoryRun, SuiteRunCounts, TrackedBug
from fencepost.findings.sightings import REPLAY
from fencepost.results.bugs.bug_marks import Basis, Mark
from fencepost.results.bugs.needs import Needs
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs.analysis.outcome import Status
from tests.fencepost.findings.marked_bugs import DISK, EARLY, EXPECT, LOST, OUTAGE, OVERLAP, X, Y, bug

SEEN = SuiteRunCounts("", 1, 1, build="1")
FIXED = SEEN, replace(SEEN, seen=0, fixed=True)
KILL, PAUSE = ("kill",), ("pause",)
PASSED = StoryRun("mine", "digest", "1", "")


def run(kind="case", build="2", of="", story=None, **entry):
    """Return a sighting in a `case`, a `search`, a `plain` run, or the `replay` `of` a finding."""
    entry = {"name": "mine", "run": {REPLAY: of} if of else {}, "status": Status.PASSED, "planted": False, **entry}
    return SimpleNamespace(
        entry=SimpleNamespace(**entry),
        bug=(0, "entry") if kind in ("case", "search") else None,
        by_chance=kind != "case",
        is_replay=kind == "replay",
        lock=("mine", ""),
        build=build,
        story=story,
        has_code=lambda other, _: other == build,
        has_code_of=lambda night: night.build == build,
        has_code_that_showed=lambda _: build == "1",
    )


def known(example, **fields):
    usual = TrackedBug(example.signature, "", ("mine",), (SEEN,), Size(0, 0, 0))
    return replace(usual, marks=example.marks, example_marks=example.marks, **fields)


def moved(move, *marks, story="", **options):
    plain, needs = bug("search", *marks, faults=("random",), **options), Needs(move, story)
    return replace(plain, signature=replace(plain.signature, needs=needs.text), needs=needs)


def renamed(violation, *earlier):
    return replace(violation, former=tuple(old.signature for old in earlier))


def filed(findings, *seen, passed=()):
    filing = Filing({finding.id: finding for finding in findings}, passed)
    names = filing.assign(seen)
    return filing, [names.get(number) for number in range(len(seen))]


A, STALE, ANSWER = bug("a"), bug("a", X, claim="fencing"), bug("a", claim="answers")
FAILED = bug("a", claim=EXPECT)
AT_STEP = renamed(bug("b", claim=EXPECT, evidence=SimpleNamespace(data={"step": "s"})), FAILED)
DEMAND = bug("demand in mine", claim=EXPECT)
RELEASED = BugEntry(OVERLAP, "", diagnosis="lost grant")
CASE, PLAIN, SEARCH, REPLAYED = run(), run("plain"), run("search"), run("replay")


@pytest.mark.parametrize(
    ("finding", "sighting", "violation", "state"),
    [
        # What can be a finding's own at all
        (known(bug("a", X, system="other")), CASE, bug("b", X), "new"),
        (known(moved("m", system="other"), moves=("m",)), SEARCH, moved("m"), "new"),
        (known(bug("a", X)), run("search", "1"), moved("m"), "new"),
        (known(bug("", X)), CASE, bug("b", X), "new"),
        (known(bug("a", X)), PLAIN, bug("b", X, repeat=True), "dropped"),
        (known(bug("a", X)), PLAIN, bug("a", Y, repeat=True), "known"),
        (known(A), PLAIN, renamed(bug("b", repeat=True), bug("c"), A), "dropped"),
        (known(bug("a", X), stories=(PASSED,)), run("plain", story=PASSED), bug("b", X), "new"),
        (known(bug("a", X), stories=(PASSED,)), PLAIN, bug("b", X), "known"),
        (known(bug("a", X), nights=()), CASE, bug("a", Y), "known"),
        # Expectations
        (known(bug("a", X)), PLAIN, bug("b", X, claim=EXPECT), "new"),
        (known(bug("a", X, claim=EXPECT)), PLAIN, bug("b", X), "new"),
        (known(FAILED, step="s"), PLAIN, AT_STEP, "known"),
        (known(FAILED, step="t"), PLAIN, AT_STEP, "new"),
        (known(FAILED, step="s"), run("plain", name="other"), AT_STEP, "new"),
        (known(FAILED, step="s", expectation="demand"), PLAIN, AT_STEP, "new"),
        (known(bug("a", claim=EXPECT, system="other"), expectation="demand"), PLAIN, DEMAND, "new"),
        # Evidence on a cluster
        (known(bug("a", LOST, OUTAGE, faults=KILL)), CASE, bug("b", LOST, OUTAGE, faults=PAUSE), "new"),
        (known(bug("a", OUTAGE, faults=KILL)), CASE, bug("b", OUTAGE, faults=PAUSE), "known"),
        (known(bug("a", LOST, faults=KILL)), CASE, bug("a", LOST, faults=KILL + PAUSE), "known"),
        (known(bug("a", LOST)), CASE, renamed(bug("b", LOST, faults=KILL), A), "known"),
        (known(bug("a", OUTAGE)), CASE, bug("b", OUTAGE, LOST), "known"),
        (known(moved("m", LOST)), PLAIN, bug("b", LOST), "new"),
        (known(moved("m", LOST)), REPLAYED, bug("b", LOST), "known"),
        (known(moved("m")), run("replay", "1", moved("m").id), bug("b", claim="available"), "new"),
        (known(bug("a", LOST, claim="fencing")), run("replay", "1", STALE.id), bug("b"), "new"),
        (known(A), run("search", of=A.id), moved("m"), "new"),
        # A more severe symptom
        (known(STALE), CASE, bug("b", X), "news"),
        (known(STALE), REPLAYED, bug("b", X), "news"),
        (known(STALE), CASE, renamed(bug("b"), STALE), "known"),
        (known(ANSWER), CASE, renamed(bug("b"), ANSWER), "news"),
        # A finding of an earlier release has only its example's diagnosis
        (known(bug("a", X), entry=RELEASED), CASE, bug("a", EARLY), "known"),
        (known(bug("a", X), entry=RELEASED), CASE, bug("b", X, EARLY), "new"),
        (known(bug("a", X)), CASE, bug("b", X, replace(LOST, call="fencing")), "known"),
        (known(bug("a", LOST, EARLY), entry=RELEASED), CASE, bug("b", EARLY), "known"),
        # One ID names one finding, unless the diagnoses differ
        (known(bug("a", X)), CASE, bug("a", Y), "news"),
        (known(bug("a", X, LOST)), CASE, bug("a", Y, LOST), "news"),
    ],
)
def test_whether_a_violation_is_known(finding, sighting, violation, state):
    filing, (name,) = filed([finding], (sighting, violation))
    assert {None: "dropped", finding.id: "news" if filing.news else "known"}.get(name, "new") == state


@pytest.mark.parametrize(
    ("example", "violation", "stays_open"),
    [
        (bug("a", X), bug("b", X), True),
        (bug("a", LOST), bug("b", LOST), True),
        (bug("a", LOST, faults=KILL), bug("a", faults=KILL + PAUSE), True),
        (bug("a", LOST), bug("a", EARLY), False),
        (moved("m", LOST), bug("b", LOST), False),
    ],
)
def test_what_keeps_a_bug_open_although_its_replay_has_passed(example, violation, stays_open):
    _, names = filed([known(example)], (run("plain", "1"), violation), passed=[example.id])
    assert (names == [example.id]) is stays_open


def test_a_fixed_bug_loses_the_ids_and_marks_that_outlive_it():
    other = moved("m", LOST, DISK)
    finding = replace(known(bug("a", LOST)), marks=(LOST, DISK), further=(FurtherId(other.signature),))
    fixed = filed([finding], (SEARCH, other), passed=[finding.id])[0].known[finding.id]
    assert (fixed.marks, fixed.further) == ((LOST,), ())


@pytest.mark.parametrize(
    ("sighting", "fields", "is_first"),
    [
        (SEARCH, {"nights": FIXED, "repeatable": True}, False),
        (REPLAYED, {"nights": FIXED}, False),
        (SEARCH, {"nights": FIXED}, True),
        (SEARCH, {"repeatable": True}, True),
        (CASE, {"nights": FIXED, "repeatable": True}, True),
        (PLAIN, {"nights": FIXED, "repeatable": True}, True),
    ],
)
def test_chance_does_not_reopen_a_fixed_bug_if_an_open_one_fits(sighting, fields, is_first):
    _, names = filed([known(bug("a", X), **fields), known(bug("b", X))], (sighting, bug("c", X)))
    assert (names == [A.id]) is is_first


@pytest.mark.parametrize(
    ("first", "wins"), [(bug("c"), True), (bug("a", X), False), (bug("c", replace(LOST, what="")), False)]
)
def test_the_same_diagnosis_outweighs_all_but_a_released_id(first, wins):
    _, names = filed([known(first), known(bug("b", LOST))], (CASE, bug("c", X, LOST)))
    assert (names == [first.id]) is wins


def test_the_failures_of_one_entry_share_a_finding_unless_that_is_broad():
    for first, second in ((A, bug("b")), (moved("m"), bug("b", faults=KILL + PAUSE))):
        assert filed([], (SEARCH, first), (SEARCH, second))[1] == [first.id] * 2
    assert filed([known(bug(""))], (CASE, bug("")), (CASE, A))[1] == [bug("").id, A.id]


def test_a_finding_is_named_after_its_fewest_faults_and_a_story_before_a_move():
    few, many = bug("a", faults=KILL), bug("a", faults=KILL + PAUSE)
    assert filed([], (PLAIN, many), (PLAIN, few))[1] == [few.id] * 2
    told = moved("n", story="s")
    assert filed([], (SEARCH, moved("m")), (SEARCH, told))[1] == [told.id] * 2


@pytest.mark.parametrize(
    ("finding", "sighting", "violation", "inherited"),
    [
        (known(A), CASE, A, []),
        (known(A), PLAIN, renamed(bug("b", repeat=True), A), []),
        (known(FAILED, expectation="demand"), PLAIN, DEMAND, [True]),
        (known(moved("m"), moves=("m",)), run("search", "1"), moved("m", story="s"), [True]),
        (known(moved("m", claim="fencing"), moves=("m",)), run("search", "1"), moved("m", story="s"), [False]),
        (known(A, signature=moved("m").signature.dated("1"), moves=("m",)), SEARCH, moved("m"), []),
    ],
)
def test_which_further_ids_a_finding_gets_and_whether_its_own_accepts_them(finding, sighting, violation, inherited):
    (after,) = filed([finding], (sighting, violation))[0].known.values()
    assert [finding.id in further.former_ids for further in after.further] == inherited


def test_a_sighting_without_a_story_leaves_the_known_one():
    finding = known(moved("m"), moves=("m",), needs=Needs(story="s"))
    assert filed([finding], (SEARCH, moved("m")))[0].known[finding.id].needs.story == "s"


def test_a_finding_learns_marks_but_only_its_first_night_s_other_checks():
    check = Mark(Basis.CHECK, "fencing")
    for findings, sighting, marks in (([], CASE, (X, check)), ([known(A)], CASE, (X,)), ([known(A)], REPLAYED, (X,))):
        assert filed(findings, (sighting, bug("a", X, check)))[0].known[A.id].marks == marks


def test_a_finding_does_not_take_over_the_id_of_one_with_another_diagnosis():
    other = known(bug("b", EARLY))
    filing, names = filed([known(bug("a", LOST)), other], (CASE, bug("a", EARLY)))
    assert (names, filing.known[other.id].id_of(A.signature)) == ([other.id], None)


@pytest.mark.parametrize(
    ("change", "is_noted"),
    [
        ({}, True),
        ({"status": Status.UNKNOWN}, False),
        ({"planted": True}, False),
        ({"name": "mine"}, False),
        ({"build": "2"}, False),
        ({"story": None}, False),
    ],
)
def test_which_story_has_passed_beside_a_bug(change, is_noted):
    story = replace(PASSED, digest="other")
    sighting = run("plain", **{"build": "1", "name": "other", "story": story, **change})
    assert (story in passed_stories.noted(known(A, stories=(PASSED,)), [], [sighting]).stories) is is_noted


def test_a_story_is_known_by_its_digest_or_else_its_name():
    finding = known(A, stories=(replace(PASSED, name="first", digest="first"), PASSED))
    assert not passed_stories.rule_out(finding, run(story=replace(PASSED, name="new", digest="new")))
    own = passed_stories.with_own_id(A, run(story=replace(PASSED, name="renamed")), [finding])
    assert own.signature.situation == "a, in mine"
