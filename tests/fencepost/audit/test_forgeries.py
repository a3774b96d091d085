"""`audit verify` notices each forged field, even with fresh checksums, and accepts what an honest audit may have."""

import json
import shutil
from contextlib import contextmanager
from dataclasses import replace

import msgspec
import pytest

from checker import verifier
from checker.certificates.write import seal
from cluster import systems
from cluster.code_identity import Subject
from fencepost.gates.audit import checksums, verification
from fencepost.gates.audit.fault_table import RULES, FaultTable
from tests.fencepost.typed import fencepost

SCENARIO = """
place: sim
nodes: 3
time_limit: 2s
workload: {kind: mutex, clients: 3, keys: 1, rate: 6/s, lease: 1s, hold: 50ms..100ms}
checks: [mutual-exclusion]
"""


@pytest.fixture(scope="module")
def honest(tmp_path_factory):
    """An audit with a `good` and a `bad` run."""
    folder = tmp_path_factory.mktemp("honest")
    (folder / "good.yaml").write_text(f"name: good{SCENARIO}")
    (folder / "bad.yaml").write_text(f"name: bad\nmutant: every-node-grants{SCENARIO}")
    subject = systems.create("lockd").source_folder
    fencepost("audit", "good.yaml", "bad.yaml", "--subject", subject, "--out", "audit", "--jobs", "1", cwd=folder)
    for nodes in folder.glob("audit/runs/*/*/nodes"):  # the verdicts then rest on the histories alone
        shutil.rmtree(nodes)
    for page in folder.rglob("*.html"):  # searching them for secrets takes time
        page.unlink()
    return folder / "audit"


@contextmanager
def edited(file):
    content = json.loads(file.read_text())
    yield content
    file.write_text(json.dumps(content))


class Copy:
    """An audit to edit."""

    def __init__(self, folder):
        self.folder = folder
        self.statement = json.loads((folder / "statement.json").read_text())
        self.predicate = self.statement["predicate"]
        self.listed = {run["name"]: run for run in self.predicate["runs"]}
        assert {name: run["status"] for name, run in self.listed.items()} == {"good": "passed", "bad": "violation"}

    def run(self, name):
        return self.folder / "runs" / self.listed[name]["folder"]

    def add_run(self, like, **ending):
        """Store a further run, which the statement does not list."""
        run = shutil.copytree(self.run(like), self.folder / "runs" / f"extra-{like}" / self.run(like).name)
        with edited(run / "results.json") as results:
            results["run"] |= ending
        return run

    def add_earlier_bug(self, fate, *runs):
        folders = [str(run.relative_to(self.folder / "runs")) for run in runs]
        bug = {"id": "f1", "sentence": "Two holders", "scenario": "good", "build": "old", "fate": fate, "runs": folders}
        self.predicate["earlierBugs"].append(bug)

    def end(self, name, **ending):
        with edited(self.run(name) / "results.json") as results:
            results["run"] |= ending

    def state_chances(self, like):
        with edited(self.run("good") / "results.json") as results:
            results["chances"]["kill"] = results["chances"][like]

    def prove(self, proofs_of):
        file = self.run("good") / checksums.PROOF
        certificate = verifier.load(file)
        file.write_bytes(msgspec.json.encode(seal(msgspec.structs.replace(certificate, proofs=proofs_of(certificate)))))

    def swap_the_history_and_drop_its_proof(self):
        shutil.copy(self.run("bad") / "history.jsonl", self.run("good"))
        (self.run("good") / checksums.PROOF).unlink()

    def drop_the_violated_check(self):
        file = self.run("bad") / "run.json"
        file.write_text(file.read_text().replace("mutual-exclusion", "linearizable"))

    def call_the_violation_a_doubt(self):
        """Store what an earlier release did, whose rules left the overlap undecided."""
        file = self.run("bad") / "results.json"
        file.write_text(file.read_text().replace('"invalid"', '"unknown"'))
        (self.run("bad") / checksums.PROOF).unlink()
        self.listed["bad"]["status"] = "unknown"
        self.uncount_promises()
        del self.predicate["promises"]

    def uncount_promises(self):
        for name in self.listed:
            with edited(self.run(name) / "results.json") as results:
                for counts in results["chances"].values():
                    del counts["promises"]

    def state_a_tested_promise(self):
        with edited(self.run("good") / "results.json") as results:
            results["chances"]["no fault"]["promises"]["expiry"] = 1

    def verify(self, **options):
        self.predicate["configuration"][0]["digest"]["sha256"] = checksums.write_sums(self.folder)
        (self.folder / "statement.json").write_text(json.dumps(self.statement))
        return verification.verify(self.folder, **options)


