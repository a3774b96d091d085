"""`fencepost test` against a real Redis, as a user runs it."""

import json
import subprocess
import sys

import pytest
from junitparser import JUnitXml

import checker
from fencepost.scenario.adapters import SHIPPED
from tests.fencepost.locktest.guide_example import EXAMPLE
from tests.fencepost.typed import fencepost

PLANTED = (SHIPPED / "planted.py").read_text()
LATE_DELETE = "release.DEL.hold-request"


def call(folder, *words, module="fencepost"):
    return subprocess.run(
        [sys.executable, "-m", module, *words], cwd=folder, capture_output=True, text=True, check=False
    )


def result_of(folder, *words):
    done = call(folder, "test", "--json", *words)
    assert done.stdout, done.stderr
    result = json.loads(done.stdout)
    stored = json.loads((folder / result["folder"] / "results.json").read_text())
    assert done.returncode == result["exit_code"] == stored["run"]["exit_code"]
    return result


@pytest.mark.live
@pytest.mark.slow
def test_a_race_is_named_reported_explained_and_reproduced(tmp_path):
    (tmp_path / "mine.py").write_text(PLANTED)
    result = result_of(tmp_path, "mine:GetThenDelete", "-k", LATE_DELETE, "--lease=6s", "--junit=junit.xml")
    (failure,) = result["failures"]
    assert (result["exit_code"], failure["claim"], failure["request"]) == (1, "mutual-exclusion", "DEL in release")
    (frame,) = failure["source"]["frames"]
    assert (frame["file"], failure["mistake"]["name"]) == ("mine.py", "check then act")
    assert "redis.get(lock[0]) == lock[1] and" in PLANTED.splitlines()[frame["line"] - 1]
    assert result["protocol"]["releasing"] == ["GET", "DEL"]
    states = [result["guarantees"][row]["mutual-exclusion"] for row in ("no fault", "request delayed", "reply lost")]
    assert states == ["held", "broken", "not exercised"]
    (suite,) = JUnitXml.fromfile(str(tmp_path / "junit.xml"))
    assert [case.name for case in suite if case.result] == [LATE_DELETE]
    run = tmp_path / result["folder"] / failure["folder"]
    for text in (
        fencepost("explain", cwd=tmp_path).stdout,
        *((one / "report.html").read_text() for one in (run, run.parents[1])),
    ):
        assert "DEL (delayed until" in text
    assert "redis.delete(key)" in (run.parents[1] / "report.html").read_text()  # from the manual
    assert f"such as store/latest/{failure['folder']}" in fencepost("check", "store/latest", cwd=tmp_path).stderr
    (tmp_path / "mine.py").unlink()
    assert call(run, "repro", "repro.yaml").returncode == 1


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.smoke
def test_a_whole_test_finds_the_race_and_nothing_else(tmp_path):
    result = result_of(tmp_path, "planted:GetThenDelete")
    assert [(one["claim"], one["request"]) for one in result["failures"]] == [("mutual-exclusion", "DEL in release")]
    assert result["exit_code"] == 1
    rows = {row: claims["mutual-exclusion"] for row, claims in result["guarantees"].items()}
    assert {rows[row] for row in ("no fault", "reply lost", "contention", "client killed", "server restart")} == {
        "held"
    }


@pytest.mark.live
@pytest.mark.slow
def test_a_fix_that_changes_the_requests_is_judged_by_the_whole_test(tmp_path):
    (tmp_path / "mine.py").write_text(PLANTED)
    result = result_of(tmp_path, "mine:GetThenDelete", "-k", "release.")
    (tmp_path / "mine.py").write_text(f"{PLANTED}\n\nclass GetThenDelete(Correct):\n    pass\n")
    case = call(tmp_path, "repro", f"{result['folder']}/cases/{LATE_DELETE}/repro.yaml", "--bisect")
    assert (case.returncode, case.stdout.splitlines()[-1].startswith("VALID: fixed")) == (0, True), case.stdout
    assert call(tmp_path, "repro", f"{result['folder']}/repro.yaml", "--bisect").returncode == 0


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.release
def test_a_correct_release_survives_every_fault(tmp_path):
    result = result_of(tmp_path, "planted:Correct", "-k", "release.EVAL")
    assert result["exit_code"] == 0, result
    assert [case["state"] for case in result["cases"] if case["name"].startswith("release.")] == ["held"] * 8


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("method", "code"), [("take", 3), ("release", 1), ("__init__", 255)])
def test_an_adapter_that_always_raises_does_not_pass(method, code, tmp_path):
    (tmp_path / "mine.py").write_text(f"{PLANTED}\nclass Mine(Correct):\n def {method}(*_): raise KeyError('<b>typo')")
    result = result_of(tmp_path, "mine:Mine")
    assert result["exit_code"] == code
    assert "<b>typo" in json.dumps(result["failures"] if code == 1 else result["problems"])
    assert "<b>typo" not in (tmp_path / result["folder"] / "report.html").read_text()


