"""Each rule of `same_bug` on a pair to which it applies, and on pairs that lack one of its conditions."""

from dataclasses import replace

import pytest

from fencepost.results.bugs import same_bug as rules
from fencepost.results.bugs.bug_marks import Basis, Mark, class_of
from fencepost.results.bugs.signature import BROAD_TEST_FAILURE, Signature
from fencepost.results.diagnosis import mistakes
from fencepost.results.entries.bug_entry import BugEntry
from tests.fencepost.findings.marked_bugs import DISK, EARLY, EXPECT, LOGS, LOST, OUTAGE, OVERLAP, X, Y, bug

ALSO_X, ALSO_Y = Mark(Basis.ENTAILED, "x"), Mark(Basis.ENTAILED, "y")

#: What a word in `CASES` says about a failure. Any other word sets the flag of that name, or is `field=text`.
WORDS = {
    "check": {"runs": frozenset()},
    "shared-run": {"runs": frozenset("s")},
    "overlap": {"claim": OVERLAP},
    "stuck": {"claim": "available"},
    "exit": {"claim": "crashes"},
    "failed": {"late": False},
    "by-design": {"mistake": next(iter(mistakes.OF_DESIGN))},
    "hook": {"hint": rules.OWN_LOCKS_ONLY},
    "request": {"requests": frozenset("r")},
    "violates-both": {"violated": frozenset({OVERLAP, "fencing"})},
    **{mark.what: {"marks": (mark,)} for mark in (X, Y, OUTAGE, DISK)},
}
#: By rule: "+" if it applies or else "-", then what both failures have / the known one / the new one.
CASES = {
    rules._ends_differently: "+ / ending=a / ending=b; - ending=a //; - / ending=a /; - // ending=b",
    rules._only_one_needs_a_fault: "+ / load_alone /; - load_alone //",
    rules._needs_its_fault: """+ / faultless / fault=f; + / precedes_fault / on_server; - // fault=f; - / faultless /;
        - faultless // fault=f; - / faultless / fault=f stuck; - / faultless / fault=f mistake=m;
        - / faultless by-design / fault=f; - cause=c / faultless / fault=f""",
    rules._is_same_lost_write: "+ fault=f //; - //; - fault=f / stuck /; - fault=f // stuck; - / fault=f / fault=g",
    rules._has_different_location: """+ / exit /; - / exit check /; + / x check / y; + / x / y check; - / x / y;
        - / line=a check / line=b; + / line=a / line=b; - line=a //; - / line=a /; - // line=b""",
    rules._repeats_a_symptom: """+ kind=k //; - //; - kind=k overlap //; - kind=k / stuck /; - / kind=k / kind=l;
        - kind=k / failed / in_contention; + kind=k / failed faultless / in_contention; + kind=k // in_contention;
        + kind=k / failed /; + kind=k raised=a // late; - kind=k / raised=a / raised=b; + kind=k / raised=a /;
        + kind=k // raised=a; - kind=k / outage / disk; + kind=k stuck / outage / disk; - kind=k // late;
        - kind=k // faultless; + kind=k / outage /; + kind=k // disk; + kind=k disk //""",
    rules._is_check_of_a_case: """+ / faultless / check; - / faultless /; - check / faultless /; - // check;
        - / faultless / check breaks_promise; - / faultless / check stuck""",
    rules._has_same_cause: """+ cause=c //; + shared-run // fault=f; - shared-run //; - // fault=f;
        - shared-run // fault=f stuck""",
    rules._is_another_mistake: "+ / mistake=a / mistake=b; - mistake=a //; - / mistake=a /",
    rules._needs_the_same_change: """+ line=a hint=h //; - hint=h / line=a /; - hint=h // line=a; + hook //;
        + hint=h // hangs; - hint=h // hangs stuck; - line=a //; - line=a / hint=h / hint=i; + telling_line=a //;
        - / telling_line=a /; - telling_line=a // stuck""",
    rules._is_a_consequence: """+ shared-run violates-both // overlap; - shared-run violates-both //;
        - shared-run violates-both // overlap late; - shared-run // overlap; + faultless violates-both // overlap;
        - violates-both / faultless / overlap; - violates-both // overlap faultless""",
    rules._has_same_shape: "+ shape=a //; - //; - / shape=a / shape=b; - shape=a // stuck",
    rules._needs_no_fault: """+ / faultless /; - //; - / faultless late /; - / faultless / stuck; - faultless //;
        + faultless overlap //; + faultless / mistake=m / fault=f; - faultless / mistake=m /; - faultless // fault=f;
        - / faultless / call=c; + step=s / faultless / late call=c; - / faultless / late; - / faultless step=s / late;
        - / faultless / kind=k""",
    rules._blames_same_request: """+ request //; - //; - request // call=c; + mistake=m //; + request // stuck;
        - request // stuck late; - request // stuck mistake=m; + request // late""",
}


