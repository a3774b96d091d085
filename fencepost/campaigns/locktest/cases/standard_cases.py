"""Test cases that do not depend on the lock's requests: timing, client faults and usage patterns.

They affect only their own clients, so they can share a server.
"""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.campaigns.locktest.cases import (
    client_fault_cases,
    contention_cases,
    lease_cases,
    usage_cases,
    wait_cases,
)
from fencepost.campaigns.locktest.cases.baseline_cases import KILLED, PAUSED, USAGE
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.cases.client_fault_cases import CLOCK_JUMP, DISCONNECTED
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest

ROWS = (contention_cases.CONTENTION, KILLED, PAUSED, DISCONNECTED, CLOCK_JUMP, USAGE)


def cases(subject: LockUnderTest) -> Iterator[Case]:
    for topic in (contention_cases, wait_cases, lease_cases, client_fault_cases, usage_cases):
        yield from topic.cases(subject)
