"""Builds the scenario of one case. By default, each step or fault follows the previous one."""

from __future__ import annotations

import functools
import math
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from checker import Finding
from checker.bounds import CALL_S, SETTLE_NS, STUCK_S
from checker.claims.catalog import CATALOG, EXCLUSION, OF_NODES
from checker.faults.known_limits import LEFTOVER
from checker.operations import UNLIMITED
from checker.severity import is_safety, proves_itself
from cluster.libraries.runtime.election import WAIT_S_MIN
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.requirements import Evidence, Requirement
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, with_nodes
from fencepost.scenario import Scenario
from nemesis.faults.clients import client_name
from nemesis.kinds import CLIENT_KILL, HOLDS, Value
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, STARTED
from workloads.script_thread_mapping import STEP
from workloads.spec import ANSWER, Step

#: The fault's target, the client that competes with it, and one that must be refused while the rival holds the lock.
VICTIM, RIVAL, WITNESS = 0, 1, 2
KEY, OTHER_KEY = "k1", "k2"
#: The step of the common ending that asks beside the grants that are still held.
ONE_MORE = "one-more"
#: Servers expire grants late by up to this much.
EXPIRY_SLACK_S = 2.0
#: A lease that is not renewed has ended this long after its length. Some servers look only once a second.
PAST_LEASE_S = 1.0
#: How long a client whose connection has broken may take to get an answer again.
RECONNECT_S = 3.0

#: Returns a `Step`. Most steps recur in many cases, and looking one up is much faster than making it.
shared_step: Callable[..., Step] = functools.lru_cache(maxsize=8192, typed=True)(Step)


class Suspect(NamedTuple):
    """A request suspected of causing a violation, and the client call that sent it.

    `late` means that the request was delayed, rather than lost or left unfinished.
    """

    label: str
    call: str
    late: bool


class Cause(NamedTuple):
    """What tells one failure from another, and what its signature is made of.

    `origin` is the client call that sent the request blamed for the violation: one bug, such as a race, can involve
    several of its requests. `late` is true if the request was delayed rather than lost. If no request can be blamed,
    `origin` identifies the case or the lock's state, `late` is None, and `faultless` is true if the violation needed
    neither a fault nor an unusual way to use the lock. `fault` names the fault of a cluster case. `won_by` is the
    request with which a client got a held lock in free contention, where every race has the same `origin`.

    In a cluster case, `circumstance` says whether the fault had begun and which role it hit, `ending` how a node
    died, and `panic` with which message.
    """

    claim: str
    origin: str
    late: bool | None = None
    faultless: bool = False
    fault: str = ""
    won_by: str = ""
    circumstance: str = ""
    ending: str = ""
    panic: str = ""
    #: Of a safety violation in a search: the move during which it showed.
    move: str = ""
    #: Whether its lock state extends a plainer one, so that it may be only another route to that state's bug.
    extends: bool = False

    @property
    def safety(self) -> bool:
        return is_safety(self.claim)

    @property
    def proves_itself(self) -> bool:
        """Whether one occurrence is proof. A slow machine may explain a late answer, but not a node's exit."""
        return proves_itself(self.claim)

    @property
    def kin(self) -> Cause:
        """The cause without its fault. Many faults expose one bug of a cluster, and one suffices to confirm it."""
        return self._replace(fault="", faultless=False, circumstance="") if self.fault else self


class Symptom(NamedTuple):
    """How a violation showed: its claim, the checker's `kind`, and the call and the step that completed it."""

    claim: str
    kind: str | None
    call: str | None
    step: str | None