def clues(name, words):
    fields = {"claim": "fencing", "cause": name, "runs": frozenset([name])}
    for word in words.split():
        field, _, text = word.partition("=")
        fields |= WORDS.get(word, {field: text or True})
    return rules.Clues(**fields)


@pytest.mark.parametrize("rule", CASES, ids=lambda rule: rule.__name__)
def test_a_rule_within_a_test_needs_each_of_its_conditions(rule):
    for case in map(str.strip, CASES[rule].split(";")):
        both, known, new = case[1:].split("/")
        applies = rule([clues("known", f"{both} {known}")], clues("new", f"{both} {new}"))
        assert bool(applies) is (case[0] == "+"), case


@pytest.mark.parametrize(("words", "is_another_bug"), [("fault=f", True), ("faultless", False)])
def test_a_shared_cause_counts_only_if_it_showed_without_a_fault(words, is_another_bug):
    known = [clues("first", "faultless"), clues("second", f"cause=c {words}")]
    assert rules._needs_its_fault(known, clues("new", "cause=c fault=f")) is is_another_bug


def test_a_failure_joins_the_bug_with_its_mark_before_one_with_its_cause():
    bugs = [[clues(name, words)] for name, words in (("a", ""), ("b", "cause=c"), ("c", "x"))]
    assert [rules.within_a_test(bugs, clues("new", words)) for words in ("cause=c x", "cause=c", "")] == [2, 1, None]


@pytest.mark.parametrize(
    ("known", "seen", "is_same"),
    [
        (bug("a"), bug("a"), True),
        (bug("a"), bug("b"), False),
        (bug("a", X), bug("b", X), True),
        (bug("a", X), bug("a", Y), False),
        (bug("a", X, OUTAGE), bug("b", Y, OUTAGE), False),
        (bug("a", X, OUTAGE), bug("b", OUTAGE), True),
        (bug("a", OUTAGE), bug("b", Y, OUTAGE), True),
        (bug("a", X, ALSO_Y), bug("a", Y, ALSO_X), True),
        (bug("a", X, ALSO_Y), bug("a", Y), False),
        (bug("a", X), bug("a", Y, ALSO_X), False),
        (bug("a", replace(X, function="f")), bug("b", replace(X, function="g")), False),
        (bug("a", replace(X, function="f")), bug("a", replace(X, function="g")), True),
        (bug("a", replace(X, function="f")), bug("b", replace(X, function="f")), True),
        (bug("a", replace(X, function="f")), bug("b", X), True),
        (bug("a", X), bug("b", replace(X, function="f")), True),
        (bug("a", LOST), bug("a", EARLY), False),
        (bug("a", X, claim="fencing"), bug("a", X), False),
        (bug("a", cases=()), bug("b", cases=()), True),
        (bug("a", cases=()), bug("b"), False),
        (bug("a"), bug("b", cases=()), False),
        (bug("a", cases=()), bug("a", claim="fencing", cases=()), False),
    ],
)
def test_whether_a_later_run_shows_only_a_known_bug(known, seen, is_same):
    assert rules.covers(known, seen) is is_same


def test_a_bug_of_a_released_search_compares_by_its_marks():
    old = bug("a", OUTAGE)
    new = replace(old, signature=replace(old.signature, needs="a story"))
    assert (rules.across_runs(old, new), rules.across_runs(new, old)) == (True, True)


def test_only_a_test_s_bug_entails_a_search_s_on_the_same_lock():
    tested, searched = bug("a", ALSO_X), bug("b", X, faults=("random",))
    elsewhere = bug("a", ALSO_X, system="other")
    pairs = (tested, searched), (searched, searched), (tested, bug("b", X)), (elsewhere, searched), (bug("a"), searched)
    assert [rules.entails(*pair) for pair in pairs] == [True, False, False, False, False]