@pytest.fixture
def audit(honest, tmp_path):
    return Copy(shutil.copytree(honest, tmp_path / "audit"))


def stating(**fields):
    return lambda audit: audit.predicate.update(fields)


def replayed(fate, *names):
    return lambda audit: audit.add_earlier_bug(fate, *map(audit.run, names))


#: Each edit, with a word of the problem that it must cause.
FORGED = {
    "result": (stating(result="PASSED"), "its result"),
    "passed tests": (stating(passedTests=["bad", "good"]), "passedTests"),
    "warned tests": (stating(warnedTests=["bad"]), "warnedTests"),
    "failed tests": (stating(failedTests=[]), "failedTests"),
    "open bugs": (stating(openBugs=["bad"]), "openBugs"),
    "required faults": (stating(basicFaultsNotRun=[]), "basicFaultsNotRun"),
    "table": (lambda audit: audit.predicate["faults"].update(partitions={"times": 1}), "its faults"),
    "scope": (stating(tests=[{"name": "good", "filter": [], "cases": 90}]), "filters"),
    "no list of runs": (stating(runs=None), "list of runs"),
    "subject": (lambda audit: audit.statement["subject"][0].update(digest={"sha256": "0"}), "subjectTied"),
    "second subject": (
        lambda audit: audit.statement["subject"].append({"name": "other", "digest": {"sha256": "0"}}),
        "no run tested",
    ),
    "status": (lambda audit: audit.listed["bad"].update(status="passed"), "says passed"),
    "omitted run": (lambda audit: audit.predicate["runs"].remove(audit.listed["bad"]), "omits"),
    "deleted run": (lambda audit: shutil.rmtree(audit.run("good")), "says passed"),
    "deleted results": (lambda audit: (audit.run("good") / "results.json").unlink(), "says passed"),
    "pass of a failed harness": (lambda audit: audit.end("good", failure="no disk", exit_code=255), "says passed"),
    "omitted harness failure": (lambda audit: audit.add_run("good", failure="no disk", exit_code=255), "omits"),
    "history": (lambda audit: shutil.copy(audit.run("bad") / "history.jsonl", audit.run("good")), "cannot be verified"),
    "history without a certificate": (Copy.swap_the_history_and_drop_its_proof, "says passed"),
    "checks": (Copy.drop_the_violated_check, "certificate"),
    "chances": (lambda audit: audit.state_chances(like="no fault"), "chances"),
    "row of a promise": (lambda audit: audit.predicate["promises"][-1].update(result="passed"), "its promises"),
    "promises that no run lists": (Copy.uncount_promises, "its promises"),
    "chances of a promise": (Copy.state_a_tested_promise, "tested expiry"),
    "violation as a doubt": (Copy.call_the_violation_a_doubt, "says unknown"),
    "fixed without a replay": (replayed("fixed"), "says fixed"),
    "fixed with a lost replay": (lambda audit: audit.add_earlier_bug("fixed", audit.folder / "runs/a/b"), "says fixed"),
    "fixed despite a violation": (replayed("fixed", "good", "bad"), "says fixed"),
    "reproduced by a pass": (replayed("reproduced", "good"), "says reproduced"),
    "violation hidden in a replay": (lambda audit: audit.add_earlier_bug("not seen", audit.add_run("bad")), "omits"),
}
HONEST = {
    "unchanged": stating(),
    "no table, as in earlier formats": stating(faults=None, faultRules=1),
    "fixed": lambda audit: audit.add_earlier_bug("fixed", audit.add_run("good")),
    "reproduced": replayed("reproduced", "good", "bad"),
    "retried run": lambda audit: audit.add_run("good", interrupted="SIGINT"),
    "run that never ended": lambda audit: (audit.add_run("good") / "results.json").unlink(),
    "violation before a harness failure": lambda audit: audit.end("bad", failure="no disk"),
    "run that recorded no version": lambda audit: (
        audit.add_run("good", interrupted="SIGINT") / "versions.json"
    ).unlink(),
    "no certificate": lambda audit: (audit.run("good") / checksums.PROOF).unlink(),
    "proof of an unknown check": lambda audit: audit.prove(
        lambda own: {**own.proofs, "fair": own.proofs["mutual-exclusion"]}
    ),
}