class Waiver(NamedTuple):
    """The claims that a lock need not keep after what a case does to a client. Most locks need a `usual` waiver.

    The limits of servers are not waivers, but rows of `checker.faults.known_limits`.

    `promise` is the declaration that withdraws it. `after` names the event: kinds of fault, or a step's grant or call.
    Without it, any fault is one. A waiver that is not `proven` may not apply, which leaves the test incomplete.
    """

    claims: frozenset[str] = frozenset()
    reason: str = ""
    promise: str = ""
    after: tuple[str, ...] = ()
    usual: bool = False
    proven: bool = True
    #: Whether the lock may stay taken after the fault has ended.
    lasting: bool = True

    def unless(self, promised: bool) -> Waiver:
        return NO_WAIVER if promised else self

    def covers(self, finding: Finding, evidence: Evidence, steps: Sequence[Step]) -> bool:
        """Return whether a finding came after the event, and can follow from it.

        No fault explains unsafe calls that all began after its end. A step may leave its own client confused for good,
        but not the others. A finding that cites no call is about the servers.
        """
        if finding.claim not in self.claims or not finding.operations:
            return False
        calls = finding.operations
        timeline = evidence.timeline
        if is_safety(finding.claim):
            first_s = min(call.invoked_s for call in calls)
        elif self.lasting:  # but only a lock that was in use by then
            uses = evidence.history.by_key.get(finding.key or "")
            first_s = uses[0].invoke.time / 1e9 if uses else 0
        else:
            first_s = max(call.invoked_s for call in calls)
        first_s -= SETTLE_NS / 1e9
        faults = (one for one in timeline.faults if one.kind in self.after or not self.after)
        starts = [one.start for one in faults if one.took_effect and first_s <= (one.end_s or math.inf)]
        users = {one.id: one.client for one in steps if one.grant in self.after or one.do in self.after}
        used = [one for one in evidence.history.events if (one.value or {}).get(STEP) in users]
        own = any(timeline.client(one.process) in users.values() for one in calls)
        starts += [one.index for one in used if own or first_s <= used[-1].time / 1e9]
        return min(starts, default=math.inf) < max((one.end or math.inf for one in calls), default=math.inf)


NO_WAIVER = Waiver()
#: The claims about what clients see. No waiver covers a node's exit.
OF_CLIENTS = frozenset(CATALOG) - set(OF_NODES)
#: For a grant that nothing ends. That never excuses a second holder.
STUCK = Waiver(frozenset(claim for claim in OF_CLIENTS if not is_safety(claim)), LEFTOVER, "lease: ends")


