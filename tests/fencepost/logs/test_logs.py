"""`fencepost check --fields` on logs in the forms that people have. All logs here are made up."""

import gzip
import json

import pytest
import yaml

from fencepost.gates.histories import field_map

FIELDS = {
    "events": {"granted": "*got it*", "released": "*freed it*"},
    "key": {"is": "job"},
    "process": "pid",
    "host": {"is": "here"},
}
TURNS = [(0, "got it", 1), (10, "freed it", 1), (10, "got it", 2), (30, "freed it", 2)]
OVERLAP = [(0, "got it", 1), (10, "got it", 2), (20, "freed it", 2), (30, "freed it", 1)]


def text(events):
    return "".join(f"2026-06-11 08:00:{second:02} {what} pid={pid}\n" for second, what, pid in events)


def objects(events, time="timestamp", message="message"):
    return [{time: f"2026-06-11T08:00:{at:02}Z", message: f"{what} pid={pid}\n"} for at, what, pid in events]


@pytest.fixture
def judge(check):
    return lambda log, **more: check("app.log --fields f.yaml", {"app.log": log, "f.yaml": FIELDS | more})


@pytest.mark.parametrize(
    ("case", "logs", "fields", "code", "says"),
    [
        ("leaders-never-release", "all.log", "fields", 2, "pod a has no recorded release"),
        ("leaders-never-release", "all.log", "holds", 1, "6 lines: holds"),
        ("still-leader", "all.log", "fields", 1, "read as `holds`"),
        ("still-leader", "all.log", "fewer", 1, "for 27.899 s"),
        ("release-text-unmatched", "app.log", "fields", 2, "released 'lock freed' matched no line"),
        ("whole-seconds", "app.log", "fields", 0, "2 lines: granted 'job locked'"),
        ("file-a-process", "pod-a.log pod-b.log", "fields", 1, "pod-b.log from 08:01:00.400"),
        ("file-a-process", "pod-a.log pod-b.log", "by-file", 1, "pod-b.log from 08:01:00.400"),
        ("text-spring", "app.log", "fields", 2, "check `granted` and `process`"),
        ("text-spring", "app.log", "groups", 1, "key 'stock:18'"),
        ("text-klog", "pod-a.log pod-b.log", "fields", 1, "timestamps have no year"),
        ("level-first", "app.log", "fields", 1, "replica r2"),
        ("csv", "export.csv", "fields", 1, "pod r2"),
        ("brackets", "app.log", "fields", 1, "pid 32"),
        ("redis-monitor", "monitor.txt", "fields", 254, "MONITOR output has commands but no answers"),
    ],
)
def test_reported_case(check, case, logs, fields, code, says):
    found, output = check(f"{logs} --fields {fields}.yaml --clock-error 100ms", case=f"log-{case}")
    assert (found, says in output) == (code, True), output
    assert "key 'stock:19'" not in output


FORMS = {
    "utf-16": lambda events: text(events).encode("utf-16"),
    "colours": lambda events: text(events).replace("pid", "\x1b[36mpid\x1b[0m"),
    "docker": lambda events: "\n".join(map(json.dumps, objects(events, "time", "log"))),
    "array": lambda events: json.dumps(objects(events), indent=1),
    "newest first": lambda events: objects(events)[::-1],
    "cloudwatch": lambda events: {"events": objects(events)},
    "elasticsearch": lambda events: {"hits": {"hits": [{"_source": one} for one in objects(events, "@timestamp")]}},
    "splunk": lambda events: "\n".join(json.dumps({"result": one}) for one in objects(events, "_time", "_raw")),
    "cloud logging": lambda events: [
        {"timestamp": one.pop("timestamp"), "jsonPayload": one} for one in objects(events)
    ],
    "insights": lambda events: {
        "results": [[{"field": f"@{name}", "value": value} for name, value in one.items()] for one in objects(events)]
    },
    "loki": lambda events: {
        "data": {
            "result": [
                {"stream": {"pid": pid}, "values": [[f"17811648{at:02}000000000", what]]} for at, what, pid in events
            ]
        }
    },
    "a date in the message": lambda events: text(events).replace("\n", " date=2026-01-01\n"),
    "a date and a duration beside the timestamp": lambda events: [
        {"date": "2026-01-01", "time": 0.25} | one for one in objects(events, "ts")
    ],
    "date and time in two columns": lambda events: (
        "date,time,message,pid\n" + "".join(f"2026-06-11,08:00:{at:02},{what},{pid}\n" for at, what, pid in events)
    ),
    "date and time in two fields": lambda events: text(events).replace("2026-06-11 ", "date=2026-06-11 time="),
    "a title above the header": lambda events: (
        'sep=;\n"Export\n\ntime;message;pid\n'
        + "".join(f"2026-06-11 08:00:{at:02};{what};{pid}\n" for at, what, pid in events)
    ),
    "a header in upper case": lambda events: (
        "TIME,MSG,PID\n" + "".join(f"2026-06-11 08:00:{at:02},{what},{pid}\n" for at, what, pid in events)
    ),
    "a header in mixed case": lambda events: (
        "DATE\tTime\tmessage\tPid\n"
        + "".join(f"2026-06-11\t08:00:{at:02}\t{what}\t{pid}\n" for at, what, pid in events)
    ),
    "colours in a field": lambda events: json.dumps(objects(events)).replace(" it", "\\u001b[0m it"),
    "stack traces": lambda events: text(events).replace("\n", '\nTraceback:\n    log("got it")\n'),
    "cut at both ends": lambda events: f"ot it; got it pid=3\n{text(events)}got it",
    "every line twice": lambda events: text(sorted(events * 2, key=events.index)),
    "spreadsheet": lambda events: (
        "\ufeffDate;Message;pid\r\n"
        + "".join(f'11.06.2026 08:00:{at:02};"a;\r\n{what}";{pid}\r\n' for at, what, pid in events)
    ),
}


