"""What an audit concludes about a bug of its baseline, from constructed replays."""

from dataclasses import replace

import msgspec
import pytest
from rich.console import Console

from checker.verdict import ClaimResult, Verdict
from cluster.code_identity import Subject, build_digests
from fencepost.basics.atomic_files import write_json
from fencepost.campaigns import run_or_test
from fencepost.campaigns.replays import edits
from fencepost.campaigns.replays.decision import Replay
from fencepost.campaigns.replays.trial import Shown, Trial
from fencepost.gates.audit.baseline import Report
from fencepost.gates.audit.bug_replays import BugReplays
from fencepost.gates.audit.earlier_bugs import EarlierBug, Fate
from fencepost.gates.suites.comparison import Row
from fencepost.results.gap import Gap, Kind
from fencepost.runs.analysis.outcome import Status
from fencepost.scenario import read
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.replays import outcomes
from tests.fencepost.replays.outcomes import CHECK, CRASHED, LOST, MISSED, PASSED, STUCK

SUBJECT = Subject("file", "lock.whl", sha256="new")
SAME_CODE = build_digests([SUBJECT])[0]
BUG = EarlierBug("f1", "Two holders", "load", build="old")
SHOWN = {
    PASSED: Shown.NOTHING,
    LOST: Shown.SAME_BUG,
    STUCK: Shown.OTHER_BUG,
    MISSED: Shown.DID_NOT_HAPPEN,
    CRASHED: Shown.NO_VERDICT,
}
LOOSER = {"clock_error": 0.9}


class Auditor:
    """Replays a story that failed in 3 of 4 runs. `asked` has the number of runs that each replay was asked for."""

    def __init__(self, folder):
        self.file = folder / "story.yaml"
        self.file.write_text(f"name: load\nreproduces: {{checks: [{CHECK}], seen: 3 of 4}}{CALM}")
        self.story = read(self.file)
        self.replays = BugReplays(folder, SUBJECT, [], Console(quiet=True))
        self.asked = []

    def replay(self, run, *, code=SUBJECT, signal=None, exempted=None, **fields):
        outcome = replace(outcomes.of(self.story, self.file.with_name("run"), run), late_signal=signal)
        if exempted:
            outcome.results.claims[CHECK] = ClaimResult(Verdict.VALID, judged=1, exempted=exempted)
        write_json(outcome.folder.versions, {"components": [msgspec.to_builtins(code)]})
        return Replay(self.story.reproduces, trials=(Trial(outcome, SHOWN[run]),), **fields)

    def audit(self, *runs, bug=None, today=None, **fields):
        """Return the bug after a replay for each of `runs`. `bug` and `today` change the report and its scenario."""
        waiting = iter(runs)

        def replay(*_, times=None):
            self.asked.append(times)
            return self.replay(next(waiting), **fields)

        self.replays.scenarios = [replace(self.story, **today or {})]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(run_or_test, "replay", replay)
            self.replays.add(Report(msgspec.structs.replace(BUG, **bug or {}), self.file))
        return self.replays.bugs[-1]

    @property
    def statuses(self):
        return [entry.status for entry in self.replays.entries]


@pytest.fixture
def auditor(tmp_path):
    return Auditor(tmp_path)


@pytest.mark.parametrize(
    ("run", "fate", "statuses"),
    [
        (PASSED, Fate.FIXED, []),
        (LOST, Fate.REPRODUCED, [Status.VIOLATION]),
        (STUCK, Fate.NOT_SEEN, [Status.VIOLATION]),
        (MISSED, Fate.NOT_SEEN, []),
        (CRASHED, Fate.NOT_SEEN, [Status.HARNESS]),
    ],
)
def test_a_replay_gives_the_fate_and_its_failures_fail_the_audit(auditor, run, fate, statuses):
    bug = auditor.audit(run)
    assert (bug.fate, bug.withdrawn, auditor.statuses, auditor.asked) == (fate, False, statuses, [None])


