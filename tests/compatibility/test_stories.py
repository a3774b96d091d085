"""What 0.2.0 added still works: stories, findings that are replayed, and audits that replay their baseline's bugs."""

import json

import msgspec
import pytest

from fencepost.findings.finding import TrackedBug
from fencepost.gates.audit.baseline import Baseline
from fencepost.results.entries import bug_entry
from fencepost.scenario import reader
from tests.compatibility.commands import fencepost, unpack
from tests.compatibility.interface import contains
from tests.sampling import first_quick

#: A failed `expect`, a lost grant, and a node that did not serve again.
FINDINGS = ["f457b43b", "f70f20d4", "f98787b0"]
EXIT_CODES = [("impatient", 1), ("comeback", 0), ("minority", 1), ("race", 0)]


@pytest.fixture
def project(tmp_path):
    return unpack("91edf6a2", tmp_path) / "stories"


def findings_in(project):
    return sorted(path.parent.name for path in project.glob("store/findings/*/finding.json"))


@pytest.mark.parametrize(("name", "exit_code"), first_quick(EXIT_CODES, 2))
def test_a_story_and_its_stored_run_keep_their_verdict(project, name, exit_code):
    stored = min(project.glob(f"store/{name}/2026-*"))
    assert fencepost("check", stored, cwd=project).returncode == exit_code
    assert fencepost("run", f"{name}.yaml", cwd=project).returncode == exit_code


def test_replayed_findings_and_their_entries_are_read_whole(project):
    assert findings_in(project) == FINDINGS
    for bug in FINDINGS:
        folder = project / "store/findings" / bug
        finding, entries = (json.loads((folder / name).read_text()) for name in ("finding.json", "bugs.json"))
        now = json.loads(msgspec.json.encode([TrackedBug.parse(finding).to_dict(), bug_entry.read(folder)]))
        assert contains(now, [finding, entries]), bug


def test_a_reduced_story_keeps_its_roles_and_its_bug(project):
    story = reader.read(project.parent / "store/findings/fac7bafc/repro.yaml")
    assert (story.roles, story.repeat) == ({"chosen": "one", "other": "one"}, 5)
    assert [fault.fault for fault in story.nemesis] == ["pause", "kill"]
    assert story.reproduces.checks == ("mutual-exclusion",)


@pytest.mark.parametrize("bug", first_quick(FINDINGS, 1))
def test_the_story_of_a_finding_reproduces(project, bug):
    assert fencepost("repro", bug, cwd=project).returncode == 1


@pytest.mark.slow
@pytest.mark.parametrize("option", ["--fail-on=new", "--accepted=accepted.yaml"])
def test_the_findings_of_stories_are_still_known(project, option):
    done = fencepost("suite", "nightly.yaml", option, cwd=project)
    assert (done.returncode, findings_in(project)) == (0, FINDINGS), done.stdout + done.stderr


def test_an_audit_with_replayed_bugs_verifies_and_is_a_baseline(project):
    done = fencepost("audit", "verify", "audit", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    assert set(FINDINGS) <= {report.bug.id for report in Baseline(project / "audit").reports}