@pytest.mark.parametrize("form", FORMS)
def test_every_form_gives_the_same_verdicts(judge, form):
    assert [judge(FORMS[form](events))[0] for events in (TURNS, OVERLAP)] == [0, 1]


@pytest.mark.parametrize(
    ("script", "code"),
    [
        pytest.param("0+1 2+1 4-1 6+2 8-2 10-1", 1, id="nested"),
        pytest.param("0+1 2-1 6+2 8-2 10-1", 0, id="repeated release"),
        pytest.param("0+1 4+2 6-2 8+1 10-1", 2, id="lost without a line"),
        pytest.param("2+2 4-2 8-1", 2, id="log starts during a hold"),
        pytest.param("0-1 2+2 4-2", 0, id="log starts with a release"),
        pytest.param("0+1 4+2 4-2 8-1", 1, id="one tick within a hold"),
        pytest.param("0+1 0-1 0+2 0-2 0+1 0-1", 0, id="turns within one tick"),
        pytest.param("0+1 0+2 0-1 0-2", 2, id="interleaved within one tick"),
        pytest.param("0+1 1+2 1-1 2-2", 0, id="release logged late in the same tick"),
        pytest.param("0+1 2+1 4-1 6-1 8+2 9-2", 2, id="nested, or two threads"),
        pytest.param("0+1 4-1", 2, id="one process"),
    ],
)
def test_holds(judge, script, code):
    """`4+2`: at second 4, process 2 is granted the lock."""
    events = [(int(word[:-2]), "got it" if word[-2] == "+" else "freed it", word[-1]) for word in script.split()]
    assert judge(text(events))[0] == code


def test_a_lease_ends_a_hold_without_a_release(judge):
    crash = text([(0, "got it", 1), *TURNS[2:]])
    assert [judge(crash, lease=lease)[0] for lease in ({"is": "5s"}, {"is": "20s"}, "5s", 20)] == [0, 2, 0, 2]
    assert "assumed to end with their lease: 1, first by pid 1" in judge(crash, lease="5s")[1]


@pytest.mark.parametrize(
    ("more", "code"),
    [
        pytest.param([(20, "cannot release: not the owner", 1)], 2, id="failed release"),
        pytest.param([(20, "LockNotOwnedError", 1)], 2, id="exception"),
        pytest.param([(20, "job is no longer ours", 1)], 2, id="names the lock"),
        pytest.param([(20, "started, the clock is in sync", 1)], 0, id="restart"),
        pytest.param([(2, "lock extended", 1)], 0, id="before the next grant"),
        pytest.param([(20, "lock extended", 2)], 0, id="another process"),
        pytest.param([(40, "got it", 1), (41, "lock extended", 1), (42, "freed it", 1)], 0, id="its next hold"),
    ],
)
@pytest.mark.parametrize("date", ["2026-06-11", "Jun 11"])
def test_an_unmatched_release_is_not_taken_for_an_expiry(judge, more, code, date):
    log = text(sorted([(0, "got it", 1), *TURNS[2:], *more])).replace("2026-06-11", date)
    found, output = judge(log, lease="5s")
    assert (found, "add it to `released`" in output) == (code, code == 2), output
    assert judge(log, lease="5s", optional=["released"])[0] == 0


