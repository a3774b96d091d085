"""Oversized histories are refused at their line, and the EDN reader's shortcut changes no result."""

from __future__ import annotations

import gzip
import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import checker
from checker import HistoryError, history
from checker.columns import reader as columns
from checker.formats import edn, plain, read_records


def event(index, size=0):
    call = {"process": index, "type": "invoke", "f": "acquire", "key": "a", "value": {"x": "x" * size}}
    return json.dumps({"index": index, "time": index, **call}) + "\n"


@pytest.fixture
def small_limits(monkeypatch):
    monkeypatch.setattr(history, "LINE_BYTES_MAX", 1000)
    monkeypatch.setattr(columns, "LINE_BYTES_MAX", 500)
    monkeypatch.setattr(columns, "PIECE_BYTES", 100)


def by_columns(path):
    return checker.check_file(path, engine=checker.Engine.COLUMNS)


def unpacked(path):
    path.write_bytes(gzip.compress(path.read_bytes()))
    with plain(path):
        pass


@pytest.mark.usefixtures("small_limits")
@pytest.mark.parametrize("read", [checker.read, by_columns, read_records, unpacked])
def test_a_long_line_is_refused(tmp_path, read):
    (path := tmp_path / "h.jsonl").write_text(event(0) + event(1, 700) + event(2, 1000) + event(3))
    with pytest.raises(HistoryError) as caught:
        read(path)
    assert caught.value.line == 3


@pytest.mark.usefixtures("small_limits")
def test_a_line_below_the_limit_and_an_array_on_one_line_are_read(tmp_path):
    (path := tmp_path / "h.jsonl").write_text(event(0) + event(1, 700))
    assert sum(by_columns(path).operations.values()) == 2
    path.write_text(json.dumps([json.loads(event(index)) for index in range(50)]))
    assert len(read_records(path)) == 50


@given(st.lists(st.integers(0, 12), min_size=1, max_size=6), st.integers(1, 30))
def test_the_limit_does_not_depend_on_where_pieces_end(lengths, size):
    data, refused = b"\n".join(b"x" * length for length in lengths), None
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(history, "LINE_BYTES_MAX", 10)
        try:
            list(history.short_lines(data[at : at + size] for at in range(0, len(data), size)))
        except HistoryError as problem:
            refused = problem.line
    assert refused == next((line for line, length in enumerate(lengths, 1) if length > 10), None)


def test_a_number_of_many_digits_is_refused(tmp_path):
    (path := tmp_path / "h.json").write_text('[{"type": "invoke", "f": "read", "process": ' + "9" * 5000 + "}]")
    with pytest.raises(HistoryError):
        read_records(path)


ATOMS = [
    "1",
    "12345",
    "-2",
    "1.5",
    "1/2",
    "7N",
    "nil",
    ":a",
    ":b/c",
    "x",
    '"s"',
    '"a, :b }"',
    '"{"',
    r'"\""',
    r"\a",
    "²",
]
ODD = ["#_", "#t", ";", "\n", "{", "}", "[", "]", '"', ",", ":", "#{", "(", ")", "1:a", ""]
SPACES = st.sampled_from([" ", " ", " ", ", ", "\n", "  ", ""])


def joined(parts, form):
    return st.builds(lambda items, space: form.replace("_", space.join(items)), st.lists(parts, max_size=3), SPACES)


def maps(values):
    return joined(st.builds("{} {}".format, st.sampled_from([":a", ":b", ":c", "1"]), values), "{_}")


VALUES = st.recursive(
    st.sampled_from(ATOMS * 4 + ODD), lambda inner: maps(inner) | joined(inner, "[_]") | joined(inner, "(_)")
)


@pytest.mark.slow
@settings(max_examples=300, deadline=None)
@given(joined(maps(VALUES), "_") | joined(maps(VALUES), "[#op_]"))
def test_plain_maps_are_read_as_token_by_token(text):
    def outcome(values):
        try:
            return [(line, edn.write(value)) for line, value in values]
        except HistoryError as problem:
            return str(problem)

    assert outcome(edn.read_all(text, unwrap=True)) == outcome(edn._read(text, True, None))
