"""Builds the scenario of one case. By default, each step or fault follows the previous one."""

from __future__ import annotations

import math
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from fencepost.locktest.cases.requirements import Evidence, Requirement
from fencepost.locktest.lock_under_test import LockUnderTest, with_nodes
from fencepost.scenario import Scenario
from nemesis.faults.clients import client_name
from nemesis.kinds import Value
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, STARTED
from workloads.spec import Step

#: The fault's target, the client that competes with it, and one that must be refused while the rival holds the lock.
VICTIM, RIVAL, WITNESS = 0, 1, 2
KEY, OTHER_KEY = "k1", "k2"
#: Servers expire grants late by up to this much.
EXPIRY_SLACK_S = 2.0
#: Refusals for this long after an expiry are enough for the checker to call a lock stuck.
STUCK_S = 5.5
#: What a call may take beyond its wait and the faults that delay it: more than the claim `timely` allows.
CALL_S = 8.0


class Suspect(NamedTuple):
    """A request suspected of causing a violation, and the client call that sent it.

    `late` means that the request was delayed, rather than lost or left unfinished.
    """

    label: str
    call: str
    late: bool


@dataclass(frozen=True, slots=True)
class Case:
    """One test case: a scripted scenario, and how to report it.

    `row` is the case's row in the table of guarantees, and `request` is the request that its fault targets. `promised`
    is whether the lock promises to survive the case; if not, a violation is reported but is not a failure. Cases with
    the same `event` label are variations of one test, and their violations are reported as one failure.

    `requires` states the situation that a run must reach. If it does not, `fallback` runs next, or else the same case.
    """

    row: str
    title: str
    scenario: Scenario
    request: Suspect | None = None
    promised: bool = True
    own_server: bool = False
    event: str | None = None
    requires: tuple[Requirement, ...] = ()
    fallback: Case | None = None

    @property
    def name(self) -> str:
        return self.scenario.name

    def unmet(self, evidence: Evidence) -> str | None:
        """Return why a run did not reach the case's situation; None if it did."""
        return next(filter(None, (requirement(evidence) for requirement in self.requires)), None)

    def prefixed(self, prefix: str) -> Case:
        """Return the case with `prefix` prepended to the name of each lock."""
        workload = self.scenario.workload
        steps = tuple(replace(step, key=prefix + step.key) for step in workload.steps or ())
        workload = replace(workload, prefix=prefix + workload.prefix, steps=steps)
        return replace(self, scenario=replace(self.scenario, workload=workload))


