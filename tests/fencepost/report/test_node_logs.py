"""The nodes' logs are stamped on the history's clock, and shown around a violation."""

import asyncio
import json
import random
import string
from itertools import product
from types import SimpleNamespace

import msgspec
import pytest

import checker
from cluster import places, redaction
from cluster.errors import PlaceError
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import example
from fencepost.findings.finding import Size, SuiteRunCounts, TrackedBug
from fencepost.findings.storage import page
from fencepost.output import report
from fencepost.results.bugs.violations import of_run
from fencepost.results.entries import bug_entry, node_logs
from fencepost.runs import log_stamps
from fencepost.runs.analysis import analysis, bug_report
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


def shown(folder, **others):
    """Return the lines of a violation at 15 s, whose lock was last right at 10 s."""
    return node_logs.new_lines(folder, 10 * S, 15 * S, **others)


def texts(folder):
    return [line.entry.text for line in shown(folder)]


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


def test_only_new_kinds_up_to_the_violation_are_shown_once_and_the_latest_first(run):
    requests = [(9 + number / 100, f"GET /lock/{number} 200") for number in range(700)]
    slow = [(at_s, f"fsync took {at_s} s") for at_s in (11, 13, 14, 16)]
    logged(run, "a", sorted([(1, "too early"), (12.5, "leads in term 6"), *requests, *slow, (30, "too late")]))
    logged(run, "b", [(12, "too early"), (14, "fsync took 2 s")])
    assert [(line.entry.text, line.entry.count, line.others) for line in shown(run)] == [
        ("leads in term 6", 1, ()),
        ("too early", 1, ()),
        ("fsync took 11 s", 4, ("b",)),
    ]


@pytest.mark.parametrize(("restarts", "sources"), [([], []), ([("a", 11 * S)], ["a"])])
def test_a_line_is_new_again_for_a_restarted_process(run, restarts, sources):
    for node in "ab":
        logged(run, node, [(1, "permission updated"), (12, "permission updated")])
    assert [line.source for line in shown(run, restarts=restarts)] == sources


def test_the_work_that_a_restarted_process_redoes_comes_before_its_start_up(run):
    start_up = [f"{word} peer" for word in ("finding", "adding", "starting", "started")]
    first, second = [*start_up, "ready", "role added"], [*start_up, "role added", "ready", "lease lost"]
    logged(run, "a", [*((1, text) for text in first), *((12 + n / 10, text) for n, text in enumerate(second))])
    lines = shown(run, restarts=[("a", 11 * S)])
    assert [line.entry.text for line in lines[:3]] == ["lease lost", "role added", "ready"]


def test_a_server_s_line_comes_before_a_client_s_errors_and_a_bystander_s_not_at_all(run):
    logged(run, "a", [(11, "lease revoked"), (15.01, "after the violation")])
    logged(run, "b", [(12, "ERROR unrelated")])
    run.timed_client_log("client-0").parent.mkdir()
    run.timed_client_log("client-0").write_text(
        "".join(f"   14.000 ERROR no {word}\n" for word in ("route", "quorum", "reply"))
    )
    assert [line.source for line in shown(run, bystanders={"b"})] == ["a", *["client-0"] * 3]


def test_random_words_are_parameters_but_states_and_errors_are_not(run):
    draws = random.Random(0)
    tokens = [f"invalid auth token: {''.join(draws.choices(string.ascii_letters, k=16))}" for _ in range(40)]
    states = [f"became {state} in term 2" for state in ("follower", "candidate", "leader")]
    errors = [json.dumps({"level": "warn", "msg": "apply failed", "error": why}) for why in ("no space", "bad lease")]
    logged(run, "a", [(11, text) for text in (*states, *errors, *tokens)])
    assert sorted(line.entry.count for line in shown(run)) == [1] * 5 + [40]


@pytest.mark.parametrize("warning", ["[WRN] state is outdated", "W | failed to revoke", "E0101 no such lease"])
def test_many_later_kinds_and_connection_errors_hide_no_warning(run, warning):
    words = ["".join(pair) for pair in product("ghijklm", repeat=2)]
    noise = [(12, text) for word in words for text in (f"start {word}", f"ERROR {word}: connection refused")]
    logged(run, "a", [(11, warning), *noise])
    assert (texts(run)[0], len(texts(run))) == (warning, node_logs.LINES_MAX)


def test_an_older_warning_is_shown_only_if_it_recurs(run):
    logged(run, "a", [(1, "ERROR once"), (2, "ERROR disk 1 is full"), (12, "ERROR disk 2 is full")])
    assert [line.quoted for line in shown(run)] == ["12.000 s  a  ERROR disk 2 is full"]


