"""Makes a stored replay follow today's version of the scenario that found its bug.

A scenario says what its author demands of a lock, and the author may have demanded too much.

1. A replay has today's code, assumptions and checks.
2. Only clean runs of the stored steps and faults, under rules that demand no less, count towards a fix.
3. An edited story runs as it is today. It can show the bug, which is otherwise *no longer checked*.
4. A replay that still has a fault or a workload which the scenario has dropped does not run at all.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from checker.claims import asserted, leases, log_messages
from checker.severity import is_safety
from cluster.registry import UnknownNameError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import story_changes
from fencepost.campaigns.replays.reduction.outline import WEAKER
from fencepost.findings.example import ORIGIN
from fencepost.results.bugs import expectations
from fencepost.results.bugs.own_steps import phrase
from fencepost.scenario import Scenario, ScenarioError, adapters, read
from fencepost.scenario.reproduces import Reproduces
from nemesis.kinds import RANDOM
from nemesis.spec import FaultSpec

#: The fields of a scenario that say which code runs, and how to reach it.
_CODE = ("path", "library", "version", "server_version", "mutant", "subject", "python", "deployment")
_ACCESS = ("servers", "hosts", "auth", "tls", "ready_timeout_ns")
#: The assumptions of every check, and the bounds of leases and availability. A larger number demands less.
_ASSUMPTIONS = ("clock_error", "settle", "connects_to", "quorum")
_BOUNDS = ("late_ns", "progress_ns", "overtaking_ns", "recovery_ns", "recovery", "leader_changes_max", "expiry_factor")
#: The settings of a workload that can ask too much of a correct lock. The others only make a bug more or less likely.
_USAGE = ("kind", "lease_ms", "hold_ms", "wait_ms", "overrun", "timeout_ms", "write_delay_ms")


@dataclass(frozen=True, slots=True)
class Followed:
    """What to replay today, if anything. `edit` describes a change that may be why the bug does not show."""

    scenario: Scenario | None
    edit: str = ""


def origin_file(replay: Path) -> Path:
    return replay.with_suffix(Path(ORIGIN).suffix)


def origin_of(replay: Path) -> Scenario | None:
    """Return the scenario that found a replay's bug, as it was then. The findings of earlier releases lack it."""
    for file in filter(Path.is_file, (origin_file(replay), RunFolder(replay.parent).scenario)):
        with contextlib.suppress(ScenarioError):
            return read(file)
    return None


def on_code_of(story: Scenario, current: Scenario) -> Scenario:
    """Return a stored scenario for the code that `current` tests, without the versions and variables of its report."""
    return replace(story, **{name: getattr(current, name) for name in (*_CODE, *_ACCESS)})


def follow(story: Scenario, origin: Scenario | None, current: Scenario) -> Followed:
    """Return the replay `story` as the scenario `current` would have it. That was `origin` when it found the bug."""
    bug = story.reproduces or Reproduces()
    if current.test is not None or story.test is not None:
        return _of_test(story, current, bug)
    if withdrawn := next(_withdrawn_checks(story, current, bug), ""):
        return Followed(None, withdrawn)
    rules = {name: getattr(current, name) for name in (*_ASSUMPTIONS, *_BOUNDS, "checks", "fail_on_log")}
    today = replace(on_code_of(story, current), **rules)
    relaxed = next(_relaxed(story, today, bug), "")
    if plot(story) == plot(current):
        return Followed(today, relaxed)
    if current.workload.steps and (origin or story).workload.steps:
        edit = _edit_of_story(story, origin, current, bug)
        if edit:
            return _todays_story(story, current, bug, edit)
    elif dropped := next(_dropped(story, origin, current, bug), ""):
        return Followed(None, dropped)
    return Followed(today, relaxed)


def _edit_of_story(story: Scenario, origin: Scenario | None, current: Scenario, bug: Reproduces) -> str:
    """Return why the stored story no longer stands for today's; empty if it does."""
    before = origin and story_changes.anonymous(origin)
    dropped = next(_dropped(story, before, story_changes.anonymous(current), bug), "")
    if edit := dropped or story_changes.edited_step(origin or story, current):
        return edit
    # What a step may expect depends on all the others, so an addition can be the correction of a wrong story.
    return story_changes.addition(origin, current) if origin and asserted.CLAIM in bug.checks else ""


def _todays_story(story: Scenario, current: Scenario, bug: Reproduces, edit: str) -> Followed:
    """Return the edited story. It has never failed, so it does not inherit the rate of the stored one."""
    step: str | None = ""
    if asserted.CLAIM in bug.checks and bug.step:
        step = expectations.counterpart(bug.step, story.workload.steps, current.workload.steps)
    if step is None:
        return Followed(None, f"the story no longer has the expectation of {phrase(bug.step)}")
    return Followed(replace(current, seed=story.seed, reproduces=replace(bug.with_rate(0, 0), step=step)), edit)


def plot(scenario: Scenario) -> tuple[object, ...]:
    return scenario.nodes, scenario.roles, scenario.workload, scenario.nemesis


