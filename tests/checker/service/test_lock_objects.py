"""A lock object that gives up after a fault keeps raising, although its service is back."""

import pytest

from checker.faults.rules import Rule
from tests.checker.claims.timed_lines import USED, acquire, check, fault, final, release

RAISES = "info raised LockLost"


def judged(*, faults=True, took=0.01, then=()):
    lines = [
        *USED,
        *acquire(3, 1, "ok 1", lease_s=90),
        (3.5, "1 renew a 1 lease_ms=90000"),
        (3.6, "1 ok"),
        *fault("kill", "n1", 4, 5) * faults,
    ]
    for number, at in enumerate(range(4, 50, 2)):
        lines += [
            (at + 0.1, f"{1 + 4 * number} renew a 1 lease_ms=90000"),
            (at + 0.1 + took, f"{1 + 4 * number} {RAISES}"),
        ]
    return check("available", [*lines, *then, *final(200), *acquire(201, 2), *release(202, 2)]).claims["available"]


def test_it_is_exempt_and_listed():
    result = judged()
    assert (result.verdict, [one.rule for one in result.exempt_outages]) == ("valid", [Rule.LOST_OBJECT])


@pytest.mark.parametrize(
    "change",
    [
        {"faults": False},
        {"took": 1},
        {"then": [(51, "101 renew a 1 lease_ms=90000"), (51.1, "101 ok")]},
        {
            "then": [
                (51, "101 acquire b lease_ms=9000"),
                (51.1, "101 ok 2"),
                (52, "101 renew b 2 lease_ms=90000"),
                (52.1, f"101 {RAISES}"),
            ]
        },
    ],
    ids=["it met no fault", "it waits for the server", "it works again", "a fresh lock fails too"],
)
def test_anything_else_is_an_outage(change):
    assert judged(**change).verdict == "invalid"
