"""A clean run counts towards a fix only if the bug had its chance."""

from dataclasses import replace

import pytest

import checker
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import Shown, judge, wanted
from fencepost.campaigns.replays.reduction.retelling import retold
from fencepost.results.bugs import fair_replay
from fencepost.runs.analysis import repro_file
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import read
from fencepost.scenario.reproduces import Reproduces
from tests.fencepost.replays import outlines
from tests.fencepost.suites.made_up_runs import ASKED, Story
from tests.fencepost.suites.team import ANY_TOKEN, TAKEOVER
from tests.fencepost.typed import fencepost, written

CLAIM = "mutual-exclusion"
OPTIONS = checker.Options(promises=checker.Promises.of({"survives": ["restart", "failover", "minority"]}))
STORY = """place: sim
workload:
  steps:
    - {id: own, client: 0, do: acquire}
    - {after: own, client: 1, do: acquire}
"""


def held(fault_until_s=None):
    """Return a history in which a lock is held from 1 s to 1.9 s."""
    story = Story().grant(1, 1, "job")
    return story.fault("kill", 1.1, fault_until_s) if fault_until_s else story


def failing(story, error, client=2, call="acquire"):
    story.call(1500, 5, client, call, {**ASKED, "token": 2}, "fail", key="job", error=error)
    return story


@pytest.mark.parametrize(
    ("broken", "clean", "counts"),
    [
        pytest.param(held(1.2), failing(held(1.2), "held"), True, id="refused"),
        pytest.param(held(1.2), held(1.2).grant(3, 2, "job"), False, id="asked after the lease"),
        pytest.param(held(), held().grant(3, 2, "job"), False, id="the same without a fault"),
        pytest.param(held(1.2), failing(held(1.2), "unavailable"), False, id="an error after the fault"),
        pytest.param(held(2), failing(held(2), "unavailable"), True, id="fails closed during the fault"),
        pytest.param(held(2), failing(held(2), "unavailable").grant(3, 2, "job"), False, id="retried until too late"),
        pytest.param(held(2).failover(1.3), failing(held(2), "unavailable"), False, id="no new leader answered"),
        pytest.param(held(), failing(held(), "not-held", 1, "renew").grant(3, 2, "job"), True, id="told of its loss"),
    ],
)
def test_which_clean_runs_count(broken, clean, counts, tmp_path):
    folder, events = RunFolder(tmp_path), broken.grant(1.5, 2, "job").events()
    bug = repro_file.with_chances(Reproduces((CLAIM,)), checker.check(events, [CLAIM], OPTIONS), events)
    assert bug.across
    folder.repro.write_text(STORY)
    written(folder.history, clean.events())
    outcome = Outcome(read(folder.repro), folder, checker.check(clean.events(), [CLAIM], OPTIONS))
    assert judge(outcome, bug).shown is (Shown.NOTHING if counts else Shown.DID_NOT_HAPPEN)


@pytest.mark.parametrize(
    ("served_s", "server", "asked_s", "answer", "counts"),
    [
        pytest.param(1.25, 7, 1.3, "ok", True, id="kept waiting until the lease ended"),
        pytest.param(1.05, 7, 1.3, "ok", False, id="its node served only before the fault"),
        pytest.param(1.8, 7, 1.3, "ok", False, id="it waited for the election"),
        pytest.param(1.25, 4, 1.3, "ok", False, id="only another node served"),
        pytest.param(1.25, 7, 1.8, "ok", False, id="asked as the lease ended"),
        pytest.param(1.25, 7, 1.3, "info", False, id="never answered"),
    ],
)
def test_a_rival_that_waits_while_the_fault_lasts(served_s, server, asked_s, answer, counts, tmp_path):
    clean = held().fault("pause", 1.1, 3).failover(1.2).grant(served_s, server, "other")
    clean.call(asked_s * 1000, 900, 2, "acquire", {**ASKED, "wait_ms": 2000}, answer, {"token": 9}, key="job")
    written(tmp_path / "history.jsonl", clean.events())
    chances = checker.check(clean.events(), [CLAIM], OPTIONS).chances
    assert fair_replay.missing(CLAIM, ("failover", "pause"), chances)
    assert bool(fair_replay.missing(CLAIM, ("failover", "pause"), chances, tmp_path / "history.jsonl")) is not counts


@pytest.mark.parametrize(
    ("asked_s", "paced", "wait_ms"), [(9, False, 0), (8.2, False, 1500), (2, False, 8000), (9, True, 20_000)]
)
def test_a_story_s_rival_waits_only_as_long_as_its_bug_needed(asked_s, paced, wait_ms, tmp_path):
    take, rival = outlines.TWO_GRANTS
    rival = replace(rival, start_s=asked_s, value=(("lease_ms", 30_000), ("wait_ms", 20_000)))
    outline = replace(
        outlines.OUTLINE, calls=(take, rival), faults=(outlines.fault("pause", "n1", 2, 10),), paced=paced
    )
    story = retold(outline, outlines.scenario(tmp_path, ANY_TOKEN, ""), 1, releases=True)
    assert [dict(step.value)["wait_ms"] for step in story.workload.steps if step.id == "rival"] == [wait_ms]


def test_a_report_records_the_chance_and_an_earlier_one_has_it_in_its_history(tmp_path):
    (tmp_path / "story.yaml").write_text(f"mutant: {ANY_TOKEN}\n{TAKEOVER}")
    fencepost("suite", "story.yaml", cwd=tmp_path)
    (file,) = tmp_path.glob("store/findings/*/repro.yaml")
    story = read(file)
    earlier = replace(story, reproduces=replace(story.reproduces, across=()))
    assert wanted(earlier).across == story.reproduces.across == ("no fault",)
