"""The nodes' logs are stamped on the history's clock, and shown around a violation."""

import asyncio
import json

import msgspec
import pytest

import checker
from cluster import places, redaction
from cluster.errors import PlaceError
from fencepost import report
from fencepost.findings import example
from fencepost.findings.finding import Finding, Size, SuiteRunCounts
from fencepost.findings.storage import page
from fencepost.findings.violations import of_run
from fencepost.report import explanation, log_lines, node_logs
from fencepost.run_folder import RunFolder
from fencepost.runs import log_stamps
from fencepost.runs.results import analysis, bug_report
from tests.fencepost.report.logged_runs import logged
from tests.fencepost.report.renewing import S, explained, two_holders

NIGHTS = (SuiteRunCounts("2026-01-01T00:00:00Z", 1, 1),)
HOSTILE = "<script>alert(1)</script> ``` [x](http://x) \x1b]0;title\x07"
PYTHON = [
    "-" * 40,
    "Exception occurred during processing of request from ('10.0.0.2', 4711)",
    "Traceback (most recent call last):",
    '  File "server.py", line 7, in handle',
    "    reply()",
    "{}",
    "-" * 40,
]
JAVA = ["{}", "\tat java.base/sun.nio.ch.Net.poll(Native Method)", "\t... 3 more"]


def shown(folder, faults=()):
    [excerpt] = node_logs.around(folder, [10 * S, 15 * S], faults)
    return excerpt


@pytest.fixture
def run(tmp_path):
    folder = RunFolder(tmp_path / "store/s/2026-01-01T00-00-00Z")
    folder.path.mkdir(parents=True)
    script = two_holders((2, 4))
    script.cut_off(3, "a", "bc")
    folder.history.write_bytes(msgspec.json.Encoder().encode_lines(script.events))
    folder.results.write_text(json.dumps(checker.check(script.events).to_dict()))
    folder.repro.write_text("time_limit: 1s\n")
    return folder


def events_and_results(run):
    return checker.read(run.history).events, json.loads(run.results.read_text())


class Place:
    nodes = ("a",)

    def __init__(self):
        self.output, self.down = b"earlier\n", False

    async def read_log(self, node, offset):
        if self.down:
            raise PlaceError("down")
        return b"" if offset < 0 else self.output[offset:], len(self.output)


@pytest.mark.parametrize("own", [True, False])
def test_each_line_gets_the_time_at_which_it_was_complete(tmp_path, monkeypatch, own):
    monkeypatch.setattr(redaction, "_spellings", ())
    redaction.register("correct-horse-battery")
    place, now = Place(), [0]

    async def record():
        async with log_stamps.following(
            log_stamps.LogFollower(place), RunFolder(tmp_path), lambda: now[0] * S, own=own
        ):
            for output, down in (
                (b"", False),
                (b"one\ntw", False),
                (b"o correct-horse", True),
                (b"-battery\nend", False),
            ):
                place.output, place.down, now[0] = place.output + output, down, now[0] + 1
                await asyncio.sleep(1.1 * log_stamps.INTERVAL_S)

    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        runner.run(record())
    lines = [line.split()[:2] for line in RunFolder(tmp_path).timed_log("a").read_text().splitlines()]
    assert lines == [["-", "earlier"]] * own + [["2.000", "one"], ["4.000", "two"], ["4.000", "end"]]
    assert "horse" not in RunFolder(tmp_path).timed_log("a").read_text()


def test_only_the_period_is_shown_and_a_request_log_hides_no_rare_line(run):
    requests = [(9 + number / 100, f"GET /lock/{number} 200") for number in range(700)]
    logged(run, "a", sorted([(1, "too early"), (12.5, "leads in term 6"), *requests, (30, "too late")]))
    excerpt = shown(run)
    texts = [entry.text for entry in excerpt.entries]
    assert {"leads in term 6", "GET /lock/100 200", "GET /lock/600 200"} <= set(texts)
    assert len(texts) + excerpt.omitted == 701
    assert len(texts) == node_logs.ENTRIES_MAX


