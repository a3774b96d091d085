"""The final phase of a run: every client, and then a fresh one, acquires and releases every key.

Clients take turns on each key, so a healthy lock is never contended and the phase takes a few round trips. A client
whose acquire fails or whose release raises retries for long enough that `checker.claims.reacquire_after_heal` can
distinguish a slow lock from a broken one. If it still fails, the phase ends, unless it gets `Overtime`. If a released
key is slow to reach the next client, an earlier fault may be the cause, so the phase waits for the fault's effects to
expire and tries that handover again.

The fresh client shows that the faults left nothing that shuts newcomers out. The cases of a test mostly have a newcomer
already: a client that first connected after the last fault, and gets its first grant here. If every call of the phase
has succeeded, they start no other, which saves a quarter of their processes.

The workload `steady` uses thousands of keys, so only one goes from client to client. The keys that an earlier run has
abandoned are demanded too, for twice the time in which they must expire. So are two kinds of the run's own keys, which
its clients may block only until they exit: those that were last refused although no client held them, and those whose
renewals should have stopped with a release that raised.

A key that a story still holds under a long lease needs one answer, which shows a lost grant. A fresh key takes its
turns.

After faults, a `ServiceCheck` tries every call that the lock offers: on all clients of `steady`, and otherwise on one
client of each node of a cluster, and on those whose last renewal or question got no answer.
"""

from __future__ import annotations

import asyncio
import itertools
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any

from checker import Promises
from checker.bounds import FAILURES_MIN
from checker.claims.ghost_locks import KEEPER
from checker.claims.reacquire_after_heal import patience_ns
from checker.claims.waits import NO_RECOVERY, has_worked
from checker.error_reasons import Reason
from checker.faults.traits import traits
from checker.history import NEMESIS, Event
from checker.operations import Operation, is_answered, operation_of, refused
from checker.promises import EVERYTHING
from checker.witness_calls import WITNESS
from cluster.libraries.clients import LibraryClients
from cluster.quantities import NS_PER_MS
from fencepost.runs.overtime import Overtime
from fencepost.runs.running_leases import RunningLeases
from fencepost.runs.service_check import ServiceCheck
from fencepost.scenario import Scenario, adapters, keepers
from nemesis.faults.clients import client_name
from workloads import kinds, script_thread_mapping
from workloads.behaviours import steady
from workloads.behaviours.final_generator import PATIENCE_MS, per_thread_steps
from workloads.behaviours.read_back import MUST_BE_FREE
from workloads.generators.client_state_machine import Step, names
from workloads.generators.combinators import idle
from workloads.generators.generator import Generator
from workloads.interpreter import Interpreter

#: The start of the ID of a step that acquires a spare key before the faults begin.
WARM_UP = "warm-"
#: Above this many pairs of client and key, each client takes only some keys; the first and last rounds take all.
PAIRS_MAX = 500
#: The same after scripted steps, which name the clients that matter to each key.
SCRIPTED_PAIRS_MAX = 24
#: The number of non-waiting acquires of a key that was just released, to expose a release that frees nothing.
IMMEDIATE_ATTEMPTS = 7
RETRY_WAIT_MS = 1000
#: A shorter lease would expire before those attempts can show that its release did nothing.
LEASE_MS_MIN = 1000
#: The pause between attempts: at first, and after `IMMEDIATE_ATTEMPTS`.
PAUSE_S, LONG_PAUSE_S = 0.1, 0.5
#: The checker's bound for recovery starts a moment after healing.
RECOVERY_SLACK_S = 3
#: A new leader may extend all leases by its election timeout, and grant none that is shorter. So each second of a
#: failover may add this many seconds to a lease.
EXTENSION = 3


def is_judged(scenario: Scenario) -> bool:
    """Return whether the scenario checks `available` or `recovery`, the claims that judge the final phase."""
    return not {"available", "recovery"}.isdisjoint(scenario.checks)


def budget_s(scenario: Scenario) -> float:
    """Return the seconds that the final phase's rounds may take.

    This allows for one round that waits for a grant to expire, one that is repeated, and two that keep failing.
    """
    spec = scenario.workload
    leases = [spec.lease_ms, LEASE_MS_MIN, *(dict(step.value).get("lease_ms", 0) for step in spec.steps or ())]
    patience_s = _patience_s(adapters.promises(scenario) or Promises(), min(max(leases), kinds.OUTLASTED_MS_MAX))
    patience_s += _late_s(scenario)
    return (FAILURES_MIN + 2) * patience_s + 2 * _failing_s(scenario) + (FAILURES_MIN + 1) * spec.timeout_ms / 1000


