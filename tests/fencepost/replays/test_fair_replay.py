"""A clean run counts towards a fix only if the bug had its chance."""

from dataclasses import replace

import pytest

import checker
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import Shown, judge, wanted
from fencepost.runs.analysis import repro_file
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import read
from fencepost.scenario.reproduces import Reproduces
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


def test_a_report_records_the_chance_and_an_earlier_one_has_it_in_its_history(tmp_path):
    (tmp_path / "story.yaml").write_text(f"mutant: {ANY_TOKEN}\n{TAKEOVER}")
    fencepost("suite", "story.yaml", cwd=tmp_path)
    (file,) = tmp_path.glob("store/findings/*/repro.yaml")
    story = read(file)
    earlier = replace(story, reproduces=replace(story.reproduces, across=()))
    assert wanted(earlier).across == story.reproduces.across == ("no fault",)
