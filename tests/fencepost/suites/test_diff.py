"""`fencepost diff` compares the bugs of the code that each side tested."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest

from cluster.code_identity import Subject
from fencepost.results.bugs.bug_marks import Basis, Mark
from fencepost.results.bugs.failure import Trigger
from fencepost.results.lock_test import CaseResult, Failure, LockTestResult, State
from fencepost.results.search_figures import SearchFigures
from tests.fencepost.typed import fencepost


def bug(id: str, claim: str, mistake: str, case: str = "release") -> Failure:
    return Failure(claim, None, case, "it failed", (case,), id=id, marks=(Mark(Basis.MISTAKE, mistake),))


UNNOTICED = bug("f0000001", "told", "unnoticed loss", "hold")
BLIND = bug("f0000002", "mutual-exclusion", "blind release")


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def store(version, code, *bugs, cases=("hold", "release"), copy=False, name="night", exit_code=None, **fields):
    """Store a test of a package whose code has the digest `code`, or a suite's `copy` of one of its failures."""
    name = "fuzz" if fields.get("search") else name
    run = Path(f"store/{name}/2026-01-{len([*Path().glob('store/*/*')]) + 1:02}T00-00-00Z")
    run.mkdir(parents=True)
    (run / "scenario.yaml").touch()
    wheel = Subject("wheel", "lease", version, f"{code}{run.name[8:10]}", code_sha256=code).to_dict()
    (run / "versions.json").write_text(json.dumps({"subject": wheel, "components": [wheel]}))
    verdict = "invalid" if bugs else "valid"
    about = {"exit_code": exit_code or int(bool(bugs)), **({"test_failure": {"test": "night/x"}} if copy else {})}
    claims = {one.claim: {"verdict": "invalid", "findings": [{"verdict": "invalid", "message": "x"}]} for one in bugs}
    (run / "results.json").write_text(json.dumps({"verdict": verdict, "run": about, "claims": claims}))
    failed = {name for one in bugs for name in one.cases}
    ran = [CaseResult(name, "", "", State.BROKEN if name in failed else State.HELD) for name in cases]
    if ran and not copy:
        protocol = fields.pop("protocol", {})
        test = LockTestResult(
            "lock", "", verdict, int(bool(bugs)), 1.0, str(run), {}, [*bugs], [], [], protocol, ran, **fields
        )
        (run / "test.json").write_bytes(msgspec.json.encode(test))


def compared() -> tuple[int, dict, list[str]]:
    done = fencepost("diff", "1.0.0", "1.1.0", "--json")
    document = json.loads(done.stdout)
    (row,) = document["rows"]
    return done.returncode, row, document["notes"]


def test_an_abandoned_build_hides_no_regression_and_a_test_counts_once():
    store("1.0.0", "draft", UNNOTICED, BLIND)
    store("1.0.0", "good")
    store("1.0.0", "good")  # another wheel of the same code
    store("1.1.0", "bad", BLIND)
    store("1.1.0", "bad", BLIND, copy=True)
    code, row, notes = compared()
    assert (code, row["change"]) == (1, "got worse")
    assert (row["before"], row["after"]) == ({"violated": 0, "runs": 2}, {"violated": 1, "runs": 1})
    assert len(notes) == 1
    assert "draft" in notes[0]
    assert f"repro {BLIND.id}" in fencepost("diff", "1.0.0", "1.1.0").stdout


@pytest.mark.parametrize(
    ("after", "change", "states"),
    [
        ([UNNOTICED], "as before", {"known"}),
        ([UNNOTICED, BLIND], "got worse", {"known", "new"}),
        ([BLIND], "got worse", {"fixed", "new"}),
        ([], "got better", {"fixed"}),
        ([bug("f0000003", "told", "unnoticed loss")], "as before", {"known"}),
        ([bug("f0000003", "mutual-exclusion", "unnoticed loss")], "got worse", {"new"}),
        ([bug("f0000001", "told", "another mistake", "hold")], "got worse", {"new", "unseen"}),
    ],
)
def test_only_another_mistake_or_a_graver_symptom_is_new(after, change, states):
    store("1.0.0", "a", UNNOTICED)
    store("1.1.0", "b", *after)
    code, row, notes = compared()
    assert (code, row["change"], notes) == (int(change == "got worse"), change, [])
    assert {state for state, bugs in row["bugs"].items() if bugs} == states


