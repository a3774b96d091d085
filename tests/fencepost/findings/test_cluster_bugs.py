"""The unsafe bugs of a cluster are told apart by their stories and diagnoses."""

from dataclasses import replace

import pytest
import yaml

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.failure_marks import of_search
from fencepost.findings.sightings import REPLAY
from fencepost.gates.suites.early_filing import EarlyFiling
from fencepost.results.bugs.bug_marks import Basis, Mark, of_diagnosis
from fencepost.results.bugs.same_bug import in_a_replay
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs.analysis import stored_bugs
from fencepost.scenario import read
from fencepost.scenario.replay_code_lookup import stored_compose_file
from tests.fencepost.findings.filed_failures import OVERLAP, built, outcome, replayed
from tests.fencepost.suites.made_up_runs import Story, night

LOST = of_diagnosis(OVERLAP, "lost grant", "")
EARLY = of_diagnosis(OVERLAP, "lease ended early", "")
TOKEN = of_diagnosis("fencing", "token went back", "")
OUTAGE = Mark(Basis.WEAKNESS, "an outage", "held")
DISK = replace(OUTAGE, what="a disk fault")


@pytest.fixture
def searched(failure):
    def make(diagnosis, *marks, build="1"):
        marks = diagnosis, *marks, of_search(diagnosis.call, safety=True)
        return failure("search", *marks, claim=diagnosis.call, faults=("random",), repeatable=False, build=build)

    return make


@pytest.mark.parametrize(
    ("known", "then", "is_new"),
    [
        ([TOKEN], LOST, True),
        ([TOKEN, Mark(Basis.CHECK, OVERLAP)], LOST, True),
        ([LOST], TOKEN, True),
        ([LOST], EARLY, True),
        ([LOST], of_diagnosis("told", "", ""), True),
        ([LOST, Mark(Basis.CHECK, "fencing")], of_diagnosis("fencing", "token went back", "not stored"), True),
        ([LOST, Mark(Basis.CHECK, "fencing")], TOKEN, False),
        ([LOST], of_diagnosis("answers", "lost release", ""), False),
        ([LOST], of_diagnosis("agreement", "replicas diverged", ""), False),
        ([LOST], of_diagnosis(OVERLAP, "", ""), False),
        ([of_diagnosis(OVERLAP, "", "")], LOST, False),
    ],
)
def test_another_diagnosis_in_a_search_is_another_finding(known, then, is_new, searched, tmp_path):
    (first,) = night(tmp_path, searched(*known))[1].new
    both = searched(*known, build="2"), searched(then, build="2")
    assert outcome(tmp_path, *both, accepting=[first.id]) == (is_new, 1 + is_new)
    assert outcome(tmp_path, *both) == (0, 1 + is_new)
    assert read(tmp_path / "findings" / first.id / "repro.yaml").name == "search on 1"


@pytest.mark.parametrize(
    ("situation", "marks", "is_new"),
    [
        ("kill", (OUTAGE, EARLY), True),
        ("isolate", (replace(OUTAGE, call="renewed"), LOST), False),
        ("isolate", (OUTAGE, EARLY), True),
        ("power", (DISK, LOST), True),
    ],
)
def test_cases_on_changed_code(situation, marks, is_new, failure, tmp_path):
    night(tmp_path, failure("kill", OUTAGE, LOST))
    assert outcome(tmp_path, failure(situation, *marks, build="2")) == (is_new, 1 + is_new)


@pytest.mark.parametrize("diagnosis", ["lost grant", ""])
@pytest.mark.parametrize("claim", ["told", "linearizable"])
def test_two_holders_beside_a_known_stale_read_get_their_own_replay(claim, diagnosis, failure, tmp_path):
    stale = failure("read", OUTAGE, of_diagnosis(claim, "stale read", ""), claim=claim, bug="kill")
    night(tmp_path, stale)
    both = failure("kill", OUTAGE, of_diagnosis(OVERLAP, diagnosis, "")), stale
    EarlyFiling(tmp_path / "findings", "").file(both)
    assert outcome(tmp_path, *both) == (1, 2)
    assert {read(file).name for file in tmp_path.glob("findings/*/repro.yaml")} == {"read on 1", "kill on 1"}


@pytest.mark.parametrize(("build", "expected"), [("1", (0, 1)), ("2", (1, 2))])
def test_a_case_shows_a_search_s_bug_only_on_its_build(build, expected, failure, searched, tmp_path):
    night(tmp_path, searched(LOST))
    assert outcome(tmp_path, failure("kill", OUTAGE, LOST, build=build)) == expected


