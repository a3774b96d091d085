"""Files as other tools and other systems write them. Each gives the same as the plain one."""

from __future__ import annotations

import bz2
import gzip
import json
import lzma
import os
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from checker import HistoryError, Verdict, search
from checker.formats import Format, detect, plain, read_file, read_records
from checker.formats.call_pairing import calls
from checker.history import cut_warning

#: Two clients that hold one lock at once, as each tool writes it down.
HISTORY_TXT = """\
0\t:invoke\t:acquire\tnil
0\t:ok\t:acquire\tnil
:nemesis\t:info\t:start\t{:n1 #{"n2"}}
1\t:invoke\t:acquire\tnil
1\t:ok\t:acquire\tnil
2\t:invoke\t:acquire\tnil
2\t:info\t:acquire\tnil\tcan't reach "n1"
java.net.ConnectException: refused
\tat somewhere
"""

LOG_LINE = "2026-01-02 03:04:05,678{GMT}\tINFO\t[jepsen worker 0] jepsen.%s: "
JEPSEN_LOG = LOG_LINE % "core" + 'Running test:\n{:name "locks",\n :nodes ["n1"]}\n'
JEPSEN_LOG += "".join(LOG_LINE % "util" + line for line in HISTORY_TXT.splitlines(keepends=True)[:5])

#: Since its log is written by another namespace.
NEWEST_LOG = JEPSEN_LOG.replace("jepsen.util", "jepsen.print")
PASTED_LOG = JEPSEN_LOG.replace("\t", " ")

EVENTS: list[dict[str, Any]] = [
    {"process": process, "type": type, "f": "acquire"} for process in ("a", "b") for type in ("invoke", "ok")
]
ARRAY = json.dumps(EVENTS, indent=1)
ARRAY_OF_LINES = "[" + ",\n".join(map(json.dumps, EVENTS)) + "]\n"
LINES = "".join(json.dumps({**event, "value": 4, "time": 0.5}) + "\n" for event in EVENTS)
CUT_LINES = LINES + '{"process": 1, "ty'

OPS = "\n".join(
    f"#jepsen.history.Op{{:index {index}, :time {index}, :type :{event['type']}, :process {index // 2}, :f :acquire,"
    ' :value nil, :error #object[java.util.Ex$In 0x1f "x"], :a 1/2, :b #"re\\"g", :c #<Odd thing>, :d #\'user/x}'
    for index, event in enumerate(EVENTS)
)


@pytest.mark.parametrize(
    ("text", "format"),
    [
        pytest.param(HISTORY_TXT, Format.JEPSEN_LOG, id="history.txt"),
        pytest.param(JEPSEN_LOG, Format.JEPSEN_LOG, id="jepsen.log"),
        pytest.param(NEWEST_LOG, Format.JEPSEN_LOG, id="newest jepsen.log"),
        pytest.param(PASTED_LOG, Format.JEPSEN_LOG, id="pasted jepsen.log"),
        pytest.param(ARRAY, Format.JSON, id="array"),
        pytest.param(ARRAY_OF_LINES, Format.JSON, id="array of lines"),
        pytest.param(LINES, Format.JSON, id="lines"),
        pytest.param(CUT_LINES, Format.JSON, id="cut lines"),
        pytest.param(OPS, Format.EDN, id="records"),
    ],
)
def test_two_holders_are_found_in_every_format(tmp_path: Path, text: str, format: Format) -> None:
    path = tmp_path / "history"
    path.write_text(text)
    assert detect(path) is format
    for crowd in (text, text.replace("\n", "\r\n"), text + "\n\n", "\n" + text):
        path.write_text(crowd, newline="")
        found = calls(read_records(path))
        assert [call.outcome for call in found][:2] == ["ok", "ok"]
        assert search.check(found, "mutex").verdict is Verdict.INVALID


@pytest.mark.parametrize("fields", [{}, {"index": 0, "time": 0, "key": "a"}])
def test_a_cut_last_line_is_told(tmp_path: Path, fields: dict[str, Any]) -> None:
    path = tmp_path / "history"
    path.write_text("\n" + json.dumps({**EVENTS[0], "process": 1, **fields}) + "\n" + '{"process": 1, "ty')
    records, warnings = read_file(path)
    assert len(records) == 1
    assert warnings == [cut_warning(3, 18)]


def test_a_cut_last_line_is_told_from_a_wrong_one(tmp_path: Path) -> None:
    path = tmp_path / "history"
    whole = json.dumps({**EVENTS[0], "value": {"a": {"b": "}"}}, "more": True})
    for length in range(1, len(whole)):
        path.write_text(LINES + whole[:length])
        assert [len(found) for found in read_file(path)] == [len(EVENTS), 1], whole[:length]
    path.write_text(LINES + whole[:-1] + ",}")
    with pytest.raises(HistoryError, match="line 5: not JSON"):
        read_file(path)