class Script:
    """A builder for the steps and faults of one case.

    The *victim* is the client that the fault targets, the *rival* competes with it, and the *witness* must be refused
    while the rival holds the lock. An acquire's id also names its grant. `last` holds the signals (such as a step's end
    or a fault's healing) that the next step or fault waits for.
    """

    def __init__(self, subject: LockUnderTest, lease_s: float = 0, *, warm: bool = True) -> None:
        self.subject = subject
        # Many locks take only whole seconds, which must fail only the cases that test fractional leases.
        self.lease_s = max(math.ceil(lease_s), subject.lease_s)
        self.expiry_s = subject.expiry_s(self.lease_s)
        self.timeout_s = CALL_S + self.expiry_s
        self.steps: list[Step] = []
        self.faults: list[FaultSpec] = []
        self.last: tuple[str, ...] = ()
        self._delay_s = 0.0
        self._requires: list[Requirement] = []
        if warm:  # handshakes and script uploads are not part of the lock's protocol
            self.acquire("warm-up", VICTIM, key=OTHER_KEY)
            self.question("warm-up")
            self.release("warm-up")
        self._fillers = [f"permit-{number}" for number in range(1, subject.promises.permits)]
        for number, filler in enumerate(self._fillers, WITNESS + 1):
            self.acquire(filler, number)
        #: The first client number without a role.
        self.spare = WITNESS + 1 + len(self._fillers)

    def require(self, *requirements: Requirement) -> None:
        """State what the history must show for the case to count as exercised."""
        self._requires += requirements

    def sleep(self, seconds: float) -> None:
        self._delay_s = seconds

    def join(self, *signals: str) -> None:
        """Make the next step wait for these signals too."""
        self.last = tuple(dict.fromkeys((*self.last, *signals)))

    def detach(self) -> None:
        """Make the next step wait only for the latest step to start, not to finish."""
        self.last = (f"{self.steps[-1].id}{STARTED}",)

    def add(self, step: Step) -> None:
        assert step.id is not None
        self.steps.append(replace(step, after=self.last, at_ns=step.at_ns + _ns(self._delay_s)))
        self.last, self._delay_s = (step.id,), 0

    def acquire(
        self,
        id: str,
        client: int,
        *,
        wait_s: float = 0,
        retry_s: float = 0,
        lease_s: float = 0,
        key: str = KEY,
        shared: bool = False,
        **usage: Any,
    ) -> None:
        value = {"lease_ms": round((lease_s or self.lease_s) * 1000), "wait_ms": round(wait_s * 1000)}
        value |= {"shared": True} if shared else {}
        self.add(Step(0, client, "acquire", key, tuple(value.items()), id, id=id, retry_ns=_ns(retry_s), **usage))

    def use(self, do: str, grant: str, *, id: str | None = None, retry_s: float = 0, **usage: Any) -> None:
        acquire = next(step for step in self.steps if step.id == grant)
        id = id or f"{do}-{grant}"
        lease = acquire.value[:1] if do == "renew" else ()
        self.add(Step(0, acquire.client, do, acquire.key, lease, grant, id=id, retry_ns=_ns(retry_s), **usage))

    def release(self, grant: str) -> None:
        self.use("release", grant, retry_s=1)

    def question(self, grant: str) -> None:
        """Add steps in which the holder checks its grant with `held` and `renew`, if the adapter has them."""
        for do, call in (("lost", "held"), ("renew", "renew")):
            if self.subject.can(call):
                self.use(do, grant)

    def probe(self, id: str, client: int, retry_s: float = 0) -> None:
        """Add steps in which `client` tries to acquire, retrying for `retry_s` seconds, and releases at once."""
        self.acquire(id, client, retry_s=retry_s)
        self.release(id)
        if self.subject.adapter.makes_locks:  # its acquire blocks until the holder releases
            self.last = (id + STARTED,)
            self.sleep(1 + retry_s)

    def take_over(self) -> None:
        """Add a step in which the competing client acquires the lock as soon as any current grant has expired."""
        self.acquire("takeover", RIVAL, retry_s=self.expiry_s + EXPIRY_SLACK_S)

    def late_release(self, grant: str) -> None:
        """Add steps in which a former holder releases its expired grant, and check that the new holder keeps the lock.

        Call this after `take_over`.
        """
        self.question(grant)
        self.release(grant)
        self.probe("witness", WITNESS)
        self.release("takeover")

    def fault(
        self,
        id: str,
        kind: str,
        target: int | str | tuple[str, ...] | None = VICTIM,
        *,
        for_s: float = 0,
        options: dict[str, Value] | None = None,
        **fields: Any,
    ) -> None:
        """Add a fault that lasts until `heal`, or for `for_s` seconds. An integer `target` is a client's number."""
        target = (client_name(target),) if isinstance(target, int) else target
        spec = FaultSpec(
            kind, target, at_ns=_ns(self._delay_s), for_ns=_ns(for_s or self.timeout_s), id=id, after=self.last
        )
        self.faults.append(replace(spec, options=tuple(sorted((options or {}).items())), **fields))
        self.last, self._delay_s = (id,), 0

    def heal(self, *ids: str) -> None:
        self.faults = [replace(one, until=self.last) if one.id in ids else one for one in self.faults]
        self.join(*(id + HEALED for id in ids))

    def case(self, name: str, row: str, title: str, *, nodes: int | None = None, **fields: Any) -> Case:
        """Add two closing checks and return the finished case.

        The checks are that the rival client can acquire the lock, and then that the victim client can. The run's final
        phase follows them. With `nodes`, the case starts that many servers of its own.
        """
        self.probe("free-again", RIVAL, retry_s=self.expiry_s + STUCK_S)
        self.probe("works-again", VICTIM, retry_s=1)
        for filler in self._fillers:
            self.release(filler)
        if self.subject.adapter.form == "election":  # a candidate may first have to watch a whole lease
            self.timeout_s = max(self.timeout_s, CALL_S + self.expiry_s)
        base = self.subject.base if nodes is None else with_nodes(self.subject.base, nodes)
        workload = replace(
            base.workload,
            clients=1 + max(step.client for step in self.steps),
            keys=len({step.key for step in self.steps}),
            lease_ms=round(self.lease_s * 1000),
            timeout_ms=round(self.timeout_s * 1000),
            steps=tuple(self.steps),
            wire=True,
        )
        limit_ns = sum(step.at_ns + step.retry_ns + dict(step.value).get("wait_ms", 0) * 10**6 for step in self.steps)
        limit_ns += sum(fault.for_ns for fault in self.faults) + _ns(self.lease_s + 2 * self.timeout_s)
        scenario = replace(
            base,
            name=name,
            workload=workload,
            nemesis=tuple(self.faults),
            time_limit_ns=limit_ns,
        )
        return Case(row, title, scenario, own_server=nodes is not None, requires=tuple(self._requires), **fields)


def _ns(seconds: float) -> int:
    return round(seconds * 1000) * 10**6
