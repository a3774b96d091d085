"""Timestamps are found anywhere in a line, and are as wide as their last digit."""

import random
from datetime import datetime

import pytest

from checker.recordings.check import Assumptions, check
from checker.recordings.logs import Constant, FieldMap, read
from checker.recordings.logs.entries import fields_of
from checker.recordings.logs.timestamps import parse

SECOND = 1_797_802_801 * 10**9


@pytest.mark.parametrize(
    ("text", "digits"),
    [
        ("2026-12-20T21:40:01.500000000Z", 9),
        ("2026-12-20 22:40:01,5 +0100", 1),
        ("2026-12-20T18:10:01-03:30", 0),
        ("2026-12-20 22:40:01.500 CET", 3),
        ("2026/12/20 21:40:01", 0),
        ("I1220 21:40:01.500000", 6),
        ("E20261220 21:40:01.500000", 6),
        ("Dec 20 21:40:01", 0),
        ("Sun Dec 20 21:40:01 UTC 2026", 0),
        ("20 Dec 2026 21:40:01,500", 3),
        ("20/Dec/2026:21:40:01 +0000", 0),
        ("Dec 20, 2026 9:40:01 PM", 0),
        ("21:40:01.500", 3),
        ("20261220214001500", 3),
        ("20261220T214001,500", 3),
        ("20261220T224001+0100", 0),
        ("1.797802801500e+09", 3),
        ("1797802801.5", 1),
        ("1797802801.0", 0),
        ("1797802801500", 3),
        ("1797802801500000000", 9),
    ],
)
@pytest.mark.parametrize("layout", ["%s locked", "web-1 | INFO [%s] locked pid=7", "locked at %s"])
def test_forms(text, digits, layout):
    stamp = parse(fields_of(layout % text)["date"])
    stamp = stamp.near(datetime(2026, 12, 21)) if stamp.missing else stamp
    assert (stamp.nanoseconds(), stamp.resolution_ns) == (SECOND + bool(digits) * 500_000_000, 10 ** (9 - digits))


@pytest.mark.parametrize("seed", range(40))
def test_a_correct_lock_is_valid_at_any_resolution(tmp_path, seed):
    chance, now, lines = random.Random(seed), SECOND, []
    unit = chance.choice([1, 10**3, 10**6, 10**9])
    for _ in range(60):
        pid = chance.randrange(3)
        for event in ("asks", "granted", "holds", "releases", "released"):
            now += chance.choice([0, 0, 0, chance.randrange(10**6), chance.randrange(10**9)])
            lines.append(f"{now // unit} {event} pid={pid}\n")
    (tmp_path / "log").write_text("".join(lines))
    events = ["granted", chance.choice(["releases", "released"]), *chance.sample(["asks", "holds", "released"], 2)]
    rules = {event: [event] for event in events}
    meaning = FieldMap("date", "text", rules, Constant("k"), ["pid"], Constant("h"), Constant("30s"))
    assert check(read([tmp_path / "log"], meaning), None, Assumptions())[0].verdict == "valid"