FALLBACK = """
class Fallback(Correct):
    def release(self, lock):
        try:
            return super().release(lock)
        except redis.ConnectionError:
            return bool(self.redis.delete(lock[0]))
"""


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("adapter", "causes"),
    [
        ("Fallback", [("mutual-exclusion", "DEL in release")]),
        ("SwallowsReleaseError", [("answers", "EVAL fab5 in release")]),
        ("Correct", []),
    ],
)
def test_a_mishandled_release_after_expiry_is_found_and_named(adapter, causes, tmp_path):
    (tmp_path / "mine.py").write_text(PLANTED + FALLBACK)
    result = result_of(tmp_path, f"mine:{adapter}", "-k", "late-release-*.drop-request.nothing")
    assert [(failure["claim"], failure["request"]) for failure in result["failures"]] == causes
    assert result["guarantees"]["request lost"][causes[0][0] if causes else "mutual-exclusion"] == (
        "broken" if causes else "held"
    )


USES = """
class Stem(Correct):
    def acquire(self, key, *limits):
        return super().acquire(key.partition(".")[0], *limits)

class WholeSeconds(Correct):
    def take(self, key, owner, ms):
        return self.redis.set(key, owner, nx=True, ex=ms / 1000 if ms % 1000 else ms // 1000)

class Open(Correct):
    def take(self, key, owner, ms):
        return self.redis.set(key, owner, px=ms)

class Salted(Correct):
    def acquire(self, key, *limits):
        return super().acquire(str(hash(key)), *limits)

class ConnectsAtOnce(Correct):
    def open(self):
        self.redis.ping()

class CannotRestart(Correct):
    def __init__(self, server):
        super().__init__(server)
        self.name, self.registered = server.folder + server.client, False
    def take(self, *lock):
        self.registered = self.registered or self.redis.setnx(self.name, 1)
        return self.registered and super().take(*lock)

class ReleasesLast(Correct):
    last = None
    def acquire(self, *arguments):
        lock = super().acquire(*arguments)
        self.last = lock or self.last
        return lock
    def release(self, lock):
        return super().release(self.last)

class Lock:
    held = False
    def __init__(self, *arguments):
        self.client, *self.arguments = arguments
    def __enter__(self):
        self.held = self.held or self.client.acquire(*self.arguments)
        return bool(self.held)
    def __exit__(self, *_):
        if self.held and (self.client.release(self.held) or self.client.forgets):
            self.held = False

class Forgets:
    server = "redis"
    packages = ["redis==5.3.1"]
    unpromised = ["answers"]
    forgets = True
    def __init__(self, server):
        self.client = Correct(server)
        self.client.forgets = self.forgets
    def lock(self, *arguments):
        return Lock(self.client, *arguments)

class Remembers(Forgets):
    forgets = False
"""


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "only", "broken"),
    [
        ("Stem", "names-", ["names-dot"]),
        ("Salted", "separate-", ["separate-processes"]),
        ("ReleasesLast", "two-locks-outer", ["two-locks-outer"]),
        ("Correct", "two-locks", []),
        ("Remembers", "reuse-after", ["reuse-after-loss"]),
        ("Forgets", "reuse-after", []),
        ("WholeSeconds", "release.*.timeout", []),
    ],
)
def test_only_the_case_about_a_mistake_fails(name, only, broken, tmp_path):
    (tmp_path / "mine.py").write_text(PLANTED + USES)
    result = result_of(tmp_path, f"mine:{name}", "-k", only)
    assert [case for failure in result["failures"] for case in failure["cases"]] == broken
    assert result["exit_code"] == len(broken), result


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("name", "processes"), [("Correct", {0, 1, 2}), ("ConnectsAtOnce", {0, 1, 2, 3})])
def test_a_case_ends_with_a_grant_to_a_client_that_connected_after_its_fault(name, processes, tmp_path):
    (tmp_path / "mine.py").write_text(PLANTED + USES)
    result = result_of(tmp_path, f"mine:{name}", "-k", case := "release.EVAL*.hold-reply")
    history = checker.read(next((tmp_path / result["folder"]).glob(f"cases/{case}/history.jsonl")))
    assert {one.process for one in history.operations if (one.f, one.outcome) == ("acquire", "ok")} == processes


