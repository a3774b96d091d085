"""A service may extend a lease whenever its holder asks whether it still has the lock. Leases here are 3 s."""

import pytest

from checker.promises import EVERYTHING
from tests.checker.claims.timed_lines import check, fault, outcome


def polled(key, holder, lost_at=None, until=9, asks_until=9):
    """The holder asks about its lock twice a second, and so does a rival, who gets it at `lost_at`."""
    rival, lines = holder + 2, [(0.1, f"{holder} acquire {key} lease_ms=3000"), (0.11, f"{holder} ok")]
    for at in (half / 2 for half in range(1, 2 * until + 1)):
        if at <= asks_until:
            lines += [(at, f"{holder} lost {key}"), (at + 0.01, f"{holder} fail held")]
        lines += [(at + 0.2, f"{rival} acquire {key} lease_ms=3000")]
        lines += [(at + 0.21, f"{rival} {'ok' if at == lost_at else 'fail held'}")]
        if at == lost_at:
            break
    return lines


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        pytest.param([*polled("a", 0), *polled("b", 1, lost_at=3)], "invalid", id="through one node only"),
        pytest.param([*polled("a", 0), *polled("b", 1)], "valid", id="through both"),
        pytest.param([*polled("a", 0, lost_at=3.5), *polled("b", 1, lost_at=3)], "valid", id="through neither"),
        pytest.param([*polled("a", 0), *polled("b", 1, lost_at=8)], "valid", id="the servers fix a longer lease"),
        pytest.param([*polled("a", 0, asks_until=1), *polled("b", 1, lost_at=3)], "valid", id="only a late expiry"),
        pytest.param([*polled("a", 0), *polled("b", 1, lost_at=4, asks_until=0.5)], "valid", id="it stopped asking"),
        pytest.param(
            [*polled("a", 0), *polled("b", 1, lost_at=3), *fault("kill", "n1", 3.4, 4)],
            "valid",
            id="a restart may have extended the lease",
        ),
    ],
)
def test_a_lock_that_held_keeps_alive_must_not_go_to_a_rival(lines, expected):
    assert outcome(check("mutual-exclusion", lines, survives=EVERYTHING)) == expected


@pytest.mark.parametrize(("asks_until", "expected"), [(12, "valid"), (1, "invalid")])
def test_a_lock_is_not_free_while_held_may_keep_it_alive(asks_until, expected):
    assert outcome(check("available", polled("a", 0, until=12, asks_until=asks_until))) == expected


def test_asking_after_the_lease_does_not_explain_a_stuck_lock():
    late = [line for at in (4.6, 7.6, 10.6) for line in ((at, "0 lost a"), (at + 0.01, "0 fail held"))]
    assert outcome(check("available", [*polled("a", 0, until=12, asks_until=0), *late])) == "invalid"
