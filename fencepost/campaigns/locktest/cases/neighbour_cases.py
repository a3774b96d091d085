"""The experiment that shows whether the cases of a test disturb one another on their shared server.

A library may have one lease for a whole application, and remove every lock that is older, or that its own clock calls
expired. Cases differ in their leases and clocks, so they would then take one another's locks. These two cases run
together on purpose. If the first loses its lock beside the second, but never alone, that is what happened.
"""

from __future__ import annotations

from checker.bounds import LATE_S
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT, OWN, holding
from fencepost.campaigns.locktest.cases.case_scenario import PAST_LEASE_S, VICTIM, Case, Script
from fencepost.campaigns.locktest.cases.client_fault_cases import CLIENT_CLOCKS, CLOCK_JUMP, JUMP_NS
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_CLOCK

BESIDE_OTHERS = "beside-others"


def holder(subject: LockUnderTest) -> Case:
    """Return a case that keeps a long lease for more than twice the usual one."""
    hold_s = 2 * (subject.lease_s + PAST_LEASE_S) + LATE_S
    script = holding(subject, 3 * hold_s)
    script.sleep(hold_s)
    script.holder = OWN
    return script.case(BESIDE_OTHERS, NO_FAULT, "a long lease is held while other locks have short ones")


def neighbour(subject: LockUnderTest) -> Case:
    """Return a case that uses its own lock after the usual lease has passed, and then with a clock that is ahead."""
    script = Script(subject)
    script.sleep(subject.lease_s + PAST_LEASE_S)
    script.probe("later", VICTIM)
    script.fault("clock", CLIENT_CLOCK, options={"jump": JUMP_NS})
    script.probe("ahead", VICTIM)
    script.heal("clock")
    title = "a client of another lock has a short lease, and a clock that is ahead"
    return script.case("neighbour", CLOCK_JUMP, title, waiver=CLIENT_CLOCKS, optional=True)
