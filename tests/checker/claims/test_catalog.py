"""The claims' records, and the headline that is derived from them."""

import pytest

import checker
from checker import CATALOG, ClaimResult, Family, Results, Severity, Verdict, headline
from checker.claims import catalog
from checker.severity import headline_of, worst_first


def test_the_released_order_of_explanation_is_kept_because_finding_ids_depend_on_it():
    released = (
        "alone mutual-exclusion permits read-write protects resource available told leases answers timely fencing"
        " ghosts recovery linearizable"
    )
    ranked = [name for name in CATALOG if catalog.rank(name) < catalog.UNRANKED]
    assert " ".join(sorted(ranked, key=catalog.rank)) == released
    assert {catalog.rank(name) for name in ("agreement", "progress", "order", "from-the-future")} == {catalog.UNRANKED}


@pytest.mark.parametrize("claim", CATALOG.values(), ids=CATALOG)
def test_every_record_is_complete(claim):
    assert claim.description.endswith(".")
    assert claim.harm[0].islower()
    assert claim.name in checker.CLAIMS
    assert claim.family is not Family.EXCLUSION or claim.severity is Severity.SAFETY
    assert claim.family is not Family.LIVENESS or claim.severity is Severity.AVAILABILITY


def test_the_released_tables_of_promises_are_still_importable():
    from checker.promises import BY_TOKENS, OF_SEVERAL, missing

    assert set(BY_TOKENS) == {"linearizable", "fencing", "leases", "order"}
    assert OF_SEVERAL == ("permits", "read-write")
    assert missing("fencing", checker.Promises())
    assert missing("fencing", checker.Promises(tokens="per-key")) is None


def test_safety_is_listed_before_availability():
    assert sorted(["timely", "available", "fencing", "permits"], key=worst_first) == [
        "permits",
        "fencing",
        "available",
        "timely",
    ]


@pytest.mark.parametrize(
    ("violated", "more", "expected"),
    [
        (["available", "mutual-exclusion"], {}, "unsafe: two clients held the lock; 1 availability problem"),
        (["told", "mutual-exclusion"], {"cases": 9}, "unsafe: two clients held the lock; 1 more safety violation"),
        (["available", "available"], {"cases": 89}, "no safety violation in 89 cases; 2 availability problems"),
        ([], {"undecided": ["timely", "fencing"]}, "no safety violation, but no verdict on fencing"),
        (["from-the-future"], {}, "unsafe: from-the-future is violated"),
    ],
)
def test_headline(violated, more, expected):
    assert headline(violated, **more) == expected


@pytest.mark.parametrize("verdict", [Verdict.UNKNOWN, Verdict.NOT_JUDGED, Verdict.NOT_PROMISED])
def test_a_check_that_decided_no_safety_claim_does_not_call_the_lock_safe(verdict):
    claims = {"fencing": verdict, "coverage": Verdict.VALID, "available": Verdict.INVALID}
    results = Results({name: ClaimResult(one) for name, one in claims.items()}, {}, {}, 0.0)
    assert headline_of(results) == "no verdict on safety; 1 availability problem"
