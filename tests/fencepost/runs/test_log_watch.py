"""Lines that match `fail_on_log` fail a run, and each message is one bug."""

import asyncio
import json

import pytest

import checker
from checker import Verdict
from checker.history import Recorder
from checker.recordings.logs import field_map
from cluster import log_patterns, redaction
from cluster.errors import PlaceError
from cluster.libraries import adapter_metadata
from cluster.places.processes import log_limits
from cluster.places.processes.node_log import NodeLog
from cluster.registry import UnknownNameError
from fencepost.results.bugs import same_bug, violations
from fencepost.results.entries import bug_entry
from fencepost.runs.log_watch import MESSAGES_PER_PATTERN_MAX, LogWatch
from fencepost.scenario import ScenarioError, load
from tests.fencepost.typed import fencepost

SCENARIO = """
place: sim
nodes: 3
time_limit: 4s
workload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 2s, hold: 10ms}
nemesis: [{fault: kill, target: leader, at: 1s, for: 2s}]
fail_on_log: %s
"""


class Logs:
    def __init__(self, **texts):
        self.texts, self.nodes = texts, tuple(texts)

    async def read_log(self, node, offset):
        if self.texts[node] is None:
            raise PlaceError("its host is down")
        return self.texts[node][offset:].encode(), len(self.texts[node])


def judged(watch, during=lambda: None):
    recorder, events = Recorder(lambda: 0), []

    async def run():
        async with watch.recording(lambda *fields, **named: events.append(recorder.append(*fields, **named))):
            during()

    asyncio.run(run())
    return checker.check(events, ["mutual-exclusion"]).claims["logs"]


@pytest.mark.parametrize(
    ("alpha", "beta", "verdict", "findings"),
    [
        ("fine\n", "", Verdict.VALID, 0),
        ("", "", Verdict.NOT_JUDGED, 0),
        ("fine\n", None, Verdict.UNKNOWN, 1),
        ("BUG: gap\n", None, Verdict.INVALID, 2),
        ("\x1b[31mBUG\x1b[0m: without a line break", "", Verdict.INVALID, 1),
        ("Dec BUG: gap at 7 from beta\n", "Jan BUG: gap at 0x1f from alpha\n", Verdict.INVALID, 1),
        ("BUG: gap\nBUG: two leaders\nBUG: gap\n", "", Verdict.INVALID, 2),
        ("mismatch in red\nmismatch in blue\n", "", Verdict.INVALID, 1),
    ],
)
def test_each_message_is_one_finding(alpha, beta, verdict, findings):
    result = judged(LogWatch(Logs(alpha=alpha, beta=beta), ["BUG:", "(?P<message>mismatch) in"]))
    assert (result.verdict, len(result.findings)) == (verdict, findings)


def test_a_flood_hides_no_other_pattern():
    flood = "".join(f"BUG: {'x' * length}\n" for length in range(50))
    findings = judged(LogWatch(Logs(n1=f"{flood}mismatch\n"), ["BUG:", "mismatch"])).findings
    assert (len(findings), findings[-1].data["kind"]) == (MESSAGES_PER_PATTERN_MAX + 1, "mismatch")


def test_a_line_between_two_runs_fails_only_the_next():
    logs = Logs(n1="")
    watch, verdicts = LogWatch(logs, ["BUG"]), []
    for line in ("fine\n", "BUG\n", "fine\n", "BUG\n"):
        logs.texts["n1"] += line
        verdicts.append(judged(watch).verdict)
    assert verdicts == [Verdict.VALID, Verdict.INVALID] * 2


@pytest.mark.parametrize("pattern", ["BUG", "horse"])
def test_no_part_of_a_secret_is_recorded(pattern):
    redaction.register("correct-horse-7-staple")
    [finding] = judged(LogWatch(Logs(n1="BUG: correct-horse-7-staple\n"), [pattern])).findings
    assert "staple" not in repr(finding)


@pytest.mark.parametrize("patterns", ['["("]', '["BUG|"]', '[["BUG"]]'])
def test_a_bad_pattern_is_refused(patterns, tmp_path):
    (tmp_path / "s.yaml").write_text(SCENARIO % patterns)
    with pytest.raises(ScenarioError, match=":7: fail_on_log"):
        load(tmp_path / "s.yaml")
    (tmp_path / "mine.py").write_text(f"class Mine:\n    fail_on_log = {patterns}\n    def lock(self): ...")
    with pytest.raises(UnknownNameError, match="fail_on_log"):
        adapter_metadata.find("mine", [tmp_path])


