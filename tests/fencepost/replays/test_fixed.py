"""One table of replays goes through both judges of "fixed": a suite's and an audit's."""

import math
from dataclasses import replace
from unittest import mock

import msgspec
import pytest
from rich.console import Console

from checker.faults.known_limits import LIMITS
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import run_or_test
from fencepost.campaigns.replays import Replay, edits, judge
from fencepost.campaigns.replays.workers import Workers
from fencepost.findings import storage
from fencepost.gates.audit.bug_replays import BugReplays
from fencepost.gates.audit.earlier_bugs import EarlierBug, Fate
from fencepost.gates.suites.finding_replays import FindingReplays, _Job, _Ran
from fencepost.results.entries import bug_entry
from fencepost.results.evidence import ReplayCounts
from fencepost.results.gap import Gap, Kind
from fencepost.runs.analysis import repro_file
from fencepost.scenario import Expectation
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reproduces import Reproduces
from tests.fencepost.outcomes import scenario
from tests.fencepost.results.constructed import (
    FIXED,
    INVALID,
    NEW,
    NO_STORY,
    NOT_PROMISED,
    OLD,
    OVERLAP,
    SEEN,
    UNKNOWN,
    VALID,
    WITHDRAWN,
    outcome,
    tracked,
)

BUG = Reproduces((OVERLAP,), seen=3, runs=3)
STORY = replace(scenario(), reproduces=BUG)
ALWAYS, RACE, NEVER = ReplayCounts(3, 3), ReplayCounts(1, 9), ReplayCounts(0, 3)
TIME_UP = Gap(Kind.INCOMPLETE, "no time")
USUAL_LIMIT = next(name for name, limit in LIMITS.items() if limit.usual)

CLEAN, SHOWN, OTHER, STUCK = {}, {"overlap": INVALID}, {"fencing": INVALID}, {"available": INVALID}


def exempted(reason):
    return {"overlap": replace(VALID, exempted={reason: 1})}


def replay_of(folder, runs, code=NEW, story=STORY, **fields):
    trials = []
    for number, run in enumerate(runs):
        ended = replace(outcome(**run), scenario=story, folder=RunFolder(folder / str(number)))
        ended.folder.path.mkdir()
        bug_entry.write(ended.folder.path, [bug_entry.BugEntry(claim, "") for claim in ended.results.violated])
        if code is not None:
            write_json(ended.folder.versions, {"components": [msgspec.to_builtins(code)]})
        trials.append(judge(ended, BUG))
    return Replay(BUG, trials=tuple(trials), **fields)


class Night:
    """A suite's judgement of a finding, whose runs are `replay`. The store also has the findings `beside` it."""

    def __init__(
        self, folder, replay, *, bug=None, beside=(), edit="", rate=ALWAYS, today=STORY, foreign=False, until=math.inf
    ):
        self.bug = bug or tracked()
        self.replays = FindingReplays(folder, folder, Console(quiet=True))
        job = _Job(self.bug, folder / "repro.yaml", STORY, rate, "x", edits.Followed(today, edit), foreign)
        with (
            mock.patch.object(FindingReplays, "_ran", return_value=_Ran(replay, 10)) as self.ran,
            mock.patch.object(storage, "load", return_value=[self.bug, *beside]),
            mock.patch.object(storage, "add_tally") as add_tally,
        ):
            result = self.replays._replay(job, until, Workers())
            self.result = self.replays._filed(job, result) if isinstance(result, _Ran) else result
        self.tallies = [call.args[2] for call in add_tally.call_args_list]

    @property
    def fate(self):
        if self.result.withdrawn:
            return "withdrawn"
        if self.result.reproduced:
            return Fate.REPRODUCED
        return Fate.FIXED if self.result.passed else Fate.NOT_SEEN


