"""What a suite does with findings when storage, announcements or the suite itself fail."""

import json
import shutil
from dataclasses import replace
from datetime import date

import pytest

from fencepost.findings import accepted, storage
from fencepost.findings.finding import Size, SuiteRunCounts, TrackedBug
from fencepost.gates.suites.findings_update import conclude
from fencepost.results.bugs.signature import Signature
from fencepost.results.entries import explanation
from fencepost.runs import runner
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import ScenarioError
from tests.fencepost.suites.calm import CALM
from tests.fencepost.typed import fencepost


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "bad.yaml").write_text(f"mutant: every-node-grants\n{CALM}")
    (tmp_path / "good.yaml").write_text(CALM)


def test_a_finding_that_cannot_be_stored_is_still_reported(tmp_path):
    (tmp_path / "f").touch()
    done = fencepost("suite", "bad.yaml", "-q", "--findings", "f/x", "--markdown", "m.md", "--on-new", "cat > told")
    assert (done.returncode, "bugs cannot be saved" in done.stdout) == (1, True)
    assert all(text in (tmp_path / "m.md").read_text() for text in ("1 new", "cannot be saved"))
    assert json.loads((tmp_path / "told").read_text())["state"] == "new"


@pytest.mark.slow
def test_an_announcement_is_retried_until_it_succeeds(tmp_path):
    for code in (3, 0, 0):
        fencepost("suite", "bad.yaml", "--on-new", f"echo {code} >> told; exit {code}")
    assert (tmp_path / "told").read_text().split() == ["3", "0"]


@pytest.mark.slow
def test_an_interrupted_suite_resumes_and_counts_once(tmp_path, monkeypatch):
    real = runner.run

    def interrupted(scenario, *rest, **options):
        outcome = real(scenario, *rest, **options)
        return replace(outcome, interrupted="SIGINT" if scenario.name == "good" else None)

    command = ["suite", "bad.yaml", "good.yaml", "-j1", "--fail-on", "new", "--on-new", "echo x >> told", "--json"]
    with monkeypatch.context() as patch:
        patch.setattr(runner, "run", interrupted)
        fencepost(*command)
    done = fencepost(*command, "--resume")
    assert (done.returncode, [run["status"] for run in json.loads(done.stdout)["runs"]]) == (1, ["violation", "passed"])
    [finding] = storage.load(tmp_path / "store/findings")
    assert (len(finding.nights), (tmp_path / "told").read_text()) == (1, "x\n")


def test_the_stored_history_gives_the_same_headline(tmp_path):
    fencepost("suite", "bad.yaml")
    [finding] = storage.load(tmp_path / "store/findings")
    told = json.loads(fencepost("explain", f"store/findings/{finding.id}/history.jsonl", "--json").stdout)
    assert told["headline"] == finding.headline


@pytest.mark.slow
def test_a_shorter_example_does_not_replace_one_that_names_the_cause(tmp_path, monkeypatch):
    real = explanation.of_entry
    for changes in ({"has_cause": True, "cited": [1, 2, 3], "headline": "cause"}, {"has_cause": False, "cited": [1]}):
        monkeypatch.setattr(explanation, "of_entry", lambda *given, changes=changes: replace(real(*given), **changes))
        fencepost("suite", "bad.yaml")
    assert [finding.headline for finding in storage.load(tmp_path / "store/findings")] == ["cause"]


@pytest.fixture
def violation(tmp_path):
    """A run's entry, and its finding."""
    [run] = json.loads(fencepost("suite", "bad.yaml", "--json").stdout)["runs"]
    [finding] = storage.load(tmp_path / "store/findings")
    return SuiteRun(tmp_path / "bad.yaml", "bad", Status.VIOLATION, results=run["results"]), finding


def night(tmp_path, entries, *decided, only_new=False):
    listed = {one.signature: one for one in decided}
    return conclude("night", entries, tmp_path / "store/findings", listed, "", only_new=only_new, announce=False)


def test_a_known_overlap_does_not_hide_that_the_lock_also_gets_stuck(tmp_path, violation):
    entry, overlap = violation
    stuck = {"claim": "recovery", "verdict": "invalid", "message": "k1 is stuck", "data": {"kind": "stuck"}}
    claims = {**entry.results["claims"], "recovery": {"verdict": "invalid", "findings": [stuck]}}
    both = [replace(entry, results={**entry.results, "claims": claims})]
    summary, found = night(tmp_path, both, only_new=True)
    [new] = found.new
    assert (summary.exit, new.signature.claim) == (1, "recovery")
    assert "`recovery`" in (tmp_path / f"store/findings/{new.id}/issue.md").read_text()
    assert night(tmp_path, both, only_new=True)[0].exit == 0
    assert night(tmp_path, both, accepted.Accepted(overlap.id, "known"))[0].exit == 1


@pytest.mark.slow
def test_an_acceptance_ends_if_any_run_of_the_fixed_version_shows_the_bug(tmp_path, violation):
    entry, finding = violation
    later = shutil.copytree(entry.folder, tmp_path / "store/bad/later")
    recorded = json.loads((later / "versions.json").read_text())
    recorded["subject"]["version"] = "lockd 99.0"
    (later / "versions.json").write_text(json.dumps(recorded))
    newer = replace(entry, results={**entry.results, "run": {"folder": str(later)}})
    until = accepted.Accepted(finding.id, "known", "99.0")
    assert [night(tmp_path, runs, until)[0].exit for runs in ([entry], [entry, newer], [newer, entry])] == [0, 1, 1]


def accepts(tmp_path, until, version):
    """Use the ID that the finding had before signatures included the library."""
    signature = Signature("mutual-exclusion", "overlap", (), "etcd", "latch via adapter:Adapter")
    finding = TrackedBug(
        signature, "", ("s",), (SuiteRunCounts("t", 1, 1, version, server="etcd 3.4.23"),), Size(1, 0, 2)
    )
    file = tmp_path / "accepted.yaml"
    file.write_text(f"accepted:\n- signature: {replace(signature, library='').id}\n  reason: r\n  until: {until}\n")
    return bool(accepted.of([finding], accepted.load(file), date(2026, 6, 1)))


@pytest.mark.parametrize(
    ("until", "version", "holds"),
    [
        *((day, "latch 1.0", False) for day in ("2020/03/01", "2020-3-1", "2020.03.01", "2020-03-01 12:00:00", "2020")),
        ("2027/03/01", "latch 1.0", True),
        ("8.0", "latch 8.2.1", False),
        ("1.10", "latch2 1.9", True),
        ("v1.2.0", "latch 1.2", False),
        ("1.2", "latch 1.2rc1", False),
        ("2025.3", "latch 2025.2", True),
        ("etcd 3.5", "latch 8.0", True),
        ("2.0", "adapter.py", False),
    ],
)
def test_until_is_a_date_or_a_version_of_the_subject(tmp_path, until, version, holds):
    assert accepts(tmp_path, until, version) is holds


@pytest.mark.parametrize("until", ["01.03.2020", "3/1/2020", "March 2020", "2020-13-45", "next week", "2 weeks"])
def test_an_ambiguous_until_is_refused(tmp_path, until):
    with pytest.raises(ScenarioError, match="YYYY-MM-DD"):
        accepts(tmp_path, until, "latch 1.0")