@dataclass(frozen=True, slots=True)
class Case:
    """One test case: a scripted scenario, and how to report it.

    `row` is the case's row in the table of guarantees, and `request` is the request that its fault targets. A violation
    that the `waiver` covers is reported, but is not a failure. Cases with the same `event` label are variations of one
    test, and their violations have one cause.

    `requires` states the situation that a run must reach. If it does not, `fallback` runs next, or else it is repeated.
    The cases in `then` run if this one was exercised. An `optional` case tries something that an adapter need not
    support, and is not repeated. Without an `essential` case, the others of its row show too little.
    """

    row: str
    title: str
    scenario: Scenario
    request: Suspect | None = None
    waiver: Waiver = NO_WAIVER
    own_server: bool = False
    event: str | None = None
    requires: tuple[Requirement, ...] = ()
    fallback: Case | None = None
    then: tuple[Case, ...] = ()
    optional: bool = False
    #: Whether the tested client may be a fork of the same process as the others.
    forks: bool = True
    essential: bool = False
    #: Whether the lock does not promise to survive its fault, so that the test is complete without that fault.
    unpromised: bool = False
    #: Whether no other case may use its server meanwhile.
    alone: bool = False
    #: For a rerun, how long the first run took to show its violation.
    shown_s: float = math.inf
    #: The name of the trace that it starts like.
    situation: str | None = None
    #: What its traces showed without its fault, each with the cause. The fault is not to blame if that recurs.
    inherited: tuple[tuple[Symptom, Cause], ...] = ()
    #: Returns the cause of a violation of a claim on a key, for a case whose keys differ in their use.
    cause_of: Callable[[str, str | None], Cause] | None = None
    #: Returns a more exact title for one run, for a case that tries several targets.
    title_of: Callable[[Evidence], str] | None = None
    #: Whether it is a generated sequence of actions, or has a fault at a request that another case revealed.
    generated: bool = False
    #: Whether its steps have to keep their times, so that no fault can be added between them.
    has_timetable: bool = False

    @property
    def name(self) -> str:
        return self.scenario.name

    def unmet(self, evidence: Evidence) -> str | None:
        """Return why a run did not reach the case's situation; None if it did."""
        return next(filter(None, (requirement(evidence) for requirement in self.requires)), None)

    def reusing_objects(self) -> Case:
        """Return the case with a last requirement, since it shows too little if each acquire has a new lock object."""
        return replace(self, requires=(*self.requires, requirements.objects_reusable))

    def safety_only(self) -> Case:
        """Return the case without the claims that its unusual call would break in a correct lock."""
        return self.without(OF_CLIENTS - {*EXCLUSION, "fencing", "told"})

    def without(self, claims: Collection[str]) -> Case:
        checks = tuple(name for name in self.scenario.checks if name not in claims)
        return replace(self, scenario=replace(self.scenario, checks=checks))

    def slowed(self, factor: int = 2) -> Case:
        """Return the case with its leases, waits and delays multiplied, so that a slow step fits into a lease.

        A case about a lease of a particular fraction of a second stays as it is.
        """
        scenario = self.scenario
        workload = self.scenario.workload
        if any(dict(step.value).get("lease_ms", 0) % 1000 for step in workload.steps or ()):
            return self

        def slow(step: Step) -> Step:
            value = tuple((name, max(factor * part, UNLIMITED) if "_ms" in name else part) for name, part in step.value)
            return replace(step, value=value, at_ns=factor * step.at_ns, retry_ns=factor * step.retry_ns)

        steps = tuple(map(slow, workload.steps or ()))
        workload = replace(
            workload, steps=steps, lease_ms=factor * workload.lease_ms, timeout_ms=factor * workload.timeout_ms
        )
        faults = tuple(
            replace(one, at_ns=factor * (one.at_ns or 0), for_ns=factor * one.for_ns) for one in scenario.nemesis
        )
        limit_ns = factor * scenario.time_limit_ns
        return replace(self, scenario=replace(scenario, workload=workload, nemesis=faults, time_limit_ns=limit_ns))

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
        self.latency_ms = 0
        self.host_names = False
        self.steps: list[Step] = []
        self.faults: list[FaultSpec] = []
        self._targets: set[int] = set()
        self.last: tuple[str, ...] = ()
        self.delay_s = 0.0
        self._requires: list[Requirement] = [requirements.all_faults_took_effect]
        self.situation: str | None = None
        #: The last steps of the probes that block.
        self._waiters: list[str] = []
        #: The grants that their clients will never release.
        self._abandoned: set[str | None] = set()
        #: The grant that must still be in force when the case ends, if it was granted.
        self.holder: str | None = None
        if warm:  # handshakes and script uploads are not part of the lock's protocol
            self.acquire("warm-up", VICTIM, key=OTHER_KEY)
            self.question("warm-up")
            self.release("warm-up")
        #: The grants that hold a semaphore's other permits, by client.
        self._fillers = {WITNESS + number: f"permit-{number}" for number in range(1, subject.promises.permits)}
        for client, filler in self._fillers.items():
            self.acquire(filler, client)
        #: The first client number without a role.
        self.spare = WITNESS + 1 + len(self._fillers)

    def require(self, *requirements: Requirement) -> None:
        """State what the history must show for the case to count as exercised."""
        self._requires += requirements

    @property
    def other_permits(self) -> list[str]:
        """The grants that now hold a semaphore's other permits."""
        return list(self._fillers.values())

    def sleep(self, seconds: float) -> None:
        self.delay_s = seconds

    def join(self, *signals: str) -> None:
        """Make the next step wait for these signals too."""
        self.last = tuple(dict.fromkeys((*self.last, *signals)))

    def detach(self) -> None:
        """Make the next step wait only for the latest step to start, not to finish."""
        self.last = (f"{self.steps[-1].id}{STARTED}",)

    def in_parallel(self, count: int) -> Iterator[int]:
        """Yield `count` numbers. The steps added for each start together, and the next step waits for all of them."""
        start = self.last
        delay_s = self.delay_s
        ends = list[str]()
        for number in range(count):
            self.last = start
            self.delay_s = delay_s
            yield number
            ends += self.last
        self.last = tuple(dict.fromkeys(ends)) or start

    def add(self, step: Step) -> None:
        assert step.id is not None
        self.steps.append(replace(step, after=self.last, at_ns=step.at_ns + to_ns(self.delay_s)))
        self.last = (step.id,)
        self.delay_s = 0

    def _call(self, id: str, client: int, do: str, key: str, **fields: Any) -> None:
        """Add a step without making it twice, as `add` would. A test has thousands."""
        self.steps.append(shared_step(to_ns(self.delay_s), client, do, key, id=id, after=self.last, **fields))
        self.last = (id,)
        self.delay_s = 0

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
        value = {"lease_ms": round((lease_s or self.lease_s) * 1000), "wait_ms": max(round(wait_s * 1000), UNLIMITED)}
        value |= {"shared": True} if shared else {}
        grant = None if "turns" in usage else id
        self._call(
            id, client, "acquire", key, value=tuple(value.items()), grant=grant, retry_ns=to_ns(retry_s), **usage
        )

    def hold(self, id: str, client: int, who: str, **options: Any) -> None:
        """Add an acquire that must succeed. `who` names its client if it does not."""
        self.acquire(id, client, **options)
        self.require(requirements.granted(id, who))

    def acquire_and_release(self, id: str, client: int, **options: Any) -> None:
        self.acquire(id, client, **options)
        self.release(id)

    def take_turns(self, id: str, client: int, turns: int, hold_s: float, **options: Any) -> None:
        """Add a step that acquires `turns` times, and releases each grant after `hold_s` seconds."""
        self.acquire(id, client, turns=turns, hold_ns=to_ns(hold_s), **options)

    def use(self, do: str, grant: str, *, id: str | None = None, retry_s: float = 0, **usage: Any) -> None:
        acquire = next(step for step in self.steps if step.id == grant)
        id = id or f"{do}-{grant}"
        lease = acquire.value[:1] if do == "renew" else ()
        self._call(id, acquire.client, do, acquire.key, value=lease, grant=grant, retry_ns=to_ns(retry_s), **usage)

    def release(self, grant: str) -> None:
        self.use("release", grant, retry_s=1)

    def release_all(self, grants: Sequence[str]) -> None:
        """Add releases that do not wait for one another, since one of the acquires may still be waiting."""
        for place in self.in_parallel(len(grants)):
            self.release(grants[-1 - place])  # a nested grant first

    def abandon(self, grant: str) -> None:
        """Leave a grant to expire."""
        self._abandoned.add(grant)

    def unreleased(self, client: int | None = None) -> list[str]:
        """Return the grants, of one client or all, that no step releases yet. Their acquires may have failed."""
        over = {step.grant for step in self.steps if step.do in ("release", "raise", "drop")}
        over |= {*self._abandoned, *self._fillers.values()}
        grants = (step.grant for step in self.steps if step.do == "acquire" and client in (None, step.client))
        return [grant for grant in grants if grant is not None and grant not in over]

    def question(self, grant: str) -> None:
        """Add steps in which the holder checks its grant with `held` and `renew`, if the adapter has them."""
        for do, call in (("lost", "held"), ("renew", "renew")):
            if self.subject.can(call):
                self.use(do, grant)

    def probe(self, id: str, client: int, retry_s: float = 0, **options: Any) -> None:
        """Add steps in which `client` tries to acquire, retrying for `retry_s` seconds, and releases at once."""
        self.acquire_and_release(id, client, retry_s=retry_s, **options)
        if self.subject.blocks:  # its acquire blocks until the holder releases
            self._waiters += self.last
            self.last = (id + STARTED,)
            self.sleep(1 + (0 if "until" in options else retry_s))

    def await_probes(self) -> None:
        """Make the next step wait for the probes that block, which its acquire might overtake."""
        self.join(*self._waiters)

    @property
    def _guarded(self) -> bool:
        """Whether a client is stopped between two file operations. It may hold a guard, which no lease ends."""
        return not self.subject.networked and any(one.fault in HOLDS for one in self.faults)

    def take_over(self, id: str = "takeover", *, from_silent: bool = False, **options: Any) -> None:
        """Add a step in which the competing client acquires the lock as soon as any current grant has expired.

        `from_silent` is set if the holder is paused or cut off, so that it cannot keep its lock alive.
        """
        expiry_s = self.lease_s if self._guarded and self.subject.promises.lease == "session" else self.expiry_s
        must_expire = self.subject.promises.lease == "ends" and not self._guarded
        # A refusal is then suspect, and the next step may free the lock. So it asks until the checker can decide.
        promises = self.subject.promises
        if from_silent and (promises.lease in ("ends", "renewed") or promises.session_timeout_s):
            slack_s = EXPIRY_SLACK_S + STUCK_S
        else:
            slack_s = STUCK_S if must_expire else EXPIRY_SLACK_S
        self.acquire(id, RIVAL, retry_s=expiry_s + slack_s, **options)
        if must_expire:
            self.require(requirements.granted(id, "the competing client"))
        elif not self.subject.blocks:
            self.require(requirements.answered(id, "the competing client"))
        self.holder = id
        self.refill()

    def refill(self) -> None:
        """Add steps that take a semaphore's other permits again, because their leases may have run out.

        A longer lease would not do: some locks judge every grant by the lease of the client that asks.
        """
        clients = list(self._fillers) if self.subject.promises.lease == "ends" else []
        for place in self.in_parallel(len(clients)):
            client = clients[place]
            self.release(self._fillers[client])
            self._fillers[client] = f"permit-{client - WITNESS}-{len(self.steps)}"
            self.acquire(self._fillers[client], client, retry_s=EXPIRY_SLACK_S)

    def await_expiry(self) -> None:
        """Make the next step wait until the grants of a killed client have ended. Its connections end at once."""
        declared = self.subject.promises.lease != "session" or self.subject.promises.session_timeout_s
        self.sleep((self.expiry_s if declared else self.lease_s * self.subject.networked) + PAST_LEASE_S)

    def give_back(self, grant: str) -> None:
        """Add steps in which a holder checks and releases a grant that it may have lost."""
        self.question(grant)
        self.release(grant)

    def late_release(self, grant: str) -> None:
        """Add steps in which a former holder releases its expired grant, and check that the new holder keeps the lock.

        Call this after `take_over`.
        """
        self.give_back(grant)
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
        if kind == CLIENT_KILL and isinstance(target, int):
            self._abandoned.update(self.unreleased(target))
        if isinstance(target, int):
            self._targets.add(target)
            target = (client_name(target),)
        spec = FaultSpec(
            kind, target, at_ns=to_ns(self.delay_s), for_ns=to_ns(for_s or self.timeout_s), id=id, after=self.last
        )
        self.faults.append(replace(spec, options=tuple(sorted((options or {}).items())), **fields))
        self.last = (id,)
        self.delay_s = 0

    def heal(self, *ids: str) -> None:
        self.faults = [replace(one, until=self.last) if one.id in ids else one for one in self.faults]
        self.join(*(id + HEALED for id in ids))

    def _one_too_many(self, id: str, lease_s: float) -> requirements.Requirement:
        """Add steps that ask for a lock that is held. Return the requirement that the last of them is refused."""
        subject = self.subject
        options: dict[str, Any] = {"retry_s": RECONNECT_S, "until": (ANSWER,), "lease_s": lease_s}
        past_lease_s = min(lease_s, self.expiry_s) + PAST_LEASE_S
        self.probe(id, WITNESS, **options)
        if subject.blocks:
            self.sleep(past_lease_s if subject.kept_alive else 1)
            return requirements.blocked(id, "a client that asked for the held lock")
        if subject.promises.shared:
            self.probe(f"{id}-reader", WITNESS, shared=True, **options)
        if subject.kept_alive and subject.adapter.form != "election":  # a candidate campaigns for longer than that
            self.sleep(past_lease_s)
            # Twice, because an attempt may remove a lock that looks stale, and still report a refusal.
            self.take_turns(id := f"{id}-later", WITNESS, 2, 0, **options)
        return requirements.refused(id, "a client that asked for the held lock")

    def _end(self) -> None:
        """Add the ending of every case.

        One holder too many asks beside the grants that are still held, and again after a lease that renews itself. Then
        the lock must become free, and must work as before for the client that met the fault.
        """
        subject = self.subject
        held = self.unreleased()
        if any(step.key == KEY for step in self.steps if step.grant in held):
            refused = self._one_too_many(ONE_MORE, self.lease_s)
            if self.holder in held:
                self.require(requirements.if_granted(self.holder, refused))
        self.release_all(held)
        self.await_probes()
        self.acquire_and_release("free-again", RIVAL, retry_s=self.expiry_s + STUCK_S)
        # No earlier grant is left, so a shorter lease can save time.
        short = subject.kept_alive and not self._fillers and subject.adapter.form != "election"
        lease_s = subject.lease_s if short else self.lease_s
        # A release may leave its lease to expire. Refusals prove nothing until after that.
        patience_s = RECONNECT_S + self.expiry_s + STUCK_S
        self.hold("works-again", VICTIM, "the tested client", retry_s=patience_s, lease_s=lease_s)
        self.refill()
        self.require(self._one_too_many("last", lease_s))
        self.release_all(["works-again", *self._fillers.values()])

    def case(self, name: str, row: str, title: str, *, nodes: int | None = None, **fields: Any) -> Case:
        """Add the common ending and return the finished case. The run's final phase follows the ending.

        With `nodes`, the case starts that many servers of its own.
        """
        self._end()
        if self._guarded:  # a call that waits for the guard has to outlast the fault
            self.timeout_s = max(self.timeout_s, *(one.for_ns / 1e9 + RECONNECT_S for one in self.faults))
        if self.subject.adapter.form == "election":  # a candidate may first have to watch a whole lease
            self.timeout_s = max(self.timeout_s, CALL_S + self.expiry_s)
        base = self.subject.base if nodes is None else with_nodes(self.subject.base, nodes)
        workload = replace(
            base.workload,
            clients=1 + max(self._targets | {step.client for step in self.steps}),
            keys=max(int(step.key[1:]) for step in self.steps),
            lease_ms=round(self.lease_s * 1000),
            timeout_ms=round(self.timeout_s * 1000),
            steps=tuple(self.steps),
            wire=True,
            host_names=self.host_names,
            latency_ms=self.latency_ms,
        )
        limit_ns = sum(step.at_ns + step.retry_ns + to_ns(self._wait_s(step)) for step in self.steps)
        limit_ns += sum(fault.for_ns for fault in self.faults) + to_ns(self.lease_s + 2 * self.timeout_s)
        scenario = replace(
            base,
            name=name,
            workload=workload,
            nemesis=tuple(self.faults),
            time_limit_ns=limit_ns,
        )
        fields |= {"own_server": nodes is not None, "situation": self.situation}
        return Case(row, title, scenario, requires=tuple(self._requires), **fields)

    def _wait_s(self, step: Step) -> float:
        """Return the seconds that a step's acquires may wait. A candidate campaigns even if it is not asked to wait."""
        wait_ms: int = dict(step.value).get("wait_ms", 0)
        campaigns = self.subject.adapter.form == "election" and step.do == "acquire"
        return max(wait_ms / 1000, campaigns * (WAIT_S_MIN + self.lease_s))


def to_ns(seconds: float) -> int:
    return round(seconds * 1000) * 10**6