def test_a_holder_that_is_refused_after_another_grant_has_lost_the_lock(judge):
    restarted = [(0, "got it", 1), (10, "got it", 2), (15, "busy", 1), (20, "freed it", 1), (30, "freed it", 2)]
    assert judge(text(restarted), events=FIELDS["events"] | {"refused": "*busy*"})[0] == 2


@pytest.mark.parametrize(
    ("script", "code"),
    [
        pytest.param("1+a 2+b 3+a 1. 1- 2- 3-", 1, id="overlap"),
        pytest.param("1+a 2+b 1. 1- 3+a 2. 2- 3-", 0, id="turns"),
        pytest.param("1+a 1+b 1. 1-a 1-b 2+a 2-a", 2, id="ambiguous"),
    ],
)
def test_a_line_without_a_key_is_about_the_lock_that_its_process_holds(judge, script, code):
    words = {"+": "got it", "-": "freed it", ".": "working"}
    events = [
        (2 * step, words[word[1]] + (word[2:] and f" lock={word[2:]}"), word[0])
        for step, word in enumerate(script.split())
    ]
    assert judge(text(events), key="lock", events=FIELDS["events"] | {"holds": "*working*"})[0] == code


def test_holds_in_two_files_that_start_and_end_in_the_same_ticks_are_not_valid(check):
    files = {f"{pid}.log": text([(0, "got it", pid), (1, "freed it", pid)]) for pid in (1, 2)}
    assert check("1.log 2.log --fields f.yaml", files | {"f.yaml": FIELDS})[0] == 2


@pytest.mark.parametrize("header", ["AT,WHAT,NAME,WORKER,OTHER", "At,What,Name,worker,WORKER"])
def test_columns_match_the_field_map_in_any_case_but_the_exact_name_wins(judge, header):
    rows = "".join(f"2026-06-11 08:00:{at:02},{what},job,{pid},same\n" for at, what, pid in OVERLAP)
    assert judge(f"{header}\n{rows}", time="at", event="what", key="name", process="worker")[0] == 1


def test_a_date_without_a_time_of_day_is_refused(judge):
    code, output = judge([{"date": "2026-06-11", "message": what, "pid": pid} for _, what, pid in OVERLAP])
    assert (code, "has no time of day" in output) == (254, True)


def test_the_hour_that_repeats_in_autumn_proves_no_overlap(judge):
    lines = ["01:50 got it pid=1", "02:50 freed it pid=1", "02:20 got it pid=2", "02:30 freed it pid=2"]
    lines += ["02:55 got it pid=1", "03:10 freed it pid=1", "03:20 got it pid=2", "03:30 freed it pid=2"]
    log = "".join(f"2026-10-25 {line[:5]}:00{line[5:]}\n" for line in lines)
    code, output = judge(log)
    assert (code, "`timezone` in the field map, such as Europe/Berlin or UTC" in output) == (254, True)
    assert judge(log, timezone="Europe/Berlin")[0] == 2
    assert judge(log, timezone="UTC")[0] == 1
    assert judge(log + text(OVERLAP).replace("06-11", "10-26"), timezone="Europe/Berlin")[0] == 1


def test_suggested_settings_work(judge, check):
    events = FIELDS["events"] | {"refused": "*busy*"}
    assert "`optional: [refused]`" in judge(text(TURNS), events=events)[1]
    assert judge(text(TURNS), events=events, optional=["refused"])[0] == 0

    assert "--fields" in check("app.log")[1]

    threads = [(0, "got it thread=a", 1), (2, "got it thread=b", 1), (4, "freed it thread=b", 1)]
    nested = text([*threads, (6, "freed it thread=a", 1), (8, "got it thread=a", 2), (9, "freed it thread=a", 2)])
    assert "add the thread to `process`; if the lock is reentrant, set `reentrant: true`" in judge(nested)[1]
    assert (judge(nested, process=["pid", "thread"])[0], judge(nested, reentrant=True)[0]) == (1, 0)

    short = text(OVERLAP).replace("08:00:", "08:00:00.0")
    assert "use `releases`" in judge(short)[1]
    assert judge(short, events={"granted": "*got it*", "releases": "*freed it*"})[0] == 1

    american = text(OVERLAP).replace("2026-06-11", "06/11/2026")
    assert "`time_format`, such as '%m/%d/%Y %H:%M:%S'" in judge(american)[1]
    assert judge(american, time_format="%m/%d/%Y %H:%M:%S")[0] == 1

    mixed = text(OVERLAP).replace("08:00:10", "06:00:10Z").replace("08:00:20", "06:00:20Z")
    code, output = judge(mixed)
    assert (code, "`timezone`" in output) == (2, True)
    assert judge(mixed, timezone="+02:00")[0] == 1

    assert "--clock-error 100ms" in judge(text(OVERLAP), host="pid")[1]
    assert check("app.log --fields f.yaml --clock-error 100ms")[0] == 1


