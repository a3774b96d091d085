"""What makes logs fast changes no result: filtered lines, shared timestamps and events that are not built."""

import json
import random
from dataclasses import replace

import pytest

from checker import HistoryError
from checker.recordings.calls import Call, Clock, Recording, Writer
from checker.recordings.logs import Constant, FieldMap, Regex, entries, read, timestamps
from checker.recordings.logs.field_map import Wildcard
from checker.recordings.logs.needles import LineFilter, Needles
from checker.recordings.merge import MergedRecording

MEANING = FieldMap("date", "msg", {}, Constant("job"), ("log_file",))


@pytest.mark.parametrize(
    ("rule", "fields"),
    [
        ("got it", 'msg="got it"'),
        ("got it", r'msg="g\ot it"'),
        ("got it", 'msg="go\x1b[1mt it"'),
        ("got it", r'{"msg": "g\u006ft it"}'),
        ("got it", json.dumps({"log": r'msg="g\ot it"' + "\n"})),
        ('say "it"', r'{"msg": "say \"it\""}'),
        ("True", '{"msg": true}'),
        ("1000.0", '{"msg": 1e3}'),
        ("*'op': 'lock'*", '{"msg": {"op":"lock"}}'),
        ("*", "msg=anything"),
        (Regex("(?i)GOT it"), 'msg="got IT"'),
        (Regex("g(?i:OTTEN)"), "msg=gotten"),
        (Regex("(?i)asks"), "msg=a\u017fks"),
        (Regex("acquired|won"), "msg=won"),
        (Regex(r"acquired|\d"), "msg=7"),
        (Regex("(finally )?won"), "msg=won"),
        (Regex("(?:finally){0,2}won"), "msg=won"),
        (Regex("locked?"), "msg=locke"),
        (Regex("^(?!refused)won$"), "msg=won"),
        (Regex("(?x) w o n  # a comment"), "msg=won"),
        (Regex("(?:acquired){e<=1}"), "msg=aquired"),
        (Regex("[[:alpha:]_xyz]"), "msg=w"),
        (Regex(r"\p{Lu}on"), "msg=Won"),
        (Regex("[[a-z]--[xyz]]?won"), "msg=a--x]won"),
    ],
    ids=lambda value: getattr(value, "text", None),
)
def test_the_filter_passes_every_line_that_matches(tmp_path, rule, fields):
    line = fields.replace("{", '{"date": "08:00:01", ', 1) if fields[0] == "{" else f"08:00:01 {fields}"
    (tmp_path / "a.log").write_text("\n" * entries.UNFILTERED_LINES + f"{line}\n")
    assert list(read([tmp_path / "a.log"], replace(MEANING, events={"granted": [rule]})).matched.values()) == [1]


def test_a_text_that_matches_a_random_expression_has_its_needles():
    rng, checked = random.Random(1), 0
    parts = ["ob", "cd", "o", " ", "(ob|cd)", "(?:ob|)", "(dc)?", "b*", "(bo)+", "[bc]", ".", "|", "(?i:OB)", "(?!cd)"]
    for _ in range(300):
        rule = Regex("".join(rng.choices(parts, k=3)))
        needles, rule.needles = rule.needles, None
        for text in ("".join(rng.choices(["ob", "cd", "o", "b", "c", " ", "OB"], k=5)) for _ in range(50)):
            if needles is not None and rule.match(text) is not None:
                checked += 1
                assert needles.occur_in(text), (rule.text, text)
    assert checked > 500


