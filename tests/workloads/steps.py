"""Builds scripted steps, and runs them in virtual time."""

from __future__ import annotations

from checker.history import Event
from tests.workloads.simulate import Respond, simulate
from tests.workloads.virtual import MS
from workloads.scripted_steps import scripted
from workloads.spec import Step

ASKED = (("lease_ms", 1_000), ("wait_ms", 0))


def acquire(at_ms: int, client: int, grant: str | None = None) -> Step:
    return Step(at_ms * MS, client, "acquire", "k1", ASKED, grant)


def release(at_ms: int, client: int, grant: str) -> Step:
    return Step(at_ms * MS, client, "release", "k1", (), grant)


def done(steps: list[Step], respond: Respond) -> list[Event]:
    return [event for event in simulate(scripted(steps), respond, threads=3) if event.type == "invoke"]