@pytest.mark.parametrize("field", FORGED)
def test_a_forged_field_is_noticed(audit, field):
    forge, word = FORGED[field]
    forge(audit)
    assert word in "\n".join(audit.verify().problems)


@pytest.mark.parametrize("variant", HONEST)
def test_an_honest_audit_verifies(audit, variant):
    HONEST[variant](audit)
    found = audit.verify()
    assert (found.problems, found.result) == ([], "FAILED")


def test_an_audit_of_earlier_rules_keeps_their_doubt(audit):
    audit.call_the_violation_a_doubt()
    audit.predicate.update(faultRules=RULES - 1, faults=None)
    assert audit.verify().problems == []


def test_a_run_that_could_not_start_needs_no_directory_and_no_history(audit):
    audit.predicate["runs"].append({"name": "bad", "folder": None, "status": "harness", "planted": False})
    audit.end("bad", failure="no disk", exit_code=255)
    audit.listed["bad"]["status"] = "harness"
    audit.predicate.update(faults=None, subjectTied=False)
    (audit.run("bad") / "history.jsonl").write_text("cut off")
    assert audit.verify().problems == []


def test_a_registry_digest_of_another_image_is_no_name_of_the_subject():
    audited = Subject("image", "lock", sha256="a", repo_digests=("lock@sha256:own",))
    server = replace(audited, sha256="b", repo_digests=("redis@sha256:other",))
    assert verification.unsupported_subjects(["a", "own"], [audited, server]) == []
    assert verification.unsupported_subjects(["a", "other"], [audited, server])


def test_a_changed_history_is_not_judged(audit):
    audit.verify()
    (audit.run("good") / "history.jsonl").write_text("cut off")
    [problem] = verification.verify(audit.folder).problems
    assert problem.endswith("was changed")


@pytest.mark.parametrize(("artefact", "matches"), [(systems.create("lockd").source_folder, True), (__file__, False)])
def test_only_the_audited_artefact_matches(audit, artefact, matches):
    assert (audit.verify(artefact=str(artefact)).mismatch is None) == matches


@pytest.mark.parametrize(
    ("rules", "missing", "result"),
    [(1, ["partitions"], "WARNED"), (1, [], "PASSED"), (RULES, ["partitions"], "PASSED")],
)
def test_a_pass_under_earlier_rules_is_a_warning_if_it_lacks_a_fault(audit, monkeypatch, rules, missing, result):
    monkeypatch.setattr(FaultTable, "missing", lambda _: missing)
    audit.predicate.update(result="PASSED", faultRules=rules)
    assert audit.verify().result == result


@pytest.mark.parametrize("rules", [1, RULES])
def test_only_earlier_rules_may_have_required_other_faults(audit, rules):
    audit.predicate["basicFaultsNotRun"].insert(0, "failovers")
    audit.predicate["faultRules"] = rules
    assert any("basicFaultsNotRun" in problem for problem in audit.verify().problems) == (rules == RULES)


def test_it_says_what_it_could_not_check(audit):
    audit.predicate["untested"] = ["good: no case ran for: power"]
    facts = audit.verify().facts
    assert dict(facts)["signer"].startswith("none")
    assert "power" not in str(facts), "a test's gaps are read from its run"