@pytest.mark.parametrize(
    ("trace", "bug", "frame"), [(PYTHON, "KeyError: 'lease'", "server.py"), (JAVA, "java.lang.Error", "Net.poll")]
)
def test_a_stack_trace_is_one_line_with_its_exception_and_frames(run, trace, bug, frame):
    logged(run, "a", [(at_s, line.format(bug)) for at_s in (11, 12) for line in trace])
    (line,) = shown(run)
    assert (line.entry.text, line.entry.count, frame in line.quoted) == (bug, 2, True)


@pytest.mark.parametrize("caller", ["runtime/call_dispatch.py", "client_main.py"])
def test_a_trace_has_no_frame_of_fencepost_itself(run, caller):
    own = f'  File "/opt/lib/cluster/libraries/{caller}", line 9, in call'
    logged(run, "a", [(11, line.format("KeyError")) for line in (PYTHON[2], own, *PYTHON[3:6])])
    assert [line.entry.trace for line in shown(run)] == [("server.py:7 in handle",)]


def test_a_client_s_lines_and_uncaught_exceptions_are_shown_from_its_start(run):
    clients = SimpleNamespace()
    run.timed_client_log("client-0").parent.mkdir()
    (run.path / "clients/client-0.log").write_text("the heartbeat is off\n")
    crash = "\n".join(["Exception in thread renewer:", *PYTHON[2:-1]]).format("KeyError: 7")
    with log_stamps.following_clients(clients, run, lambda: 3 * S):
        clients.on_output("client-1", f"{crash}\n".encode())
    assert [(line.source, line.entry.time, line.entry.text) for line in shown(run)] == [
        ("client-1", 3 * S, "Exception in thread renewer: KeyError: 7"),
        ("client-0", 0, "the heartbeat is off"),
    ]


def test_a_summary_has_the_latest_warnings(run):
    texts = ["E | no peer", "E | no member", "E | no stream", "W | bad token", "W | not revoked", "E | i/o timeout"]
    logged(run, "a", [(3.1 + place / 10, text) for place, text in enumerate([*texts, "I | compacted"])])
    bug_report.write(run, *events_and_results(run)[::-1])
    summary = "\n".join(bug_entry.read(run.path)[0].lines())
    assert [text for text in texts if text in summary] == texts[2:5]


def test_the_issue_names_the_whole_log_of_each_quoted_client(run):
    run.timed_client_log("client-0").parent.mkdir()
    run.timed_client_log("client-0").write_text("    3.000 the heartbeat is off\n")
    run.timed_client_log("client-1").write_text("   99.000 after the violation\n")
    bug_report.write(run, *events_and_results(run)[::-1])
    assert [f"clients/client-{number}.timed.log" in run.issue.read_text() for number in (0, 1)] == [True, False]


def test_the_issue_omits_versions_that_were_not_recorded(run):
    bug_report.write(run, *events_and_results(run)[::-1])
    assert "None" not in run.issue.read_text()


def test_a_long_line_is_whole_in_the_issue(run):
    logged(run, "a", [(4, "ERROR " + "because " * 100 + "of the end")])
    bug_report.write(run, *events_and_results(run)[::-1])
    assert run.issue.read_text().count("of the end") == 1


def test_a_log_without_times_and_the_start_up_log_give_no_line(run):
    for file in (run.node_log("a"), run.timed_log("b")):
        file.parent.mkdir(parents=True)
        file.write_bytes(b"   12.000 \xff\n" if file.name == "node.log" else node_logs.stamped(b"leads", None))
    assert node_logs.new_lines(run, 0, 15 * S) == []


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
    night = TrackedBug.parse(best.describing(TrackedBug(violation.signature, "", (), NIGHTS, Size(0, 0, 0))).to_dict())
    for text in (run.issue.read_text(), kept.issue.read_text(), page(night)):
        (line,) = [line for line in text.splitlines() if "alert" in line]
        assert "<" not in line
        assert "4.020 s" in line
        assert line.isprintable()
    assert kept.timed_log("a").read_bytes() == run.timed_log("a").read_bytes()


def test_a_finding_keeps_the_same_excerpt_of_a_long_log(run, tmp_path, monkeypatch):
    monkeypatch.setattr(node_logs, "KEPT_BYTES_MAX", 1000)
    logged(run, "a", [(at_s, f"line {at_s}") for at_s in range(100)])
    told, kept = explained(events_and_results(run)[0])[0][1], RunFolder(tmp_path / "finding")
    node_logs.copy(run, kept, told.moments)
    assert node_logs.new_lines(kept, S, 5 * S) == node_logs.new_lines(run, S, 5 * S)
    assert "line 4" in kept.timed_log("a").read_text()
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
    assert texts(run) == [text]