@pytest.mark.live
@pytest.mark.slow
def test_a_lock_that_shuts_out_a_restarted_client_fails(tmp_path):
    (tmp_path / "mine.py").write_text(PLANTED + USES)
    result = result_of(tmp_path, "mine:CannotRestart", "-k", "nested")
    assert (result["exit_code"], {one["claim"] for one in result["failures"]}) == (1, {"available"})


@pytest.mark.live
@pytest.mark.slow
def test_no_fault_is_blamed_for_a_lock_that_excludes_no_client(tmp_path):
    (tmp_path / "mine.py").write_text(PLANTED + USES)
    result = result_of(tmp_path, "mine:Open")
    assert (result["exit_code"], len(result["failures"])) == (1, 1)
    assert result["failures"][0]["trigger"]["situation"].startswith("no fault")
    assert {case["fault"] for case in result["cases"]} <= {"no fault", "client killed"}  # one trace kills a client


@pytest.mark.live
@pytest.mark.slow
def test_a_selection_that_matches_nothing_does_not_pass(tmp_path):
    assert result_of(tmp_path, "planted", "-k", "no-such-case")["exit_code"] == 3


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("name", "code"), [("GetThenDelete", 1), ("Correct", 3)])
def test_the_manuals_scenario_needs_the_request_that_it_names(name, code, tmp_path):
    (tmp_path / "my.yaml").write_text(EXAMPLE.replace("GetThenDelete", name))
    assert call(tmp_path, "run", "my.yaml").returncode == code


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.release
def test_a_suite_tracks_each_failure_as_a_finding(tmp_path):
    (tmp_path / "mine.py").write_text(f"{PLANTED}\nclass Mine(GetThenDelete, RetriesBlindly): ...")
    (tmp_path / "my.yaml").write_text(f"library: mine:Mine\ntest: {{only: [{LATE_DELETE}, acquire.SET.drop-reply]}}")
    done = call(tmp_path, "suite", "my.yaml", "--json")
    assert [run["status"] for run in json.loads(done.stdout)["runs"]] == ["violation"] * 2, done.stderr
    assert len(list(tmp_path.rglob("finding.json"))) == 2


@pytest.mark.live
@pytest.mark.slow
def test_the_pytest_fixture_fails_only_a_broken_lock(tmp_path):
    (tmp_path / "test_mine.py").write_text("""
import fcntl, pytest, time

class Exclusive:
    server = "files"
    mode = fcntl.LOCK_EX
    promises = {"lease": "session"}
    def __init__(self, server):
        self.folder = server.folder
    def acquire(self, key, lease_s, wait_s):
        file = open(f"{self.folder}/{key}", "w")
        for _ in range(1 + int(10 * wait_s)):
            try:
                return fcntl.flock(file, self.mode | fcntl.LOCK_NB) or file
            except BlockingIOError:
                time.sleep(0.1)
    def release(self, file):
        file.close()

class Shared(Exclusive):
    mode = fcntl.LOCK_SH

@pytest.mark.parametrize("lock", [Exclusive, Shared])
def test_lock(fencepost_test, lock):
    fencepost_test(lock, only=["holder-killed"])
""")
    output = call(tmp_path, module="pytest").stdout
    assert "1 failed, 1 passed" in output
    assert "1. Two holders" in output


@pytest.mark.live
@pytest.mark.slow
def test_a_refused_test_leaves_no_earlier_report(tmp_path):
    for kind in (kinds := ("junit", "html", "markdown")):
        (tmp_path / kind).write_text("passed")
    assert call(tmp_path, "test", "no_such_lock", *(f"--{kind}={kind}" for kind in kinds)).returncode == 254
    assert not any((tmp_path / kind).exists() for kind in kinds)
