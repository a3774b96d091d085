"""One holder whose calls on its grant keep raising. Each exception gives its client a new process number."""

import pytest

from checker.promises import EVERYTHING
from tests.checker.claims.timed_lines import LEADER, acquire, check, fault, final, release


@pytest.mark.parametrize("healed_s", [4, 70])
@pytest.mark.parametrize(("call", "answer"), [("lost a 1", "fail held"), ("renew a 1 lease_ms={lease_ms}", "ok")])
@pytest.mark.parametrize(("until_s", "lease_s", "verdict"), [(60, 90, "invalid"), (25, 90, "valid"), (60, 20, "valid")])
def test_it_is_an_outage_if_it_outlasts_the_bound_within_the_lease(healed_s, call, answer, until_s, lease_s, verdict):
    call = call.format(lease_ms=1000 * lease_s)
    lines = [LEADER, *acquire(1, 1, "ok 1", lease_s), (2, f"1 {call}"), (2.1, f"1 {answer}")]
    lines += fault("kill", "n3", 3, healed_s)
    for number, at in enumerate(range(8, until_s, 2)):
        process = 1 + 4 * number
        lines += [(at, f"{process} {call}"), (at + 1, f"{process} info raised OSError: timeout")]
    lines += final(200) + acquire(201, 2) + release(202, 2)
    assert check("available", lines, 3, survives=EVERYTHING).claims["available"].verdict == verdict