def _of_test(story: Scenario, current: Scenario, bug: Reproduces) -> Followed:
    """Follow a test. Its cases choose their own faults, checks and bounds, apart from those that its file gives."""
    if bug.checks and set(bug.checks) <= _unpromised(current):
        return Followed(None, f"the adapter now lists {bug.checks[0]} as unpromised")
    unset = Scenario("", current.workload, 0)
    given = (name for name in (*_ASSUMPTIONS, *_BOUNDS) if getattr(current, name) != getattr(unset, name))
    looser = {name: getattr(current, name) for name in given if _is_looser(name, story, current)}
    today = replace(on_code_of(story, current), fail_on_log=current.fail_on_log, **looser)
    return Followed(today, next(_relaxed(story, today, bug), ""))


def _unpromised(scenario: Scenario) -> set[str]:
    with contextlib.suppress(UnknownNameError):  # the run reports that
        if (adapter := adapters.for_scenario(scenario)) is not None:
            return set(adapter.unpromised)
    return set()


def _withdrawn_checks(story: Scenario, current: Scenario, bug: Reproduces) -> Iterator[str]:
    own = set(bug.checks)
    if not own:
        return
    if own <= set(story.checks) - {*current.checks, asserted.CLAIM}:
        yield f"the scenario no longer has the check {bug.checks[0]}"
    if own <= set(current.expect.named) - set(story.expect.named):
        yield f"the scenario now expects a violation of {bug.checks[0]}"


def _relaxed(story: Scenario, today: Scenario, bug: Reproduces) -> Iterator[str]:
    """Yield each rule of the bug's checks that demands less than it did."""
    if log_messages.CLAIM in bug.checks and not set(story.fail_on_log) <= set(today.fail_on_log):
        yield "the scenario's fail_on_log has changed"
    if bug.checks in ((asserted.CLAIM,), (log_messages.CLAIM,)):  # no assumption exempts these
        return
    is_bounded = leases.CLAIM in bug.checks or not _is_unsafe(bug)
    rules = (*_ASSUMPTIONS, *_BOUNDS) if is_bounded else _ASSUMPTIONS
    for name in rules:
        if _is_looser(name, story, today):
            yield f"the scenario's assumption {name.removesuffix('_ns').removesuffix('_max')} has changed"


def _is_unsafe(bug: Reproduces) -> bool:
    return bool(bug.checks) and all(map(is_safety, bug.checks))


def _is_looser(name: str, before: Scenario, now: Scenario) -> bool:
    old, new = getattr(before, name), getattr(now, name)
    are_numbers = {type(old), type(new)} <= {int, float}
    return bool(new > old if are_numbers else new != old)


def _dropped(story: Scenario, origin: Scenario | None, current: Scenario, bug: Reproduces) -> Iterator[str]:
    """Yield what the replay does to the lock, and the scenario no longer does."""
    used = {fault.fault for fault in story.nemesis}
    if origin is None:  # the replay names nodes and times, so only the kinds of its faults can be compared
        offered = {kind for fault in current.nemesis for kind in _kinds(fault, used)}
        yield from (f"the scenario no longer has the fault {kind}" for kind in sorted(used - offered))
        return
    needed = [fault for fault in origin.nemesis if _kinds(fault, used)]
    # Times decide whether faults overlap. A suite that is short of time moves them itself.
    with_times = len(needed) > 1 and origin.time_limit_ns == current.time_limit_ns
    for fault in needed:
        alike = [other for other in current.nemesis if other.fault == fault.fault]
        if not alike:
            yield f"the scenario no longer has the fault {fault.fault}"
        elif not any(_includes(other, fault, used, with_times=with_times) for other in alike):
            yield f"the scenario's fault {fault.fault} has changed"
    for name in _USAGE:
        if getattr(origin.workload, name) != getattr(current.workload, name):
            yield f"the workload's {name.removesuffix('_ms')} has changed"
    if not origin.roles.items() <= current.roles.items():
        yield "the story's roles have changed"
    if bool(origin.workload.steps) != bool(current.workload.steps):
        yield "the scenario has another workload"
    if current.nodes > origin.nodes and not _is_unsafe(bug):
        yield "the scenario now has more nodes"


def _kinds(fault: FaultSpec, used: set[str]) -> set[str]:
    """Return those of a replay's `used` kinds of fault that can stem from a scenario's fault."""
    drawn = dict(fault.options).get("kinds") if fault.fault == RANDOM else (fault.fault,)
    if not isinstance(drawn, tuple):
        return used
    return used & {fault.fault, *drawn, *(WEAKER.get(str(kind)) for kind in drawn)}


def _includes(new: FaultSpec, old: FaultSpec, used: set[str], *, with_times: bool) -> bool:
    """Return whether a fault does at least what an earlier one of its kind did to a replay."""
    if old.fault == RANDOM:
        others = [{name: value for name, value in fault.options if name != "kinds"} for fault in (old, new)]
        return others[0] == others[1] and _kinds(old, used) <= _kinds(new, used)
    if not with_times:
        new = replace(new, at_ns=old.at_ns, every_ns=old.every_ns)
    return new.for_ns >= old.for_ns and replace(new, for_ns=old.for_ns, id=old.id) == old