def fate_in_an_audit(folder, replay, edit):
    (subject,) = replay.outcomes[-1].folder.components()
    replays = BugReplays(folder, subject, [STORY], Console(quiet=True))
    with mock.patch.object(run_or_test, "replay", return_value=replay), mock.patch.object(repro_file, "write"):
        bug = replays._replay(EarlierBug("f1", "", "x", SEEN.build), STORY, edits.Followed(STORY, edit), None)
    return "withdrawn" if bug.withdrawn else bug.fate


@pytest.mark.parametrize(
    ("runs", "fields", "edit", "fate"),
    [
        ([CLEAN], {}, "", "fixed"),
        ([CLEAN], {"needed": 2}, "", "not seen"),
        ([CLEAN], {"needed": 2, "stopped": TIME_UP}, "", "not seen"),
        ([CLEAN], {"situations": 2}, "", "not seen"),
        ([CLEAN], {"code": OLD}, "", "not seen"),
        ([CLEAN], {"doubt": "it has never failed"}, "", "not seen"),
        ([CLEAN], {"withdrawn": "a weaker promise"}, "", "withdrawn"),
        ([CLEAN], {}, "an edit", "withdrawn"),
        ([SHOWN], {}, "an edit", "reproduced"),
        ([CLEAN, SHOWN], {}, "", "reproduced"),
        ([SHOWN], {"conclusion": "INVALID: other cases failed"}, "", "not seen"),
        ([OTHER], {}, "", "not seen"),
        ([{"coverage": NO_STORY}], {}, "", "not seen"),
        ([{"coverage": NO_STORY}, CLEAN], {}, "", "fixed"),
        ([{"overlap": UNKNOWN}], {}, "", "not seen"),
        ([{"overlap": NOT_PROMISED, "fencing": VALID}], {}, "", "not seen"),
        ([{"overlap": None, "fencing": VALID}], {}, "", "not seen"),
        ([{"interrupted": "SIGINT"}], {}, "", "not seen"),
        ([{"failure": "no disk"}], {}, "", "not seen"),
        ([{"failure": "no disk"}, CLEAN], {}, "", "not seen"),
        ([exempted("failover")], {}, "", "not seen"),
        ([exempted("failover") | {"coverage": NO_STORY}, CLEAN], {}, "", "fixed"),
        ([exempted(USUAL_LIMIT)], {}, "", "fixed"),
        ([exempted("fault before the answer")], {}, "", "fixed"),
    ],
)
def test_a_suite_and_an_audit_agree(runs, fields, edit, fate, tmp_path):
    replay = replay_of(tmp_path, runs, **fields)
    assert (Night(tmp_path, replay, edit=edit).fate, fate_in_an_audit(tmp_path, replay, edit)) == (fate, fate)


@pytest.mark.parametrize(
    ("run", "fields", "night", "fate"),
    [
        (OTHER, {}, {"beside": [tracked("fencing")]}, "fixed"),
        (OTHER, {}, {"beside": [tracked("fencing", (SEEN, FIXED))]}, "not seen"),
        (OTHER, {}, {"beside": [tracked("fencing", library="another")]}, "not seen"),
        (OTHER, {}, {"bug": tracked("fencing")}, "not seen"),
        (OTHER | {"overlap": UNKNOWN}, {}, {"beside": [tracked("fencing")]}, "not seen"),
        (OTHER, {"story": replace(STORY, test=LockTestSpec())}, {"beside": [tracked("fencing")]}, "not seen"),
        (CLEAN, {}, {"bug": tracked(library="another")}, "not seen"),
        (SHOWN, {"code": None}, {"bug": tracked(library="another")}, "reproduced"),
        (CLEAN, {"doubt": "it has never failed"}, {"bug": tracked(nights=(SEEN, FIXED))}, "fixed"),
        (CLEAN, {}, {"foreign": True}, "fixed"),
        (CLEAN, {}, {"foreign": True, "edit": "an edit"}, "not seen"),
        (CLEAN, {}, {"today": None, "edit": "an edit"}, "withdrawn"),
        (CLEAN, {}, {"until": 0}, "not seen"),
    ],
)
def test_what_only_a_suite_knows(run, fields, night, fate, tmp_path):
    assert Night(tmp_path, replay_of(tmp_path, [run], **fields), **night).fate == fate