def test_a_node_is_not_folded_under_a_line_about_it_and_a_summary_is_in_time_order(run):
    for at_s, node, peer in ((11, "s1", "s3"), (12, "s2", "s3"), (13, "s3", "s1")):
        logged(run, node, [(at_s, f"peer {peer} failed")])
    assert [(line.source, line.others) for line in shown(run)] == [("s3", ()), ("s1", ("s2",))]
    text = "".join(bug_entry.BugEntry("fencing", "", logs=tuple(line.quoted for line in shown(run))).lines())
    assert text.index("11.000") < text.index("13.000")


@pytest.mark.parametrize("order", ["HHFSFSEE", "HFSHFSEFSE", "HFSOFSE"])
def test_mixed_tracebacks_keep_their_errors_and_lend_no_frames(order):
    parts = dict(zip("HFSEO", [*PYTHON[2:5], "KeyError: 7", "another thread's line"], strict=True))
    entries = node_logs.last_entries(None, "n1", S, [parts[letter] for letter in order])
    assert [(entry.text, entry.trace) for entry in entries] == [(parts[one], ()) for one in order if one in "EO"]


@pytest.mark.parametrize(("text", "is_foreign"), [("/locks/c32-k1 lost", True), ("c3-k2 lost", False), ("lost", False)])
def test_a_line_about_another_case_is_recognised(text, is_foreign):
    assert node_logs.is_of_other_case(node_logs.Line("n1", node_logs.Entry(0, text)), ["c3-k1"]) == is_foreign


def decisive(run, restarts=()):
    """Return the lines that a summary must have, if the node `a` gave its last right answer at 14 s."""
    lines = node_logs.with_decisive(shown(run, restarts=restarts), run, {"a"}, 14 * S, 15 * S, restarts)
    return {line.entry.text for line in lines if line.is_decisive}, [line.entry.text for line in lines]


def test_what_the_deciding_node_logged_since_its_last_right_answer_outranks_earlier_warnings(run):
    warnings = [(11, f"WARN no {word}") for word in ("peer", "vote", "term")]
    cause = [(14.5, text) for text in ("autopilot removes b", "forced leave", "new members", "session ends")]
    routine = [(14.6, "GET /lock"), (14.7, "connection refused")]
    logged(run, "a", [(1, "GET /lock"), *warnings, *cause, *routine, (15.01, "read late"), (16, "afterwards")])
    logged(run, "b", [(14.5, "unrelated"), (14.6, "ERROR log is torn")])
    summary, whole = decisive(run)
    assert summary == {*(text for _, text in cause), "read late", "ERROR log is torn"}
    assert ("GET /lock" in whole, "WARN no peer" in whole, "afterwards" in whole) == (True, True, False)
    assert len(set(whole)) == len(whole)


def test_start_up_lines_do_not_displace_what_a_restarted_node_decided(run):
    start_up = [f"{word} is up" for word in ("raft", "disk", "api", "gossip", "web", "dns", "ui", "rpc", "tls")]
    logged(run, "a", [(2, "lease expired"), (14.2, "lease expired"), *((14.5, text) for text in start_up)])
    file = run.timed_log("a")
    file.write_bytes(b"".join(node_logs.stamped(text.encode(), None) for text in start_up) + file.read_bytes())
    assert decisive(run, [("a", 14 * S)])[1][0] == "lease expired"


def test_of_a_whole_failover_a_summary_has_only_the_best_lines(run):
    logged(run, "a", [(14.5, f"step {letter}") for letter in "ghijklmnopq"])
    assert len(decisive(run)[0]) == bug_entry.LOGS_MAX


def test_every_form_of_an_entry_has_its_lines_in_the_order_of_their_log(run):
    texts = ["I | zeta", "E | alpha", "I | omega", "W | beta"]
    logged(run, "a", [(3.5, texts[0]), *((4, text) for text in texts[1:])])
    bug_report.write(run, *events_and_results(run)[::-1])
    (entry, *_) = bug_entry.read(run.path)
    for form in (entry.text(), "".join(entry.lines()), run.issue.read_text()):
        places = [form.index(text) for text in texts if text in form]
        assert len(places) >= bug_entry.LOGS_MAX
        assert places == sorted(places)
