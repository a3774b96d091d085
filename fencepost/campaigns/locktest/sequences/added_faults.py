"""Test cases that repeat another case with a fault at a request that it has revealed, such as a takeover or a retry.

The other case's steps stay as they are. While a message is delayed or its client paused, a further client takes the
lock if it can, and one more tries it afterwards. The steps that follow the request's own wait for that.
"""

from __future__ import annotations

import zlib
from dataclasses import replace
from typing import NamedTuple

from checker.bounds import STUCK_S
from fencepost.campaigns.locktest.cases import request_cases, requirements
from fencepost.campaigns.locktest.cases.baseline_cases import QUEUE_S, RARE
from fencepost.campaigns.locktest.cases.case_scenario import EXPIRY_SLACK_S, STUCK, Case, Script, Suspect, Waiver, to_ns
from fencepost.campaigns.locktest.cases.request_cases import RequestFault
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.sequences.sent_requests import BACKGROUND, Sent
from fencepost.scenario import Scenario
from fencepost.scenario.reader import NAME_CHARACTERS_MAX
from nemesis.kinds import CLIENT_KILL, CLIENT_PAUSE, FAILURES, HOLDS, MESSAGE_FAULTS
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, STARTED, TIMEOUT

#: In a name, this separates the other case from the added fault.
JOINT = "+"
FAILED_CLEAN_UP = Waiver(STUCK.claims, "a second fault at the request that recovers from the first", usual=True)


class Aim(NamedTuple):
    """A fault at a request. The request is `rare` if it comes from code that no traced call has run."""

    sent: Sent
    fault: RequestFault
    rare: bool


def faults(subject: LockUnderTest, sent: Sent) -> list[RequestFault]:
    """Return the single faults that apply. Host names of their own would change the other case's course."""
    known = request_cases.faults(subject, sent.request)
    return [fault for fault in known if fault.then is None and fault is not request_cases.KILL_ELSEWHERE]


def name_of(parent: str, aim: Aim) -> str:
    name = f"{parent}{JOINT}{aim.sent.step}.{aim.sent.request.slug}.{aim.fault.name}"
    if len(name) <= NAME_CHARACTERS_MAX:
        return name
    digest = f"{JOINT}{zlib.crc32(name.encode()):08x}"
    return parent[: NAME_CHARACTERS_MAX - len(digest)] + digest


def case(subject: LockUnderTest, parent: Case, aim: Aim) -> Case:
    sent = aim.sent
    fault = aim.fault
    scenario = parent.scenario
    workload = scenario.workload
    branch = _branch(subject, parent, aim)

    def later(signals: tuple[str, ...]) -> tuple[str, ...]:
        return (*signals, *branch.last) if sent.step in signals and sent.call != BACKGROUND else signals

    def postponed(one: FaultSpec) -> FaultSpec:
        # A fault cannot hit a client that is between two processes.
        kills = (kill.id + HEALED for kill in branch.faults if kill.id and kill.fault == CLIENT_KILL)
        hits_again = one.id in following and one.target == branch.faults[0].target
        return replace(one, after=(*later(one.after), *(kills if hits_again else ())))

    following = set() if sent.call == BACKGROUND else _following(sent.step, scenario)
    steps = (*(replace(step, after=later(step.after)) for step in workload.steps or ()), *branch.steps)
    nemesis = (*map(postponed, scenario.nemesis), *branch.faults)
    held_ns = branch.faults[0].for_ns
    workload = replace(
        workload,
        steps=steps,
        clients=max(workload.clients, *(1 + step.client for step in steps)),
        timeout_ms=workload.timeout_ms + held_ns // 10**6,
    )
    scenario = replace(
        scenario,
        name=name_of(parent.name, aim),
        workload=workload,
        nemesis=nemesis,
        time_limit_ns=scenario.time_limit_ns + 2 * held_ns + to_ns(STUCK_S),
    )
    call = RARE + sent.call if aim.rare else sent.call
    where = f"in the background of client {sent.client}" if sent.call == BACKGROUND else f"in client {sent.client}'s"
    where += "" if sent.call == BACKGROUND else f" {sent.call.replace('lost', 'check')}"
    return Case(
        fault.row,
        f"{parent.title}; {where}, {fault.title.format(sent.request.name)}",
        scenario,
        request=Suspect(sent.request.label, call, fault.delays),
        waiver=_waiver(subject, parent, aim),
        requires=(requirements.all_faults_took_effect,),
        optional=True,  # the request may depend on timing
        inherited=parent.inherited,
        generated=True,
    )


def _following(step: str, scenario: Scenario) -> set[str]:
    """Return the ids of the steps and faults that start only after a step has ended."""
    waits = {one.id: one.after for one in scenario.workload.steps or () if one.id}
    waits |= {one.id: one.after for one in scenario.nemesis if one.id}
    found = set[str]()
    new = {id for id, signals in waits.items() if step in signals}
    while new:
        found |= new
        new = {id for id, signals in waits.items() if any(one.partition(".")[0] in new for one in signals)} - found
    return found


def _branch(subject: LockUnderTest, parent: Case, aim: Aim) -> Script:
    """Return a script with only the added faults, and the steps of the further clients."""
    sent = aim.sent
    fault = aim.fault
    workload = parent.scenario.workload
    # The other case already takes a semaphore's other permits.
    alone = replace(subject, promises=replace(subject.promises, permits=1))
    script = Script(alone, workload.lease_ms / 1000, warm=False)
    id = f"added-{len(parent.scenario.nemesis) + 1}"
    script.last = (sent.step + STARTED,)
    step = None if sent.call == BACKGROUND else sent.step
    script.fault(id, fault.kind, sent.client, step=step, options=fault.options(sent.request))
    if fault.name == "kill":
        script.fault(f"{id}-kill", CLIENT_KILL, sent.client, for_s=0.5)
        script.heal(id)  # no other client waits for its replacement, which may outlast a lease
    elif fault.delays:
        key = next(one.key for one in workload.steps or () if one.id == sent.step)
        _overtake(script, id, aim, key, workload.clients)
    elif fault.kind in HOLDS:
        script.faults[0] = replace(script.faults[0], until=(TIMEOUT,), for_ns=to_ns(request_cases.TIMEOUT_S))
        script.join(id + HEALED)
    return script


def _overtake(script: Script, id: str, aim: Aim, key: str, rival: int) -> None:
    """Add steps in which `rival` acquires the lock before the fault `id` ends, and the next client tries it after."""
    subject = script.subject
    lasting = id
    if aim.fault.name == "pause":
        script.fault(lasting := f"{id}-pause", CLIENT_PAUSE, aim.sent.client)
        script.heal(id)
    expiry_s = script.expiry_s if subject.networked or subject.promises.lease != "session" else script.lease_s
    script.acquire(f"{id}-rival", rival, retry_s=expiry_s + EXPIRY_SLACK_S, key=key)
    script.heal(lasting)
    script.sleep(QUEUE_S)
    script.probe(f"{id}-witness", rival + 1, key=key)
    script.release(f"{id}-rival")


def _waiver(subject: LockUnderTest, parent: Case, aim: Aim) -> Waiver:
    recovers = any(one.fault in MESSAGE_FAULTS and one.step == aim.sent.step for one in parent.scenario.nemesis)
    if parent.waiver.claims and parent.waiver.lasting:
        return parent.waiver
    if recovers and aim.fault.kind in FAILURES:
        return FAILED_CLEAN_UP
    own = aim.fault.waiver(subject, aim.sent.call)
    return own if own.claims else parent.waiver
