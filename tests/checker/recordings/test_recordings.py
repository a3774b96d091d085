"""Recordings of people's own locks: how they are joined, and what is said of them."""

from __future__ import annotations

import random

import pytest

from checker import HistoryError, OptionsError, Results
from checker.recordings.calls import Call, Recording
from checker.recordings.check import Assumptions, check
from checker.verdict import Verdict
from tests.checker.recorded import MS, held, recording

S = 1_000_000_000


def verdicts(found: Recording, **assumptions: object) -> tuple[str, str]:
    results = judged(found, **assumptions)
    return results.claims["alone"].verdict, results.claims["mutual-exclusion"].verdict


def judged(found: Recording, claims: list[str] | None = None, **assumptions: object) -> Results:
    return check(found, claims, Assumptions(**assumptions))[0]  # type: ignore[arg-type]


def test_one_after_the_other_is_fine() -> None:
    calls = [*held(0, 0, 10, lease_s=1), *held(1, 11, 20, lease_s=1), *held(0, 20.5, 30, lease_s=1)]
    assert verdicts(recording(calls)) == ("valid", "valid")


def test_a_holder_that_outlives_its_lease_is_named_and_the_lock_is_not_blamed() -> None:
    calls = [*held(0, 0, 5000, lease_s=2), *held(1, 2500, 2600, lease_s=2)]
    results = judged(recording(calls))
    (finding,) = results.claims["alone"].findings
    assert results.exit_code == 1
    assert "shop pid 100" in finding.message
    assert "shop pid 101" in finding.message
    assert "kept working for up to 3.000 s after its lease of 2 s" in finding.message
    assert finding.data["both_s"] == pytest.approx(0.1)
    assert results.claims["mutual-exclusion"].verdict is Verdict.VALID


def test_a_lock_that_lets_a_second_one_in_is_blamed() -> None:
    calls = [*held(0, 0, 100, lease_s=2), *held(1, 50, 60, lease_s=2)]
    results = judged(recording(calls))
    assert results.violated == ("alone", "mutual-exclusion")
    assert "the lock admitted a second client" in results.claims["alone"].findings[0].message


def test_locks_without_leases_are_judged_by_who_worked() -> None:
    assert verdicts(recording([*held(0, 0, 100), *held(1, 50, 60)])) == ("invalid", "not judged")
    assert verdicts(recording([*held(0, 0, 10), *held(1, 50, 60)])) == ("valid", "not judged")


def test_an_unreleased_grant_is_certain_only_while_its_lease_and_its_process_last() -> None:
    """It may have been killed, or somebody may have cleared its lock by hand."""
    crashed = [*held(0, 0, None, lease_s=10), *held(1, 500, 600, lease_s=10)]
    assert verdicts(recording(crashed)) == ("unknown", "valid")
    lives = [*crashed, *held(0, 900, 910, key="other", lease_s=10)]
    assert verdicts(recording(lives)) == ("invalid", "invalid")
    left_to_expire = [*held(0, 0, None, lease_s=1), *held(1, 1100, 1200, lease_s=1), *held(0, 5000, 5001, key="other")]
    assert verdicts(recording(left_to_expire))[0] == "valid"
    assert verdicts(recording(crashed), complete=True)[1] == "invalid"


@pytest.mark.parametrize("lease_s", [1, None])
def test_a_grant_that_was_forgotten_does_not_last_until_its_client_asks_again(lease_s: int | None) -> None:
    calls = [
        *held(0, 0, None, lease_s=lease_s),
        *held(1, 2000, 2100, lease_s=lease_s),
        *held(0, 9000, 9010, lease_s=lease_s),
    ]
    assert verdicts(recording(calls))[0] == ("valid" if lease_s else "unknown")


def test_nothing_is_known_of_a_grant_without_an_end() -> None:
    results = judged(recording([*held(0, 0, None), *held(1, 500, 600), *held(0, 900, 901, key="other")]))
    assert results.verdict is Verdict.UNKNOWN
    assert "shop pid 100 has no recorded release" in results.claims["alone"].findings[0].message


def test_a_client_may_take_its_own_lock_again() -> None:
    reentrant = [*held(0, 0, 100, name="outer"), *held(0, 20, 50, name="inner")]
    assert verdicts(recording(reentrant))[0] == "valid"