@pytest.mark.parametrize(("failed", "passed"), [("hold", "release"), ("cluster.kill", "cluster.kill")])
def test_neither_another_case_nor_one_pass_of_a_cluster_shows_a_fix(failed, passed):
    store("1.0.0", "a", bug("f0000001", "told", "unnoticed loss", failed), cases=[failed])
    store("1.1.0", "b", cases=[passed])
    assert compared()[1]["change"] == "too few runs to say"


def test_a_scenario_that_fails_another_check_got_worse():
    store("1.0.0", "a", UNNOTICED, cases=())
    store("1.1.0", "b", BLIND, cases=())
    assert compared()[0] == 1


SEARCH = SearchFigures(0, 1, 1, 500, 3, 0, 0, 0, {"kill": 3}, {})
RANDOM = Trigger("random faults", fault="random")
RACE = Failure(
    "fencing", None, "", "", ("search.1.1",), trigger=RANDOM, id="f0000004", marks=(Mark(Basis.WEAKNESS, "random"),)
)


def test_a_period_of_the_same_name_shows_no_fix():
    store("1.0.0", "a", RACE, cases=RACE.cases, search=SEARCH)
    store("1.1.0", "b", cases=RACE.cases, search=SEARCH)
    assert compared()[1]["change"] == "too few runs to say"


@pytest.mark.parametrize(("entailed", "entries"), [("random", 1), ("something else", 2)])
def test_a_regression_that_the_search_shows_too_is_one_entry(entailed, entries):
    store("1.0.0", "a")
    store("1.0.0", "a", search=SEARCH)
    store("1.1.0", "b", msgspec.structs.replace(BLIND, marks=(Mark(Basis.ENTAILED, entailed),)))
    store("1.1.0", "b", RACE, cases=RACE.cases, search=SEARCH)
    shown = fencepost("diff", "1.0.0", "1.1.0").stdout
    assert (shown.count("NEW "), RACE.id in shown) == (entries, True)


@pytest.mark.parametrize("side", [0, 1])
@pytest.mark.parametrize(("verdict", "code"), [("unknown", 2), ("valid", 3)])
def test_a_scenario_without_a_verdict_does_not_pass_beside_one_that_has_it(side, verdict, code):
    store("1.0.0", "good")
    store("1.1.0", "bad")
    Path("store/night").rename("store/calm")
    store("1.0.0", "good")
    store("1.1.0", "bad", BLIND)
    results = sorted(Path("store/night").glob("*/results.json"))[side]
    results.write_text(json.dumps({"verdict": verdict, "run": {"exit_code": code}, "claims": {}}))
    done = fencepost("diff", "1.0.0", "1.1.0", "--json")
    document = json.loads(done.stdout)
    assert "as before" in [row["change"] for row in document["rows"]]
    assert done.returncode == 2
    assert document["notes"][-1].startswith("night ")


def test_the_cases_that_replace_a_removed_request_show_a_fix():
    raced = "combined.renew-PEXPIRE.hold-request.longer-lease"
    store("1.0.0", "a", bug("f0000001", "told", "check then act", raced), cases=[raced])
    store("1.1.0", "b", cases=["renew", "renew.EVAL.kill"], protocol={"": ["EVAL"]})
    assert compared()[1]["change"] == "got better"


@pytest.mark.parametrize(("only", "bugs", "code"), [(("renew",), [], 0), (("renew",), [BLIND], 2), ((), [], 2)])
def test_a_replay_that_found_no_request_is_settled_by_the_cases_of_its_call(only, bugs, code):
    store("1.0.0", "a")
    store("1.1.0", "b")
    store("1.0.0", "a", UNNOTICED, cases=(), name="renew.GET.pause")
    store("1.1.0", "b", cases=(), name="renew.GET.pause", exit_code=3)
    store("1.1.0", "b", *bugs, name="test-renew.GET.pause", only=only)
    assert fencepost("diff", "1.0.0", "1.1.0").returncode == code
