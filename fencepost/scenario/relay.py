"""Decides whether a scenario begins with the relay (`workloads.lock_relay`), and what that may do."""

from __future__ import annotations

from checker import Promises
from checker.claims import sole_holder
from fencepost.scenario import adapters
from fencepost.scenario.model import Scenario
from fencepost.scenario.workload import lacks_for_rules
from workloads.lock_relay import RelayPlan


def plan(scenario: Scenario) -> RelayPlan | None:
    """Return what the relay does; None if there is none. A scenario that is derived from another may not fit one."""
    if not scenario.workload.rules:
        return None
    promises = adapters.promises(scenario) or Promises()
    if lacks_for_rules(scenario.workload, promises.permits):
        return None
    times_out = promises.lease == "renewed" or (promises.lease == "session" and bool(promises.session_timeout_s))
    # Only a library's client is a process that can be stopped, and `alone` assumes that no hold outlasts its session.
    may_pause = scenario.library is not None and sole_holder.CLAIM not in scenario.checks
    return RelayPlan(scenario.workload, promises, pauses=times_out and may_pause)