def test_seven_nights_with_two_bugs_that_share_a_case_and_an_id(failure, tmp_path):
    ids, results = {}, []
    for build, bugs in enumerate(["", "a", "a", "ab", "b", "b", "ab"]):
        options = {"bug": "kill", "build": str(build)}
        runs = [built(Story().run(tmp_path), str(build))]
        if "a" in bugs:
            runs.append(failure("kill", OUTAGE, LOST, **options))
        if bugs == "ab":
            runs.append(failure("held", OUTAGE, replace(LOST, call="fencing"), claim="fencing", **options))
        if "b" in bugs:
            runs += [failure("kill", OUTAGE, TOKEN, claim=claim, **options) for claim in (OVERLAP, "fencing")]
        replays = {
            name: replayed(tmp_path, str(build), reproduced=bug in bugs, passed=bug not in bugs)
            for bug, name in ids.items()
        }
        for confirmed in range(len(runs)):
            EarlyFiling(tmp_path / "findings", "", replays).file(runs[: confirmed + 1])
        summary, found = night(tmp_path, *runs, only_new=True, replays=replays)
        for finding in found.new:
            ids.setdefault(bugs[-1], finding.id)
        results.append((summary.exit, len(found.known), len(found.fixed)))
    assert results == [(0, 0, 0), (1, 1, 0), (0, 1, 0), (1, 2, 0), (0, 2, 1), (0, 2, 0), (1, 2, 0)]


@pytest.mark.parametrize(
    ("claim", "known", "shown", "is_same"),
    [
        (OVERLAP, "lost grant", "token went back", False),
        (OVERLAP, "lost grant", "lease ended early", False),
        ("fencing", "lost grant", "token went back", True),
        ("fencing", "token went back", "lost grant", True),
        (OVERLAP, "lost grant", "", True),
        (OVERLAP, "", "lost grant", True),
    ],
)
def test_a_replay_that_violates_the_same_check(claim, known, shown, is_same):
    assert in_a_replay(BugEntry(claim, "", diagnosis=known), [claim], [BugEntry(claim, "", diagnosis=shown)]) is is_same


def test_what_outlives_a_fix_was_another_bug(failure, tmp_path):
    (first,) = night(tmp_path, failure("kill", OUTAGE, LOST), failure("power", DISK, LOST, bug="kill"))[1].new
    rest = failure("power", DISK, LOST, build="2")
    _, found = night(tmp_path, rest, replays={first.id: replayed(tmp_path, "2", passed=True)})
    assert ([bug.id for bug in found.fixed], [bug.signature.situation for bug in found.new]) == ([first.id], ["power"])
    assert outcome(tmp_path, rest) == (0, 2)


def test_an_example_that_misses_its_bug_is_replaced_but_kept(failure, tmp_path):
    (first,) = night(tmp_path, failure("kill", OUTAGE, LOST))[1].new
    for build in "23":
        replays = {first.id: replayed(tmp_path, build, passed=True)}
        assert not night(tmp_path, failure("kill", OUTAGE, LOST, build=build), replays=replays)[1].fixed
    stored = tmp_path / "findings" / first.id
    assert [read(folder / "repro.yaml").name for folder in (stored / "first", stored)] == ["kill on 1", "kill on 3"]


@pytest.mark.parametrize(("story", "expected"), [(Story.overlap, (0, 1)), (Story.stale_token, (1, 2))])
def test_another_bug_in_a_replay_is_new_unless_a_finding_explains_it(story, expected, failure, tmp_path):
    (known,) = night(tmp_path, failure("kill", OUTAGE, LOST))[1].new
    run = built(story(Story(), 1).run(tmp_path), "2")
    run.results["run"][REPLAY] = "f0000000"
    assert outcome(tmp_path, run, accepting=[known.id], only_new=False) == expected


@pytest.mark.parametrize(
    ("change", "fixed"),
    [
        ({"x-image-id": "sha256:2", "image": "mine:2"}, False),
        ({"environment": {"SYNC": "1"}}, True),
        ({"x-mounted-files": {"/server.py": "2"}}, True),
    ],
)
def test_a_container_s_settings_are_part_of_its_code(change, fixed, failure, tmp_path):
    broken, replay = failure("kill"), replayed(tmp_path, "1", passed=True)
    service = {"image": "mine:1", "x-image-id": "sha256:1", "x-mounted-files": {"/server.py": "1"}}
    (bug,) = stored_bugs.read(RunFolder(broken.folder))
    for run, own in ((RunFolder(bug.folder), service), (replay.run.run, service | change)):
        stored_compose_file(run).parent.mkdir(parents=True)
        stored_compose_file(run).write_text(yaml.safe_dump({"services": {"n1": own}}))
    (finding,) = night(tmp_path, broken)[1].new
    assert bool(night(tmp_path, replays={finding.id: replay})[1].fixed) is fixed