@pytest.mark.parametrize(("before", "after"), [("Dec 31 ", "Jan  1 "), ("", "")])
def test_a_hold_across_new_year_or_midnight(judge, before, after):
    later = text(OVERLAP[1:]).replace("2026-06-11 08", f"{after}00")
    assert judge(f"{before}23:59:50 got it pid=1\n{later}")[0] == 1


@pytest.mark.parametrize("rotated", ["0.log.1.gz", "0.log-20260611", "0.log.2026-06-11", "0-2026-06-11-1.log.gz"])
@pytest.mark.parametrize("other", ["b/0.log", "a/0.log.4711"])
def test_rotated_files_are_one_process_and_others_are_not(check, rotated, other):
    files = {
        f"a/{rotated}": gzip.compress(text(OVERLAP[:1]).encode()),
        "a/0.log": text(OVERLAP[3:]),
        other: text(OVERLAP[1:3]),
        "f.yaml": FIELDS | {"process": "file"},
    }
    assert check(". --fields f.yaml", files)[0] == 1


@pytest.mark.parametrize(
    ("line", "more", "says"),
    [
        pytest.param("x" * 2_000_000, {}, "app.log, line 5: the line is longer than", id="long line"),
        ("a" * 60 + "!", {"pattern": "(a|aa)+$"}, "app.log, line 5: the regular expression '(a|aa)+$' takes too long"),
        ("", {"pattern": "(a"}, "a valid regular expression"),
        ("", {"timezone": "Mars"}, "a time zone"),
    ],
)
def test_bad_input_is_refused_by_name(judge, line, more, says):
    code, output = judge(text(TURNS) + line, **more)
    assert (code, says in output) == (254, True), output


#: A line's layout, and the messages of a client that acquires, works and stops.
SHIPPED = [
    (
        "client-go",
        "I0611 08:00:%02d.000123       1 leaderelection.go:258] %s",
        "attempting to acquire leader lease shop/a.b...",
        "successfully acquired lease shop/a.b",
        "successfully renewed lease shop/a.b",
        "failed to renew lease shop/a.b: timed out waiting for the condition",
    ),
    (
        "client-go",
        'I0611 08:00:%02d.000123       1 leaderelection.go:258] "%s" lock="shop/a"',
        "Attempting to acquire leader lease...",
        "Successfully acquired lease",
        "Successfully renewed lease",
        "Failed to renew lease",
    ),
    (
        "patroni",
        "2026-06-11 08:00:%02d,120 INFO: %s",
        "no action. I am (db), a secondary, and following a leader (other)",
        "promoted self to leader by acquiring session lock",
        "no action. I am (db), the leader with the lock",
        "Demoting self (immediate-nolock)",
    ),
    (
        "shedlock",
        "2026-06-11T08:00:%02d.120+02:00 DEBUG 1 --- [shop] [   scheduling-1] n.j.s.c.DefaultLockingTaskExecutor : %s",
        "Not executing 'report'. It's locked.",
        "Locked 'report', lock will be held at most until 2026-06-11T06:10:00.120Z",
        "Already locked 'report'",
        "Task finished, lock 'report' released",
    ),
]


@pytest.mark.parametrize("form", SHIPPED, ids=lambda form: form[0])
@pytest.mark.parametrize(("second_starts", "first_lines", "code"), [(20, 4, 0), (2, 4, 1)])
def test_shipped_field_maps(check, form, second_starts, first_lines, code):
    name, layout, *messages = form

    def log(start, lines):
        return "".join(layout % (start + 5 * step, message) + "\n" for step, message in enumerate(messages[:lines]))

    files = {"a.log": log(0, first_lines), "b.log": log(second_starts, 4)}
    found, output = check(f"a.log b.log --fields {name} --clock-error 100ms", files)
    assert found == code, output


def test_a_leaders_own_lines_can_be_added_to_the_client_go_map(check):
    shipped = yaml.safe_load(field_map.SHIPPED["client-go"].read_text())
    shipped["events"]["holds"] = [shipped["events"]["holds"], "*reconciled*"]
    _, layout, _, acquired, *_ = SHIPPED[0]
    files = {f"{start}.log": f"{layout}\n{layout}\n" % (start, acquired, start + 20, "reconciled") for start in (0, 10)}
    assert check("0.log 10.log --fields f.yaml --clock-error 100ms", files | {"f.yaml": shipped})[0] == 1