@pytest.mark.parametrize(
    ("gap", "reason"),
    [
        ({"needed": 2}, "needs 2"),
        ({"exempted": {"failover": 1}}, "known limit"),
        ({"code": replace(SUBJECT, sha256="other")}, "did not use"),
        ({"bug": {"build": SAME_CODE}}, "same"),
        ({"bug": {"source": SAME_CODE}}, "same"),
        ({"today": {"name": "other", "system": "etcd"}}, "no entry"),
    ],
)
def test_a_clean_replay_is_no_fix_without_evidence(auditor, gap, reason):
    bug = auditor.audit(PASSED, **gap)
    assert (bug.fate, bug.withdrawn) == (Fate.NOT_SEEN, False)
    assert reason in bug.reason


@pytest.mark.parametrize(
    ("run", "change", "fate", "withdrawn"),
    [
        (PASSED, {"today": LOOSER}, Fate.NOT_SEEN, True),
        (PASSED, {"withdrawn": "it promises less"}, Fate.NOT_SEEN, True),
        (LOST, {"today": LOOSER}, Fate.REPRODUCED, False),
        (LOST, {"today": {"checks": ("fencing",)}}, Fate.NOT_SEEN, True),
        (LOST, {"today": {"checks": ("fencing",), "name": "other"}}, Fate.REPRODUCED, False),
        (LOST, {"conclusion": "INVALID: other cases failed"}, Fate.NOT_SEEN, False),
        (PASSED, {"today": {"system": "etcd"}}, Fate.FIXED, False),
    ],
)
def test_only_its_own_weakened_scenario_withdraws_a_bug(auditor, run, change, fate, withdrawn):
    bug = auditor.audit(run, **change)
    assert (bug.fate, bug.withdrawn) == (fate, withdrawn)


@pytest.mark.parametrize(("runs", "asked"), [([PASSED], [1]), ([MISSED, PASSED], [1, None])])
def test_a_fixed_bug_runs_once_unless_its_situation_does_not_occur(auditor, runs, asked):
    assert (auditor.audit(*runs, bug={"fate": Fate.FIXED}).fate, auditor.asked) == (Fate.FIXED, asked)


@pytest.mark.parametrize("ending", [{"signal": "SIGINT"}, {"stopped": Gap(Kind.FAILED, "no disk")}])
def test_an_early_end_fails_the_audit_and_leaves_the_other_bugs_open(auditor, ending):
    auditor.audit(PASSED, **ending)
    assert (auditor.audit(PASSED).fate, auditor.statuses) == (Fate.NOT_SEEN, [Status.NOT_RUN])


@pytest.mark.parametrize(
    ("run", "change", "rate"),
    [(LOST, {}, (4, 5)), (PASSED, {}, (3, 4)), (LOST, {"today": LOOSER}, (3, 4)), (LOST, {"conclusion": "x"}, (3, 4))],
)
def test_only_a_failure_of_the_story_itself_changes_the_rate_for_the_next_audit(auditor, tmp_path, run, change, rate):
    kept = read(tmp_path / auditor.audit(run, **change).story).reproduces
    assert (kept.seen, kept.runs) == rate


def test_a_story_that_names_no_bug_is_replayed_and_keeps_its_origin(auditor, tmp_path):
    for file in (auditor.file, edits.origin_file(auditor.file)):
        file.write_text(f"name: load{CALM}")
    bug = auditor.audit(LOST)
    assert (bug.fate, edits.origin_of(tmp_path / bug.story).name) == (Fate.REPRODUCED, "load")


@pytest.mark.parametrize(("open_in", "fixed", "unseen"), [("load", (), ("a", "b")), ("other", ("a", "b"), ())])
def test_the_comparison_says_fixed_only_if_all_replays_of_the_scenario_do(auditor, open_in, fixed, unseen):
    auditor.replays.bugs += [msgspec.structs.replace(BUG, fate=Fate.FIXED), EarlierBug("f2", "", open_in, "old")]
    row = auditor.replays.applied_to(Row("load", None, None, fixed=("a",), unseen=("b",)))
    assert (row.fixed, row.unseen) == (fixed, unseen)