@pytest.mark.parametrize(
    ("trace", "error", "bug"),
    [
        (PYTHON, "BrokenPipeError: [Errno 32] Broken pipe", "KeyError: 'lease'"),
        (JAVA, "java.net.ConnectException: Connection refused", "java.lang.NullPointerException"),
        (["{}"], "dial tcp 10.0.0.2:2380: i/o timeout", "election timeout"),
    ],
)
def test_connection_errors_are_set_aside_only_during_a_fault(run, trace, error, bug):
    logged(
        run, "a", [(at_s, line.format(text)) for at_s, text in ((9, error), (12, bug), (13, error)) for line in trace]
    )
    excerpt = shown(run, [(11 * S, 14 * S)])
    assert [(entry.time, entry.text) for entry in excerpt.entries] == [(9 * S, error), (12 * S, bug)]
    assert (excerpt.errors, [entry.time for entry in excerpt.examples]) == (1, [13 * S])
    assert bool(excerpt.entries[1].trace) is (len(trace) > 1)


def test_a_log_without_times_shows_its_end(run):
    run.node_log("a").parent.mkdir(parents=True)
    run.node_log("a").write_bytes(b"x" * 2_000_000 + b"\n" + b"".join(b"%d.000 \xff\n" % one for one in range(100)))
    excerpt = shown(run)
    assert (excerpt.timed, excerpt.entries[-1]) == (False, node_logs.Entry(None, "99.000 \ufffd"))
    assert "99.000 \ufffd" in report.render(*events_and_results(run), report.RunInfo(folder=run))


def test_the_start_up_log_is_not_shown_even_for_an_early_violation(run):
    run.timed_log("a").parent.mkdir(parents=True)
    run.timed_log("a").write_bytes(node_logs.stamped(b"leads", None))
    assert [len(node_logs.around(run, [time], ())[0].entries) for time in (S, 10 * S)] == [0, 0]


@pytest.mark.parametrize(("homes", "nodes"), [(["lock1", "n1"], ["lock1"]), (["n1", "n2"], ["n1", "n2"])])
def test_a_named_node_is_not_shown_again_under_its_number(run, homes, nodes):
    for home in homes:
        logged(run, home, [(10, "leads")])
    assert list(node_logs.files(run)) == nodes


def test_a_link_to_another_file_is_not_read(run, tmp_path):
    (tmp_path / "private").write_text("   10.000 private\n")
    run.timed_log("a").parent.mkdir(parents=True)
    run.timed_log("a").symlink_to(tmp_path / "private")
    assert node_logs.files(run) == {}


def test_log_text_stays_text_in_the_report_the_issue_and_the_finding(run, tmp_path):
    logged(run, "a", [(4.02, HOSTILE)])
    events, results = events_and_results(run)
    assert analysis.write_report(tmp_path / "copy.html", events, results, report.RunInfo(folder=run)) is None
    html = (tmp_path / "copy.html").read_text()
    assert "&lt;script&gt;alert(1)" in html
    assert "<script>alert" not in html
    assert f'href="{run.timed_log("a").relative_to(tmp_path)}"' in html

    bug_report.write(run, results, events)
    violation = of_run(results, events, "tcp", "")[0]
    best, kept = example.Example(violation, run, events), RunFolder(tmp_path / "finding")
    best.write(kept)
    night = Finding.parse(best.describing(Finding(violation.signature, "", (), NIGHTS, Size(0, 0, 0))).to_dict())
    for text in (run.issue.read_text(), kept.issue.read_text(), page(night)):
        *in_entry, line = [line for line in text.splitlines() if "alert" in line]
        assert all("<" not in row and row.isprintable() for row in in_entry)
        assert line.startswith("    ")
        assert "4.020 s" in line
        assert line.isprintable()
    assert kept.timed_log("a").read_bytes() == run.timed_log("a").read_bytes()


