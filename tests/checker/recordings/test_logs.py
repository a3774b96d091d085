"""Logs that programs have written anyway, read by a map of their fields."""

from __future__ import annotations

import gzip
import json
from dataclasses import replace
from pathlib import Path

import pytest

from checker import HistoryError
from checker.recordings.check import Assumptions, check
from checker.recordings.logs import Constant, FieldMap, read

MEANING = FieldMap(
    time="ts",
    event="msg",
    events={"granted": ("lock acquired",), "released": ("lock released", "lock dropped*")},
    key="lock.name",
    process=("host", "pid"),
    host=Constant("one"),
)


def line(second: float, message: str, pid: int = 1, **more: object) -> str:
    said = {
        "ts": f"2026-12-20T21:40:{second:06.3f}Z",
        "msg": message,
        "lock": {"name": "till"},
        "host": "a",
        "pid": pid,
    }
    return json.dumps(said | more) + "\n"


def exit_code(path: Path, meaning: FieldMap = MEANING, apart_ns: int | None = None) -> int:
    return check(read([path], meaning), None, Assumptions(apart_ns))[0].exit_code


@pytest.fixture
def log(tmp_path: Path) -> Path:
    return tmp_path / "app.log"


def test_two_holders_are_found_and_turns_are_fine(log: Path) -> None:
    log.write_text(
        line(1, "lock acquired") + line(2, "lock released") + line(2.05, "lock acquired", 2) + line(1, "hello")
    )
    assert exit_code(log) == 0
    log.write_text(line(1, "lock acquired") + line(2, "lock acquired", 2) + line(3, "lock dropped (late)"))
    (finding,) = check(read([log], MEANING), None, Assumptions())[0].claims["alone"].findings
    assert [holder["who"] for holder in finding.data["holders"]] == ["host a pid 1", "host a pid 2"]


def test_a_line_is_written_after_the_lock_was_released(log: Path) -> None:
    log.write_text(line(1, "lock acquired") + line(2, "lock acquired", 2) + line(2.05, "lock released"))
    assert exit_code(log) == 0
    assert exit_code(log, replace(MEANING, late_ns=0)) == 1


def test_clocks_that_nobody_vouches_for_give_doubts(log: Path) -> None:
    log.write_text(
        line(1, "lock acquired") + line(2, "lock acquired", 2) + line(9, "lock released", 2) + line(9, "lock released")
    )
    assert exit_code(log, replace(MEANING, host=None)) == 2
    assert exit_code(log, replace(MEANING, host=None), apart_ns=10**9) == 1


def test_a_lease_counts_from_when_a_client_asked(log: Path) -> None:
    meaning = replace(MEANING, events={**MEANING.events, "asks": ("lock wanted",)}, lease=Constant("5s"))
    taken = (
        line(3, "lock acquired", 2)
        + line(3.5, "lock released", 2)
        + line(30, "lock acquired")
        + line(31, "lock released")
    )
    log.write_text(line(1, "lock wanted") + line(1.1, "lock acquired") + taken)
    assert exit_code(log, meaning) == 1
    log.write_text(line(1.1, "lock acquired") + taken)
    assert exit_code(log, replace(meaning, optional=["asks"])) == 2


def test_rotated_and_compressed_files_are_one_log(tmp_path: Path) -> None:
    (tmp_path / "app.log").write_text(line(3, "lock released"))
    (tmp_path / "app.log.2.gz").write_bytes(gzip.compress(line(1, "lock acquired").encode()))
    (tmp_path / "app.log.1").write_text(line(2, "lock acquired", 2) + line(2.5, "lock released", 2))
    results = check(read(sorted(tmp_path.iterdir()), MEANING), None, Assumptions())[0]
    assert results.violated == ("alone",)


def test_what_is_missing_is_named(log: Path) -> None:
    log.write_text("\n" + line(1, "lock acquired", lock={}))
    with pytest.raises(
        HistoryError, match=r"app.log, line 2: .*'granted'.* no field 'lock.name'; its fields: ts, msg, lock"
    ):
        exit_code(log)
    log.write_text(line(1, "hello") + line(2, "lock released"))
    with pytest.raises(HistoryError, match=r"`granted` rule in the field 'msg'; unmatched lines have 'hello'"):
        exit_code(log)
    log.write_text(line(1, "lock acquired", ts="yesterday"))
    with pytest.raises(HistoryError, match="cannot read 'yesterday' as a time"):
        exit_code(log)


@pytest.mark.parametrize("earlier_lines", [0, 200])
@pytest.mark.parametrize(
    "damage",
    [
        lambda text: text.replace("JOB", "C:\\jobs"),
        lambda text: text.replace("JOB", 'the "big" one'),
        lambda text: text.replace("JOB", "two\nlines"),
        lambda text: text.replace('"', "'"),
        lambda text: text.replace('"msg"', '"event"'),
        lambda text: text[:-9] + "\n",
        lambda text: text.strip() + line(4, "hello"),
        lambda text: "web-1 | " + text.strip() + " (took 3 ms)\n",
        lambda text: json.dumps({"log": text.replace("JOB", "C:\\jobs"), "stream": "stdout"}) + "\n",
    ],
)
def test_a_line_that_cannot_be_parsed_is_a_doubt_if_it_has_the_words_of_a_rule(log, damage, earlier_lines) -> None:
    before = line(0, "hello") * earlier_lines + line(1, "lock acquired")
    after = line(9, "lock released") + line(12, "lock acquired", 2) + line(13, "lock released", 2)
    for message, code in (("lock acquired", 2), ("cache filled", 0)):
        log.write_text(before + damage(line(3, message, 2, job="JOB")) + after)
        assert exit_code(log) == code
        assert all(f"line {earlier_lines + 2} " in doubt for doubt in read([log], MEANING).doubts)