@pytest.mark.parametrize("header", ["", "date,msg\n"])
def test_other_lines_are_not_parsed_and_progress_is_reported(tmp_path, monkeypatch, header):
    layout = "08:00:01,%s\n" if header else '08:00:01 msg="%s"\n'
    (tmp_path / "a.log").write_text(header + layout % "noise" * 10_000 + layout % "got it")
    parsed, reports, fields_of = [], [], entries.fields_of
    monkeypatch.setattr(entries, "fields_of", lambda line, **more: parsed.append(line) or fields_of(line, **more))
    meaning = replace(MEANING, events={"granted": [Regex(r"got \w+")], "released": ["*freed*"]})
    assert len(read([tmp_path / "a.log"], meaning, lambda _, lines: reports.append(lines)).calls) == 1
    assert len(parsed) <= entries.UNFILTERED_LINES + 1
    assert 0 < reports[0] < reports[1] <= reports[-1] < 10_000
    assert Wildcard("*freed*").needles.words == ("freed",)


@pytest.mark.parametrize("batch_length", [1, 19, 20, 21, 500])
def test_batches_keep_the_lines_and_their_numbers(tmp_path, monkeypatch, batch_length):
    monkeypatch.setattr(entries, "BATCH_LENGTH", batch_length)
    monkeypatch.setattr(entries, "LINE_LENGTH_MAX", 500)
    words = ["won" if number % 7 == 0 else "n\x0co" for number in range(1, 301)]
    (tmp_path / "a.log").write_text("".join(f'08:00:01 msg="{word}"\r\n' for word in words) + "x" * 501)
    found = []
    with pytest.raises(HistoryError) as refusal:
        found.extend(entries.entries(tmp_path / "a.log", [], LineFilter(Needles(("won",)))))
    expected = [one for one in enumerate(words, 1) if one[0] <= entries.UNFILTERED_LINES or one[1] == "won"]
    assert [(number, fields["msg"]) for number, fields in found] == expected
    assert refusal.value.line == 301


@pytest.mark.parametrize("date", ["2026-12-20T", "2026/12/20 "])
@pytest.mark.parametrize("time", ["21:40:01", "9:40:01,5 PM", "21:40:01.25 +01:00", "21:40:01 CEST", "21:40:01:25"])
def test_a_leading_timestamp_has_the_span_that_a_search_finds(date, time):
    line = f"{date}{time} INFO 2026 08:00:00"
    assert timestamps.find(line) == tuple(at - 2 for at in timestamps.find(f"x {line}"))


@pytest.mark.parametrize(
    "text",
    [
        "2026-12-20T21:40:59.1234567891Z",
        "2026-12-20 22:40:01,5 +0100",
        "2026-12-20T18:10:01-03:30",
        "Sun Dec 20 21:40:01 UTC 2026",
        "Dec 20, 2026 9:40:01 PM",
        "I1220 21:40:01.500000",
        "21:40:01:250",
        "20261220T214001",
        "1797802801",
        "1797802801.0",
        "1797802801.25",
        "1797802801250.5",
        "1797802801250000000.5",
    ],
)
def test_a_split_timestamp_is_the_parsed_one(text):
    (base, offset, resolution), whole = timestamps.split(text), timestamps.parse(text)
    assert base.plus(offset)._replace(resolution_ns=resolution) == whole


@pytest.mark.parametrize("seed", range(30))
def test_a_cited_acquire_has_the_positions_of_the_whole_history(seed):
    rng, calls = random.Random(seed), []
    for number in range(25):
        writer, began = rng.randrange(3), rng.randrange(12)
        ended, key = began + rng.randrange(3), rng.choice("ab")
        calls.append(Call(writer, 0, "acquire", key, began, ended, "ok", grant=str(number)))
        if rng.random() < 0.6:
            calls.append(Call(writer, 0, "release", key, ended + 1, rng.choice([None, ended + 1]), grant=str(number)))
    writers = [Writer(f"p{number}", clock, 20) for number, clock in enumerate("xxy")]
    merged = MergedRecording(Recording(writers, calls, {"x": Clock("x"), "y": Clock("y", 2)}))

    def place(one):
        return one.index, one.end, one.process, one.key, one.invoke.time, one.completion.time, one.node

    cited = sorted(place(merged.acquire(one)) for of_key in merged.work.values() for one in of_key)
    assert cited == [place(one) for one in merged.history.operations if one.f == "acquire"]