def test_what_an_error_says_is_no_edn(tmp_path: Path) -> None:
    path = tmp_path / "history.txt"
    path.write_text(HISTORY_TXT)
    assert read_records(path)[-1].error == 'can\'t reach "n1"'


def test_keys_and_cas_in_one_value(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    pairs = (("write", '["a" 1]'), ("cas", '["a" 1 2]'), ("cas", '["a" [2 3]]'), ("read", '["a" 3]'))
    path.write_text(
        "".join(f"{{:process 0 :type :{type} :f :{f} :value {v}}}" for f, v in pairs for type in ("invoke", "ok"))
    )
    found = calls(read_records(path), independent=True)
    assert [call.value for call in found] == [1, [1, 2], [2, 3], 3]
    assert search.check(found, "cas-register").verdict is Verdict.VALID


@pytest.mark.parametrize(
    "packed",
    [
        pytest.param(lambda text: text.encode(), id="plain"),
        pytest.param(lambda text: gzip.compress(text.encode()), id="gzip"),
        pytest.param(lambda text: gzip.compress(text[:9].encode()) + gzip.compress(text[9:].encode()), id="two gzips"),
        pytest.param(lambda text: bz2.compress(text.encode()), id="bzip2"),
        pytest.param(lambda text: lzma.compress(text.encode()), id="xz"),
        pytest.param(lambda text: text.encode("utf-8-sig"), id="mark"),
        pytest.param(lambda text: text.encode("utf-16"), id="utf-16"),
        pytest.param(lambda text: text.encode("utf-16-le"), id="utf-16 without a mark"),
        pytest.param(lambda text: text.encode("utf-16-be"), id="utf-16-be without a mark"),
        pytest.param(lambda text: text.encode("utf-32"), id="utf-32"),
        pytest.param(lambda text: gzip.compress(text.encode("utf-16")), id="utf-16 in gzip"),
    ],
)
@pytest.mark.parametrize("piped", [False, True])
def test_any_packing_is_read_as_often_as_one_likes(tmp_path: Path, packed: Callable[[str], bytes], piped: bool) -> None:
    path = tmp_path / "history"
    if piped:
        os.mkfifo(path)
        writer = threading.Thread(target=lambda: path.write_bytes(packed(LINES)))
        writer.start()
    else:
        path.write_bytes(packed(LINES))
    with plain(path) as file:
        assert read_records(file) == read_records(file)
        assert len(read_records(file)) == len(EVENTS)
    if piped:
        writer.join()


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        (gzip.compress(LINES.encode(), mtime=0)[:-20], "cannot be read: .*ended before"),
        (b"\x28\xb5\x2f\xfd1234", r"zstd -dc FILE \| fencepost check -"),
        ("\ufeff{".encode("utf-16-le") + b"\x00", "starts like UTF-16 but cannot be decoded"),
        (gzip.compress(b'[{"type": 1}]', mtime=0), "line 1: the operation has :type 1"),
    ],
)
def test_what_is_wrong_names_the_file_itself(tmp_path: Path, data: bytes, problem: str) -> None:
    path = tmp_path / "history"
    path.write_bytes(data)
    with pytest.raises(HistoryError, match=problem) as raised, plain(path) as file:
        read_records(file)
    assert raised.value.path == str(path)


def test_a_long_line_that_is_nothing_is_refused_without_a_search_for_meaning(tmp_path: Path) -> None:
    """This took hours, as the time grew with the square of the length."""
    path = tmp_path / "x"
    path.write_bytes(b"x" * 3_000_000)
    for format in (Format.AUTO, Format.JEPSEN_LOG):
        with pytest.raises(HistoryError):
            read_records(path, format)


def test_jepsens_own_format_is_named(tmp_path: Path) -> None:
    path = tmp_path / "test.jepsen"
    path.write_bytes(b"JEPSEN\0\0\0\1")
    with pytest.raises(HistoryError, match=r"history\.edn in the same directory"):
        detect(path)


def test_numbers_and_words_of_tables_and_chats_mean_what_they_say(tmp_path: Path) -> None:
    lines = [
        '{"time": "1000", "process": 0.0, "type": "Invoke", "f": "acquire ", "value": {"lease_ms": "2000"}}',
        '{"time": "2000", "process": 0.0, "type": "OK", "f": "acquire", "key": "a", "value": {"token": 1.0}}',
    ]
    (tmp_path / "h.json").write_text("\n".join(["```json", *lines, "```", ""]))
    with plain(tmp_path / "h.json") as file:
        records = read_records(file)
    assert [(one.line, one.time, one.process, one.type, one.f) for one in records] == [
        (2, 1000, 0, "invoke", "acquire"),
        (3, 2000, 0, "ok", "acquire"),
    ]
    assert [one.value for one in records] == [{"lease_ms": 2000}, {"token": 1}]