def demand_s(scenario: Scenario, lease_ms: int) -> float:
    """Return the seconds for which a key is demanded. An unseen election may begin its lease again, once."""
    return 2 * (_patience_s(adapters.promises(scenario) or Promises(), lease_ms) + _late_s(scenario))


class FinalPhase:
    """Runs the final phase, in which clients take turns on each key to show that the lock still works.

    All client events of the run must go through `record`. `processes` are the client processes if the run tests a
    library, else None. `earlier` has the calls of an earlier run with which the history starts.
    """

    def __init__(
        self,
        scenario: Scenario,
        record: Callable[..., Event],
        processes: LibraryClients | None,
        earlier: Sequence[Event] = (),
        *,
        awaits_expiry: bool = True,
        overtime: Overtime | None = None,
    ) -> None:
        self._overtime = overtime
        self._spec = scenario.workload
        self._clients = keepers.all_clients(scenario)
        self._nodes = scenario.nodes
        self._promises = adapters.promises(scenario) or Promises()
        self._record = record
        self._failing_s = _failing_s(scenario)
        self._processes = processes
        fixed = processes is not None and self._promises.lease == "ends"
        self._lease_ms = max(self._spec.lease_ms, LEASE_MS_MIN if fixed else 0)
        self._leases: RunningLeases | None = None
        if not awaits_expiry and self._promises.lease == "ends":
            self._leases = RunningLeases(refuses=processes is None or "timely" in scenario.checks)
        self._pairs_max = PAIRS_MAX if self._spec.steps is None or processes is None else SCRIPTED_PAIRS_MAX
        self._may_repeat = processes is not None and bool(scenario.nemesis)
        #: Whether a key that had just been released was not granted in any of the immediate attempts.
        self._slow = False
        self._invokes: dict[int, Event] = {}
        self._worked: set[str] = set()
        #: The clients that have had a grant, and whether a call has not succeeded since the phase began.
        self._served: set[int] = set()
        self._troubled = False
        #: Whether each client's latest renewal, and its latest question, was answered.
        self._answered: dict[tuple[int, str], bool] = {}
        self._has_faults = bool(scenario.nemesis)
        #: A search has seen every call work before its first fault, which may precede this run's first release.
        self._is_searched = bool(earlier) or any(spec.is_walk for spec in scenario.nemesis)
        self._hits_cluster = scenario.nodes > 1 and any(
            traits(spec.fault).group != "clients" for spec in scenario.nemesis
        )
        # Runs with other seeds may have left locks on the same servers.
        self._fresh_prefix = f"{self._spec.prefix}f{scenario.seed:x}-"
        self._last_acquire: dict[str, Operation] = {}
        #: The keys whose latest call was refused.
        self._refused: set[str] = set()
        #: When a call last succeeded, and the longest time in which none did (ns).
        self._succeeded_ns = self._silence_ns = 0
        #: The keys whose latest grant was followed by a release that raised.
        self._release_raised: set[str] = set()
        self._unreleased: dict[object, Operation] = {}
        #: The longest lease (ms) of the grants that may exist without a holder, by key.
        self._orphans: dict[str, int] = {}
        self._late_s = _late_s(scenario)
        self._demand_s = partial(demand_s, scenario)
        #: The lease (ms) of each key that an earlier run has abandoned.
        self._inherited: dict[str, int] = {
            str(invoke.key): (invoke.value or {})["lease_ms"]
            for invoke, completion in itertools.pairwise(earlier)
            if (completion.f, completion.type) == ("acquire", "info")
        }
        #: The same for all keys that are demanded.
        self._demanded = dict(self._inherited)
        #: Those of them that no lease can explain.
        self._certainly_free: Collection[str] = ()

    def record(self, *fields: Any, **named: Any) -> Event:
        event = self._record(*fields, **named)
        if self._leases is not None:
            self._leases.see(event)
        if isinstance(event.process, int) and event.f in ("acquire", "release"):
            if event.type == "invoke":
                self._invokes[event.process] = event
            else:
                self._observe(operation_of(event.process, self._invokes.pop(event.process), event), event)
        elif isinstance(event.process, int) and event.f in self._spec.asks and event.type != "invoke":
            self._answered[event.process % self._clients, event.f] = has_worked(event)
        elif event.f == WITNESS and event.key in self._last_acquire:
            self._orphan(self._last_acquire[event.key])  # a witness may leave an entry that has to expire
        return event

    def _observe(self, call: Operation, answer: Event) -> None:
        if call.outcome == "ok":
            self._worked.add(call.f)
            self._served.add(call.process % self._clients)
            self._silence_ns = max(self._silence_ns, answer.time - self._succeeded_ns)
            self._succeeded_ns = answer.time
        else:
            self._troubled = True
        if call.f == "release" and call.reason is Reason.RAISED:
            self._release_raised.add(call.key)
        elif call.outcome == "ok":
            self._release_raised.discard(call.key)
        if refused(call):
            self._refused.add(call.key)
        else:
            self._refused.discard(call.key)
        acquire = call
        if call.f == "acquire":
            self._last_acquire[call.key] = call
            if (handle := (names(answer) or {}).get("grant")) is not None:
                self._unreleased[handle] = call
        elif self._promises.lease != "never" or call.reason is not Reason.RAISED:
            acquire = self._unreleased.pop(call.value.get("grant"), call)
        if call.outcome != "ok" and call.error != "not-held" and not refused(call):
            self._orphan(acquire)

    def _orphan(self, acquire: Operation) -> None:
        lease_ms = max(self._spec.lease_ms, acquire.value.get("lease_ms", 0))
        if lease_ms <= kinds.OUTLASTED_MS_MAX:
            self._orphans[acquire.key] = max(lease_ms, self._orphans.get(acquire.key, 0))

    async def run(
        self, clients: Interpreter, threads: Sequence[int], first: Generator, late: Collection[int] = ()
    ) -> None:
        """Run the phase on these client threads.

        `first` generates the workload's own final operations, which the claim `ghosts` judges. Library clients skip
        them. The `late` clients first connected after the last fault.
        """
        newcomers, self._troubled = set(late).intersection(threads) - self._served, False
        await self._demand_inherited(clients, threads)
        if self._spec.kind == steady.KIND:
            # A client that still fails is on record by then. One defect should violate one claim.
            if threads := await self._check_service(clients, threads):
                await self._demand_refused(clients, threads)
                await self._demand_half_released(clients, threads)
                await self._take_turns(clients, threads[: self._nodes], first, newcomers)
        elif await self._take_turns(clients, threads, first, newcomers) and self._spec.asks:
            doubtful = {client for (client, _), answered in self._answered.items() if not answered}
            doubtful.update(threads[: self._nodes] if self._hits_cluster else ())
            await self._check_service(clients, sorted(doubtful.intersection(threads)))

    async def _check_service(self, clients: Interpreter, threads: Sequence[int]) -> Sequence[int]:
        """Record each call that does not work again for these clients, and return those for which all do."""
        # If no release ever worked, the coverage floor reports the adapter.
        is_due = self._is_searched or (self._has_faults and "release" in self._worked)
        if not (threads and is_due):
            return threads
        check = ServiceCheck(threads, self._spec.asks, self._fresh_prefix, self._lease_ms, self._failing_s)
        await clients.run(check)
        for wait in check.given_up():
            self._record(NEMESIS, "info", NO_RECOVERY, value=wait.to_value())
            threads = [thread for thread in threads if thread not in wait.clients]
        return threads

    async def _take_turns(
        self, clients: Interpreter, threads: Sequence[int], first: Generator, newcomers: Collection[int]
    ) -> bool:
        """Pass the keys from client to client, and return whether that worked."""
        keys = self._keys()
        if held := await self._challenge_holders(clients, keys, threads):
            keys = [key for key in keys if key not in held]
            for key in keys if self._processes is None else ():  # `first` would have waited for their leases
                self._orphan(self._last_acquire[key])
            keys.append(f"{self._fresh_prefix}spare")
        if self._processes is None and not held:
            await clients.run(first)
            keys = [key for key in keys if self._last_acquire[key].outcome == "ok"]
        else:
            await self._release_leftovers(clients)
            if not await self._round(clients, _assign_keys(keys, threads, 0), released=False):
                return False
        sample = keys[: max(1, self._pairs_max // len(threads))]
        for shift in range(1, len(threads)):
            if not await self._round(clients, _assign_keys(sample, threads, shift)):
                return False
            if not await self._repeat_if_slow(clients, sample, threads, shift):
                return False
        if newcomers and sample == keys and not self._troubled:
            return True
        clients.reconnect(threads[0])
        if self._processes is not None:
            await self._processes.discard(client_name(threads[0]))
        served = await self._round(clients, dict.fromkeys(keys, threads[0]))
        return served and await self._repeat_if_slow(clients, sample, threads, 0)

    async def _challenge_holders(self, clients: Interpreter, keys: Sequence[str], threads: Sequence[int]) -> set[str]:
        """Try to acquire each key that a story holds under a long lease, and return those keys.

        A library's attempt is repeated until it is answered: its connection may be stale, or the nodes' store may
        still be recovering.
        """
        held = [] if self._leases is None else list(filter(self._leases.is_held, keys))
        time = asyncio.get_running_loop().time
        deadline, pending = time() + self._failing_s, _assign_keys(held, threads, 0)
        while pending:
            before = dict(self._last_acquire)
            steps = [(thread, self._acquire(key, 0, released=True)) for key, thread in pending.items()]
            await clients.run(per_thread_steps(steps))
            is_stopped = before == self._last_acquire
            pending = {key: thread for key, thread in pending.items() if not is_answered(self._last_acquire[key])}
            if not pending or is_stopped or self._processes is None or time() > deadline:
                break
            await asyncio.sleep(LONG_PAUSE_S)
        return set(held)

    def _keys(self) -> list[str]:
        """Return the keys that go from client to client."""
        if self._spec.kind == steady.KIND:
            return [self._spec.key_names()[0]]
        abandoned = set(self._spec.key_names()[self._spec.keys :])
        kept = {key for key, call in self._last_acquire.items() if call.value.get("step") == KEEPER}
        keys = sorted(self._last_acquire.keys() - abandoned - kept)
        # No fault is aimed at the key with which a client only opened its connection.
        return [key for key in keys if not str(self._last_acquire[key].value.get("step")).startswith(WARM_UP)] or keys

    async def _demand_inherited(self, clients: Interpreter, threads: Sequence[int]) -> None:
        if self._inherited:
            self._orphans |= self._inherited
            await self._round(clients, _assign_keys(list(self._inherited), threads, 0), released=False)

    async def _demand_refused(self, clients: Interpreter, threads: Sequence[int]) -> None:
        """Demand the free keys whose last call was refused. Under full load, starved servers would explain that."""
        may_be_held = self._orphans.keys() | {grant.key for grant in self._unreleased.values()}
        questions = {key for key in self._refused if self._last_acquire[key].value.get("step") == MUST_BE_FREE}
        if set(EVERYTHING) <= set(self._promises.survives):
            self._certainly_free = questions
        keys = sorted(questions | (self._refused - may_be_held))[: len(threads)]
        if keys and self._spec.lease_ms <= kinds.OUTLASTED_MS_MAX:
            # The damage may lie only on the node that refused.
            askers = {key: self._last_acquire[key].process % self._clients for key in keys}
            same = {key: thread for key, thread in askers.items() if thread in threads}
            await self._demand(clients, _assign_keys(keys, threads, 0) | same)

    async def _demand_half_released(self, clients: Interpreter, threads: Sequence[int]) -> None:
        """Demand some keys whose release raised, if their lease is brief. Their clients may still be renewing them."""
        keys = sorted(self._release_raised)[: len(threads)]
        patience_s = _patience_s(self._promises, self._spec.lease_ms)
        if keys and self._promises.lease == "renewed" and patience_s < self._failing_s:
            # No failover may have been measured yet, so the checker would count each refusal of an extended lease.
            await clients.run(idle(round(patience_s * 1e9) + EXTENSION * self._silence_ns))
            await self._demand(clients, _assign_keys(keys, threads, 0))

    async def _demand(self, clients: Interpreter, takers: Mapping[str, int]) -> None:
        self._demanded |= dict.fromkeys(takers, self._spec.lease_ms)  # a failover may rightly lose a release
        await self._round(clients, takers, released=False)

    async def _repeat_if_slow(
        self, clients: Interpreter, keys: Sequence[str], threads: Sequence[int], shift: int
    ) -> bool:
        """If a released key was slow to reach the next client, run those two rounds again, at most once per run.

        First wait until every grant of unknown outcome must have expired. Return whether the phase should continue.
        """
        if not (self._slow and self._may_repeat) or self._spec.lease_ms > kinds.OUTLASTED_MS_MAX:
            return True
        self._may_repeat = False
        await asyncio.sleep(_patience_s(self._promises, self._lease_ms))
        before, after = (_assign_keys(keys, threads, one) for one in (shift - 1, shift))
        return await self._round(clients, before) and await self._round(clients, after)

    async def _release_leftovers(self, clients: Interpreter) -> None:
        """Release the grants that the workload left held and that do not expire, the latest first."""
        if self._spec.kind == steady.KIND and self._spec.overrun:
            return  # it has abandoned them, and a later run demands them
        for grant in reversed([*self._unreleased.values()]):
            assert grant.completion is not None
            if self._promises.lease == "ends":
                self._orphan(grant)
                continue
            caller: dict[str, Any] = {name: grant.value[name] for name in ("thread", "child") if name in grant.value}
            release = Step("release", grant.key, {**(names(grant.completion) or {}), **caller})
            await clients.run(
                per_thread_steps([(grant.process % (self._clients * script_thread_mapping.count(self._spec)), release)])
            )

    async def _round(self, clients: Interpreter, takers: Mapping[str, int], *, released: bool = True) -> bool:
        """Acquire and release each key once. `takers` maps each key to the client thread that does so.

        Return whether the final phase should continue.
        """
        time = asyncio.get_running_loop().time
        began, pending = time(), dict(takers)
        raised: defaultdict[str, list[float]] = defaultdict(list)
        for attempt in itertools.count():
            before = dict(self._last_acquire)
            steps = [(thread, self._acquire(key, attempt, released=released)) for key, thread in pending.items()]
            await clients.run(per_thread_steps(steps))
            if before == self._last_acquire or "acquire" not in self._worked:
                break  # the run was stopped, or the coverage floor will report the adapter
            granted = {key for key in pending if self._last_acquire[key].outcome == "ok"}
            for key in self._not_released(granted):
                granted.remove(key)
                raised[key].append(began := time())
                is_overdue = len(raised[key]) >= FAILURES_MIN and began - raised[key][0] > self._failing_s
                if is_overdue and not await self._has_overtime():
                    return False
            for key in granted:
                del pending[key]
            if not pending:
                return "release" in self._worked
            self._slow |= released and not raised and attempt + 1 >= IMMEDIATE_ATTEMPTS
            if not await self._pause_before_retry(attempt, time() - began, pending):
                break
        return False

    def _not_released(self, keys: set[str]) -> list[str]:
        # If no release ever worked, the coverage floor reports the adapter.
        return sorted(keys & self._release_raised) if "release" in self._worked else []

    async def _pause_before_retry(self, attempt: int, tried_s: float, keys: Collection[str]) -> bool:
        """Pause after a failed attempt. Return False at once if these keys have had all their time."""
        is_overdue = attempt >= FAILURES_MIN and tried_s > max(map(self._limit_s, keys))
        if is_overdue and not await self._has_overtime():
            return False
        await asyncio.sleep(PAUSE_S if attempt < IMMEDIATE_ATTEMPTS else LONG_PAUSE_S)
        return True

    async def _has_overtime(self) -> bool:
        return self._overtime is not None and await self._overtime.is_granted()

    def _acquire(self, key: str, attempt: int, *, released: bool) -> Step:
        wait_ms = 0 if released and attempt < IMMEDIATE_ATTEMPTS else RETRY_WAIT_MS
        was_refused = self._spec.kind == steady.KIND and key in self._refused
        if not (released or was_refused) and attempt == 0 and key in self._orphans:
            # A library that ignores the limit must not be killed while it rightly waits for an expiry.
            wait_ms = self._orphans[key] + PATIENCE_MS
        return Step("acquire", key, {"lease_ms": self._scripted_lease_ms(key) or self._lease_ms, "wait_ms": wait_ms})

    def _scripted_lease_ms(self, key: str) -> int:
        """Return the lease of all scripted acquires of a key, since some locks allow no other; 0 if they differ."""
        steps = self._spec.steps or () if self._processes is not None else ()
        leases = [dict(step.value)["lease_ms"] for step in steps if (step.do, step.key) == ("acquire", key)]
        return leases[0] if len(leases) > 1 and len(set(leases)) == 1 else 0

    def _limit_s(self, key: str) -> float:
        if key in self._certainly_free:
            return self._failing_s
        patience_s = _patience_s(self._promises if key in self._orphans else Promises(), self._orphans.get(key, 0))
        patience_s += self._late_s
        if self._hits_cluster and self._processes is not None:
            patience_s *= 2  # only this cluster can show whether its lock is stuck or late
        if key in self._demanded:
            patience_s = max(patience_s, self._demand_s(self._demanded[key]))
        return patience_s if refused(self._last_acquire[key]) else max(patience_s, self._failing_s)


def _late_s(scenario: Scenario) -> float:
    """Return the seconds by which a key that `steady` has inherited may outlive its lease."""
    return (scenario.late_ns or 0) / 1e9 if scenario.workload.kind == steady.KIND else 0


def _failing_s(scenario: Scenario) -> float:
    return scenario.recovery_ns / 1e9 + RECOVERY_SLACK_S


def _patience_s(promises: Promises, lease_ms: int) -> float:
    return patience_ns(promises, lease_ms * NS_PER_MS) / 1e9


def _assign_keys(keys: Sequence[str], threads: Sequence[int], shift: int) -> dict[str, int]:
    return {key: threads[(place + shift) % len(threads)] for place, key in enumerate(keys)}