def test_a_violation_without_an_entry_is_no_known_bug(tmp_path):
    replay = replay_of(tmp_path, [OTHER])
    replay = replace(replay, trials=(replace(replay.trials[0], others=()),))
    assert Night(tmp_path, replay, beside=[tracked("fencing")]).fate == "not seen"


@pytest.mark.parametrize(
    ("runs", "fields", "night", "tallies", "is_unfit"),
    [
        ([CLEAN], {}, {}, [(False, 0, 1)], True),
        ([CLEAN], {"needed": 2}, {}, [(False, 0, 1)], False),
        ([CLEAN], {"needed": 2}, {"rate": NEVER}, [(False, 0, 1)], True),
        ([CLEAN], {"code": OLD}, {}, [(True, 0, 1)], True),
        ([CLEAN], {}, {"bug": tracked(nights=(SEEN, FIXED))}, [], True),
        ([CLEAN, SHOWN], {}, {}, [(True, 1, 2)], False),
        ([SHOWN], {}, {}, [(True, 1, 1)], False),
        ([OTHER], {}, {}, [], True),
    ],
)
def test_which_runs_a_suite_records_and_whether_it_keeps_their_story(runs, fields, night, tallies, is_unfit, tmp_path):
    judged = Night(tmp_path, replay_of(tmp_path, runs, **fields), **night)
    assert [(tally.has_bug, tally.failures, tally.chances) for tally in judged.tallies] == tallies
    assert judged.result.is_unfit == is_unfit


@pytest.mark.parametrize(
    ("last", "edit", "once"),
    [
        (SEEN, "", False),
        (SEEN, "an edit", False),
        (FIXED, "", True),
        (WITHDRAWN, "an edit", True),
        (WITHDRAWN, "", False),
    ],
)
def test_only_a_closed_bug_gets_one_run_and_an_edit_inherits_no_rate(last, edit, once, tmp_path):
    asked = Night(
        tmp_path, replay_of(tmp_path, [CLEAN]), bug=tracked(nights=(SEEN, last)), edit=edit
    ).ran.call_args.kwargs
    assert (asked["once"], asked["evidence"]) == (once, ReplayCounts() if edit else ALWAYS)


@pytest.mark.parametrize(
    ("run", "fields", "rate", "seconds"),
    [
        (CLEAN, {"stopped": TIME_UP}, ALWAYS, [30]),
        (CLEAN, {"stopped": TIME_UP}, RACE, [0]),
        (CLEAN, {"stopped": TIME_UP, "doubt": "it has never failed"}, ALWAYS, []),
        ({"coverage": NO_STORY}, {"stopped": TIME_UP}, ALWAYS, []),
        (CLEAN, {}, ALWAYS, []),
    ],
)
def test_time_is_kept_for_a_proof_that_can_be_finished(run, fields, rate, seconds, tmp_path):
    night = Night(tmp_path, replay_of(tmp_path, [run], needed=3, **fields), rate=rate)
    assert list(night.replays.unfinished_s.values()) == seconds


@pytest.mark.parametrize(
    ("run", "fields", "statuses", "interrupted"),
    [
        (OTHER, {}, ["violation"], False),
        (OTHER, {"story": replace(STORY, expect=Expectation(("fencing",)))}, [], False),
        (STUCK, {}, ["unknown"], False),
        ({"interrupted": "SIGINT"}, {}, [], True),
        (CLEAN, {"stopped": Gap(Kind.INCOMPLETE, "interrupted")}, [], True),
    ],
)
def test_what_a_replay_adds_to_its_suite(run, fields, statuses, interrupted, tmp_path):
    replays = Night(tmp_path, replay_of(tmp_path, [run], **fields)).replays
    assert ([entry.status for entry in replays.entries], replays.interrupted) == (statuses, interrupted)