@pytest.mark.live
@pytest.mark.slow
def test_each_message_has_its_entry_its_id_and_its_replay(tmp_path):
    (tmp_path / "s.yaml").write_text(SCENARIO % '["role=leader term=[2-9]", "event=started term=[1-9]"]')
    run, ids = tmp_path / "store/latest", []
    for seed in "12":
        assert fencepost("run", "s.yaml", "--seed", seed, cwd=tmp_path).returncode == 1
        results, events = json.loads((run / "results.json").read_text()), checker.read(run / "history.jsonl").events
        ids.append({found.signature.id for found in violations.of_run(results, events, "lockd", "")})
    assert (len(ids[0]), ids[0]) == (2, ids[1])
    first, second = bug_entry.read(run)
    assert "killed" in second.when
    assert [same_bug.in_a_replay(known, ["logs"], [first]) for known in (first, second)] == [True, False]
    assert fencepost("repro", run.resolve() / "repro.yaml", cwd=tmp_path).returncode == 1
    (tmp_path / "s.yaml").write_text(SCENARIO % "Traceback")
    assert fencepost("run", "s.yaml", cwd=tmp_path).returncode == 0


class LimitedLog:
    nodes = ("n1",)

    def __init__(self, folder):
        self.log = NodeLog(folder / "node.log")

    async def read_log(self, node, offset):
        return self.log.read(offset)

    def flood(self, message):
        for number in range(300):
            self.log.append(f"level=info msg={message if number == 200 else 'applied'} index={number}\n".encode())


class WatchedLog(LimitedLog):
    def watch_log(self, node, pattern, select):
        self.log.watch(pattern, select)


@pytest.mark.parametrize(
    ("place", "message", "verdict"),
    [
        (WatchedLog, "diverged", Verdict.INVALID),
        (WatchedLog, "stored", Verdict.VALID),
        (LimitedLog, "diverged", Verdict.UNKNOWN),
    ],
)
def test_the_rate_limit_hides_no_match(tmp_path, monkeypatch, place, message, verdict):
    for name, limit in {"BURST_BYTES": 1000, "BYTES_PER_S": 0, "RESERVE_BYTES": 0}.items():
        monkeypatch.setattr(log_limits, name, limit)
    logs = place(tmp_path)
    assert judged(LogWatch(logs, ["diverged", "limit"]), lambda: logs.flood(message)).verdict is verdict
    assert logs.log.path.stat().st_size < 2000


def test_a_log_that_was_cut_before_it_was_read_is_no_pass(tmp_path, monkeypatch):
    monkeypatch.setattr(log_limits, "FILE_BYTES_MAX", 1000)
    monkeypatch.setattr(log_limits, "EDGE_BYTES", 50)
    logs = WatchedLog(tmp_path)
    logs.flood("applied")
    watch = LogWatch(logs, ["diverged"], from_start=False)
    judged(watch)
    assert judged(watch, lambda: logs.flood("diverged")).verdict is Verdict.UNKNOWN


@pytest.mark.parametrize(
    "pattern", ["true", "a{99999999999}", pytest.param(r"(\w+=?\w* ?)+panic", marks=pytest.mark.slow)]
)
@pytest.mark.parametrize("field", ["fail_on_log", "when"])
def test_a_switch_or_a_slow_pattern_is_refused(tmp_path, pattern, field):
    triggered = SCENARIO.replace("at: 1s", "when: {log: %s}").replace("fail_on_log: %s", "")
    (tmp_path / "s.yaml").write_text((triggered if field == "when" else SCENARIO) % f"'{pattern}'")
    with pytest.raises(ScenarioError, match=field):
        load(tmp_path / "s.yaml")


def test_a_pattern_that_is_slow_only_on_a_real_line_is_no_pass(monkeypatch):
    monkeypatch.setattr(field_map, "REGEX_BUDGET_S", 0.05)
    assert judged(LogWatch(Logs(n1="#" * 80 + " !\n"), ["(#|##)+!"])).verdict is Verdict.UNKNOWN


@pytest.mark.parametrize("pattern", [r"\[fatal\]", "[Ff]atal", "[a-z]+ lost", "[abcdef]{8}", r".*ERROR.*\d+ lost.*"])
def test_an_ordinary_pattern_gets_no_complaint(pattern):
    assert (log_patterns.problem(pattern), log_patterns.warning(pattern)) == (None, None)