@pytest.mark.parametrize(
    ("second", "count"),
    [
        (bug("a"), 1),
        (bug("b"), 2),
        (bug("b", X), 1),
        (bug("b", LOST), 1),
        (bug("b", X, claim=EXPECT), 2),
        (bug("b", repeat=True), 1),
        (bug("b", claim="fencing", repeat=True), 2),
        (bug("b", claim="fencing", repeat=True, follows=OVERLAP), 1),
    ],
)
def test_the_bugs_of_one_run(second, count):
    assert len(rules.within_a_run([bug("a", X, LOST), second])) == count


@pytest.mark.parametrize(
    ("known", "seen", "same", "is_other"),
    [
        ([X], [Y], "id", True),
        ([X], [Y], "id code", False),
        ([X], [Y], "code", True),
        ([X, LOST], [Y, LOST], "code", True),
        ([X, OUTAGE], [X, DISK], "", False),
        ([OUTAGE], [DISK], "id", False),
        ([OUTAGE], [DISK], "", True),
        ([OUTAGE], [DISK], "code", False),
        ([OUTAGE], [], "", False),
        ([], [DISK], "", False),
        ([OUTAGE, LOST], [DISK, LOST], "", True),
        ([OUTAGE, LOST], [DISK, LOST], "code", False),
        ([OUTAGE, LOST], [replace(DISK, what=rules.RANDOM_FAULTS), LOST], "", False),
        ([OUTAGE], [replace(DISK, what=rules.RANDOM_FAULTS)], "", True),
    ],
)
def test_which_marks_rule_out_a_stored_bug(known, seen, same, is_other):
    assert rules.rules_out(known, seen, same_id="id" in same, same_code="code" in same, random_run=False) is is_other


@pytest.mark.parametrize(
    ("known", "shown", "is_same"),
    [
        ((LOGS, "a"), (LOGS, "a"), True),
        ((LOGS, "a"), (LOGS, ""), False),
        ((LOGS, ""), (LOGS, "b"), True),
        ((OVERLAP, "a"), ("fencing", "a"), True),
        ((OVERLAP, ""), ("fencing", ""), False),
    ],
)
def test_a_replay_s_diagnosis(known, shown, is_same):
    known, shown = (BugEntry(claim, "", diagnosis=name) for claim, name in (known, shown))
    assert rules.in_a_replay(known, [shown.claim], [shown]) is is_same
    assert rules.in_a_replay(BugEntry(OVERLAP, "", diagnosis="a"), [OVERLAP], [])


def test_entries_of_different_seeds_differ_by_message_or_fix_or_else_by_fault():
    logged = [BugEntry(LOGS, "", diagnosis=message) for message in "ab"]
    others = [BugEntry(OVERLAP, "", when=when, fix=fix) for when in "ab" for fix in ("", "x", "y")]
    assert len(set(map(rules.key_of_entry, logged + others))) == 6
    assert len({rules.key_in_search(claim, "") for claim in (OVERLAP, "fencing", "available")}) == 2


def test_a_signature_covers_further_faults_but_no_other_request():
    plain = Signature(OVERLAP, "kind", ("kill",), "mine", situation="a")
    aimed, narrow = replace(plain, request="GET"), replace(plain, needs="a story")
    assert all(map(plain.covers, (plain, aimed, replace(plain, faults=("kill", "pause")))))
    assert not any(map(plain.covers, (replace(plain, faults=("pause",)), replace(plain, situation="b"), narrow)))
    assert (aimed.covers(aimed), aimed.covers(plain), replace(plain, faults=()).covers(plain)) == (True, False, False)
    assert narrow.covers(replace(narrow, claim="fencing"))
    released = replace(plain, situation=""), replace(plain, kind=BROAD_TEST_FAILURE)
    assert [signature.broad for signature in (plain, *released)] == [False, True, True]


def test_the_classes_of_faults():
    assert class_of("kill") == class_of("pause", 2) == class_of("partition")
    assert len({class_of("kill"), class_of("kill", 2), class_of("clock"), class_of("disk-stall")}) == 4