def test_parallel_calls_are_those_of_several_clients() -> None:
    waits = Call(0, 1, "acquire", "till", 0, 60 * MS, "ok", grant="a")
    gives = Call(0, 1, "release", "till", 70 * MS, 71 * MS, "ok", grant="a")
    assert verdicts(recording([waits, gives, *held(0, 20, 50)]))[0] == "valid"
    assert verdicts(recording([waits, gives, *held(0, 20, 65)]))[0] == "invalid"


def test_what_only_complete_records_tell_is_unknown_without_them() -> None:
    refused = [
        *held(0, 0, 10, lease_s=1),
        Call(1, 1, "acquire", "till", 20 * S, 20 * S + MS, "fail", lease_s=1),
    ]
    claims = ["available", "answers"]
    partly = judged(recording(refused), claims)
    assert [result.verdict for result in partly.claims.values()] == [Verdict.UNKNOWN] * 2
    assert judged(recording(refused), claims, complete=True).violated == ("available",)
    assert judged(recording(refused)).verdict is Verdict.VALID


def test_other_claims_are_refused_with_what_there_is() -> None:
    with pytest.raises(OptionsError, match=r"'fencing'.* alone, mutual-exclusion"):
        judged(recording(held(0, 0, 1)), ["fencing"])
    with pytest.raises(HistoryError, match="nothing to check"):
        judged(Recording([], [], {}))


def test_no_grant_is_no_verdict() -> None:
    refused = Call(0, 1, "acquire", "till", 0, MS, "fail")
    assert judged(recording([refused]), ["alone"]).verdict is Verdict.UNKNOWN


# ---- several hosts


def shifts(seed: int, count: int = 300) -> list[Call]:
    """Two processes that take turns, never at once."""
    rng, now, calls = random.Random(seed), 10_000.0, []
    for _ in range(count):
        worked = rng.uniform(1, 40)
        calls += held(rng.randrange(2), now, now + worked, lease_s=5)
        now += worked + rng.uniform(0.3, 3)
    return calls


@pytest.mark.parametrize("ahead_ms", [3000, -3000, 250, -40])
def test_a_wrong_clock_is_no_violation_and_is_hinted_at(ahead_ms: int) -> None:
    found = recording(shifts(1), ["web-1", "web-2"], {"web-2": ahead_ms})
    without = judged(found)
    assert without.exit_code == 2
    (doubt,) = without.claims["alone"].findings
    assert "--clock-error" in doubt.message
    ((_, ahead_s),) = doubt.data["ahead_s"].items()
    assert -ahead_s * 1000 == pytest.approx(ahead_ms, abs=45)
    assert judged(found, apart_ns=abs(ahead_ms) * MS).verdict is Verdict.VALID


@pytest.mark.parametrize("seed", range(20))
def test_clocks_within_their_error_raise_no_alarm(seed: int) -> None:
    rng = random.Random(seed)
    ahead = {"web-1": rng.uniform(-50, 50), "web-2": rng.uniform(-50, 50)}
    found = recording(shifts(seed), ["web-1", "web-2"], ahead)
    assert judged(found, apart_ns=100 * MS).verdict is Verdict.VALID


def test_what_no_clock_explains_is_found_between_hosts() -> None:
    calls = [*held(0, 0, 10_000, lease_s=60), *held(1, 5000, 5100, lease_s=60)]
    found = recording(calls, ["web-1", "web-2"], {"web-2": 3000})
    assert judged(found, apart_ns=3 * S).exit_code == 0
    found = recording(calls, ["web-1", "web-2"], {"web-2": 1000})
    results = judged(found, apart_ns=3 * S)
    assert results.exit_code == 1
    assert "the lock admitted a second client" in results.claims["alone"].findings[0].message


def test_processes_of_one_host_are_compared_exactly_whatever_others_do() -> None:
    calls = [*shifts(2), *held(2, 2, 9), *held(3, 5, 6)]
    found = recording(calls, ["web-1", "web-2", "web-3", "web-3"], {"web-2": 3000})
    results = judged(found, apart_ns=3 * S)
    assert results.claims["alone"].numbers["violations"] == 1


@pytest.mark.parametrize(("start_ms", "verdict"), [(950, "unknown"), (1050, "unknown"), (8950, "valid")])
def test_the_clock_error_does_not_hide_an_unreleased_grant(start_ms, verdict):
    found = recording([*held(0, 1000, 9000), *held(1, start_ms, None)], ["web-1", "web-2"])
    assert judged(found, apart_ns=100 * MS).verdict == verdict