def test_a_finding_keeps_the_same_excerpt_of_a_long_log(run, tmp_path, monkeypatch):
    monkeypatch.setattr(node_logs, "KEPT_BYTES_MAX", 100)
    logged(run, "a", [(at_s, f"line {at_s}") for at_s in range(100)])
    told, kept = explained(events_and_results(run)[0])[0][1], RunFolder(tmp_path / "finding")
    node_logs.copy(run, kept, told.moments)
    assert explanation.with_logs(told, kept).logs == explanation.with_logs(told, run).logs
    assert "line 50" not in kept.timed_log("a").read_text()


async def test_runs_that_share_nodes_each_get_the_lines_of_their_own_time(tmp_path):
    place, first, second = Place(), RunFolder(tmp_path / "first"), RunFolder(tmp_path / "second")
    logs = log_stamps.LogFollower(place)
    async with log_stamps.following(logs, first, lambda: S, own=False):
        await logs.nodes["a"].read()
        async with log_stamps.following(logs, second, lambda: 2 * S, own=False):
            place.output += b"both\n"
        place.output += b"later\n"
    assert first.timed_log("a").read_text().split() == ["1.000", "both", "1.000", "later"]
    assert second.timed_log("a").read_text().split() == ["2.000", "both"]


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ('{"t":{"$date":"x"},"s":"I","c":"REPL","msg":"Elected","attr":{"term":2,"all":{}}}', "I  Elected  term=2"),
        ('{"level":"warn","ts":"x","caller":"a.go:1","msg":"slow disk","took":"2s"}', "WARN  slow disk  took=2s"),
        ('{"s":"W","msg":"Rollback","attr":{"ops":"' + "x" * 9000, "W  Rollback"),
        ('time=x level=info msg="new leader" id=3 term=4', "INFO  new leader  term=4"),
        ('{"rows": 3}', '{"rows": 3}'),
        ("event=role role=leader", "event=role role=leader"),
    ],
    ids=lambda text: text[:20],
)
def test_a_structured_line_is_shown_by_its_level_and_message(run, line, text):
    logged(run, "a", [(10, line)])
    assert [entry.text for entry in shown(run).entries] == [text]


def test_a_rare_line_beats_many_kinds_of_routine_that_are_nearer(run):
    routine = [(at_s, json.dumps({"msg": f"request {kind}"})) for at_s in range(30) for kind in "ghijklmnopqrstuvwxyz"]
    logged(
        run,
        "a",
        sorted(
            [
                *routine,
                (12.5, '{"s":"I","msg":"Dropped an index"}'),
                (12.6, "2026-01-01T00:00:12.600Z Election succeeded"),
            ]
        ),
    )
    logged(run, "b", routine)
    [excerpt, _] = node_logs.around(run, [10 * S, 15 * S], ())
    assert {"I  Dropped an index", "Election succeeded"} <= {log_lines.untimed(entry.text) for entry in excerpt.entries}
    assert node_logs.telling(run, [10 * S, 15 * S], 80) == ["12.600 s  a  Election succeeded"]


def test_a_repeated_traceback_is_told_by_its_exception_even_if_the_period_ends_within_one(run):
    trace = "Traceback (most recent call last):", '  File "raft.py", line 7, in apply', "AssertionError"
    logged(run, "n1", [(10 + turn / 30 + place / 100, text) for turn in range(61) for place, text in enumerate(trace)])
    assert node_logs.telling(run, [10 * S], 80) == ["10.000 s  n1  AssertionError"]


@pytest.mark.parametrize("loss", ["deregistering member: c", "Expiring session 0x1", "revoked lease 7"])
def test_what_a_node_discarded_says_more_than_an_election(run, loss):
    logged(run, "a", [(9.6, f"    2026-01-01T00:00:09.600Z [INFO] {loss}"), (10, "[WARN] starting election")])
    assert node_logs.telling(run, [10 * S], 80) == [f"9.600 s  a  [INFO] {loss}"]


def test_an_entry_quotes_no_line_that_is_merely_rare_or_that_follows_its_violation(run):
    logged(run, "a", [(9, "listening on port 1"), (11, "ERROR rolled back")])
    assert node_logs.telling(run, [10 * S], 80) == []
    assert not any("ERROR" in line for line in node_logs.only_of(run, "a", [10 * S], 80))
    assert len(node_logs.around(run, [10 * S], ())[0].entries) == 2
