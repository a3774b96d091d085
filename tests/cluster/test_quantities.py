from __future__ import annotations

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.quantities import (
    format_duration,
    format_range_ms,
    format_rate,
    parse_duration_ms,
    parse_duration_ns,
    parse_numbers,
    parse_range_ms,
    parse_rate,
    parse_share,
    parse_size,
    parse_speed,
    parse_step_ns,
)

S = 1_000_000_000


@pytest.mark.parametrize(
    ("text", "ns"),
    [
        ("60s", 60 * S),
        ("500ms", S // 2),
        ("2m", 120 * S),
        ("1.5h", 5400 * S),
        ("0.1s", S // 10),
        ("0.000000001s", 1),
        ("250us", 250_000),
        ("7ns", 7),
        ("0s", 0),
        (" 3s ", 3 * S),
    ],
)
def test_durations_are_exact(text: str, ns: int) -> None:
    assert parse_duration_ns(text) == ns


@pytest.mark.parametrize(
    ("parse", "meant", "texts"),
    [
        (parse_duration_ns, 5 * S, ["5 s", "5S", "5sec", "5 secs", "5 seconds", "5\u00a0s", "\uff15s", "5\u200bs"]),
        (parse_duration_ns, 90 * S, ["1m30s", "1m 30s", "1 min 30 sec", "1.5min", "90s"]),
        (parse_duration_ns, 2 * 86400 * S, ["2d", "2 days", "48 hours", "47h60m"]),
        (parse_duration_ns, 250_000, ["250us", "250\u00b5s", "250\u03bcs", "250 usec", ".25ms"]),
        (
            parse_range_ms,
            (50, 500),
            ["50..500ms", "50-500 ms", "50ms \u2013 500ms", "50ms to 500ms"],
        ),
        (parse_rate, 100.0, ["100/sec", "100 / s", "100 per second", "100 ops/s", "100rps", "100 Hz", "6000/min"]),
        (parse_speed, 20_000, ["20 KB/s", "20kB/sec", "0.02 MB/s", "20000 bytes/s"]),
        (parse_size, 64 << 20, ["64 MiB", "64mib", "65536KiB"]),
        (parse_share, 0.01, ["1 %", "1.0%", "1 percent"]),
        (parse_step_ns, -60 * S, ["-1m", "- 60 s", "\u221260s"]),
        (parse_numbers, range(10), ["0..9", "0-9", "0 to 9"]),
    ],
)
def test_what_people_write_is_read_as_they_mean_it(
    parse: Callable[[str], object], meant: object, texts: list[str]
) -> None:
    assert {text: parse(text) for text in texts} == dict.fromkeys(texts, meant)


@pytest.mark.parametrize(
    ("parse", "text", "cause"),
    [
        (parse_duration_ns, "1:30", "hours or minutes"),
        (parse_duration_ns, "1M", "minutes or months"),
        (parse_duration_ns, "1,5s", "a comma is ambiguous"),
        (parse_range_ms, "1,5s..2s", "a comma is ambiguous"),
        (parse_rate, "1,000/s", "a comma is ambiguous"),
        (parse_size, "64M", "M is ambiguous .powers of 1000 or 1024"),
        (parse_size, "64 MB", "MB is ambiguous .powers of 1000 or 1024"),
        (parse_speed, "20kb/s", "bits or bytes"),
        (parse_share, "1,5%", "a comma is ambiguous"),
    ],
)
def test_what_has_several_meanings_is_refused_with_the_cause(
    parse: Callable[[str], object], text: str, cause: str
) -> None:
    with pytest.raises(ValueError, match=f"such as .*; .*{cause}"):
        parse(text)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "60",
        "s",
        "-1s",
        "+1s",
        "1e3s",
        "1_000s",
        "30s1m",
        "1s1s",
        "1.5m30s",
        "\u0663s",
        "1.s",
        "0.5ns",
        "9" * 21 + "s",
    ],
)
def test_what_is_no_duration_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"^a (number with a unit|duration)"):
        parse_duration_ns(text)


@given(st.integers(0, 10**18))
def test_a_duration_survives_being_written(ns: int) -> None:
    assert parse_duration_ns(format_duration(ns)) == ns


@given(st.integers(0, 10**9), st.integers(0, 10**9))
def test_a_range_survives_being_written(low: int, width: int) -> None:
    assert parse_range_ms(format_range_ms((low, low + width))) == (low, low + width)


def test_one_duration_is_a_range() -> None:
    assert parse_range_ms("50ms") == (50, 50)
    assert format_range_ms((50, 50)) == "50ms"
    assert parse_range_ms("0ms..1s") == (0, 1000)


@pytest.mark.parametrize("text", ["", "..", "1ms..", "..1ms", "2ms..1ms", "1us..2us", "1ms..2ms..3ms", "1..2"])
def test_what_is_no_range_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"^(a duration in whole milliseconds|an ascending range)"):
        parse_range_ms(text)


def test_milliseconds_are_whole() -> None:
    assert parse_duration_ms("1.5s") == 1500
    with pytest.raises(ValueError, match="whole milliseconds"):
        parse_duration_ms("1500us")


@given(st.floats(1e-9, 1e9))
def test_a_rate_survives_being_written(rate: float) -> None:
    assert parse_rate(format_rate(rate)) == rate


@pytest.mark.parametrize("text", ["", "200", "/s", "200/ms", "2k/s", "-1/s", "1e3/s", "inf/s", "nan/s"])
def test_what_is_no_rate_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="per second"):
        parse_rate(text)


@pytest.mark.parametrize(
    ("text", "share"), [("1%", 0.01), ("0%", 0.0), ("100%", 1.0), ("0.1%", 0.001), ("12.5%", 0.125)]
)
def test_percentages_are_shares(text: str, share: float) -> None:
    assert parse_share(text) == share


@pytest.mark.parametrize("text", ["", "1", "%", "-1%", "nan%", "1%%"])
def test_what_is_no_percentage_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="percentage"):
        parse_share(text)
