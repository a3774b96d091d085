"""The keepers: further clients that hold locks across the faults of a random workload, on keys of their own.

The workload's clients release a lock long before a failover ends, so a service that forgot it would go unnoticed.

1. Each *holder* keeps one lock. One *rival* on each node keeps asking for those in the `key_ledger`.
2. A fault may rightly end a session, and that lock would show nothing afterwards. So a holder takes a fresh key once
   the faults are healed and every node has refused its lock. It also does before its lease ends.
3. A fixed lease does not depend on its holder's node, so one such lock is enough for each fault. The others rest for
   some faults, which shows damage that takes several.
4. A lock that has never refused may block, and a waiter need not notice that its holder was forgotten. Its rivals ask
   only between faults, after a fresh key has shown that their node serves. Their waiting counts as a refusal.
5. A fault may last until the time limit, so the last questions follow the recovery.
6. One rival first dies with a lock under the workload's lease. The final phase demands it, which tests expiry.

Like `steady`, this generator changes in place, so no combinator may wrap it.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from checker.bounds import HUNG_NS, SETTLE_NS
from checker.claims.ghost_locks import KEEPER
from checker.error_reasons import HELD
from checker.history import Event
from checker.promises import Promises
from cluster.quantities import NS_PER_MS
from workloads import step_results
from workloads.behaviours.key_ledger import KeyLedger
from workloads.behaviours.steady import IDLE_NS, RELEASES_MAX
from workloads.behaviours.steady_client import Hold
from workloads.generators.client_state_machine import names
from workloads.generators.generator import Answer, CallFault, Context, Generator, Nothing, Op, Wait, earliest
from workloads.script_thread_mapping import STEP
from workloads.spec import WorkloadSpec

#: A keeper's pause after a refusal or an error.
PAUSE_NS = 250 * NS_PER_MS
#: How long the last questions may take. A client may first have to reconnect.
CONCLUSION_NS = 10_000 * NS_PER_MS


@dataclass(frozen=True, slots=True)
class KeeperPlan:
    """The keepers' threads, the lease of a kept lock, and the key of rule 6 if the run can wait for an expiry."""

    holders: range
    rivals: range
    lease_ms: int
    abandoned: tuple[str, ...]
    promises: Promises


@dataclass(slots=True, eq=False)
class _Keeper:
    thread: int
    node: str
    hold: Hold | None = None
    #: The key of its open call, and when that call began.
    calling: str | None = None
    called_ns: int = 0
    rested_ns: int = 0
    #: Whether it has been granted a lock since the last fault.
    is_served: bool = True


@dataclass(slots=True, eq=False)
class _Lock:
    """A place for one kept lock. A semaphore has a holder for each permit."""

    key: str
    holders: Sequence[_Keeper]
    has_met_fault: bool = False


class Keepers:
    """Runs the generator `workload` beside the keepers, and ends with it."""

    def __init__(
        self, workload: Generator, spec: WorkloadSpec, plan: KeeperPlan, seed: int, node: Callable[[int], str]
    ) -> None:
        self._workload = workload
        self._spec = spec
        self._plan = plan
        self._others = frozenset(range(spec.clients))
        self._draws = random.Random(f"{seed}/keepers")
        self._ledger = KeyLedger(self._draws)
        self._fresh = (f"{spec.prefix}kept{seed:x}-{number}" for number in itertools.count(1))
        self._keepers = {thread: _Keeper(thread, node(thread)) for thread in (*plan.holders, *plan.rivals)}
        self._rivals = [self._keepers[thread] for thread in plan.rivals]
        holders, permits = [self._keepers[thread] for thread in plan.holders], plan.promises.permits
        teams = (holders[first : first + permits] for first in range(0, len(holders), permits))
        self._locks = [_Lock(next(self._fresh), team) for team in teams]
        self._to_abandon = list(plan.abandoned)
        self._nodes = {rival.node for rival in self._rivals}
        self._faults: set[str] = set()
        self._changed_ns = 0
        self._refuses = False
        #: When the last questions must end, once they have begun.
        self._end_ns: int | None = None

    def see_fault(self, event: Event) -> None:
        """Follow the nemesis. Every node must be asked again after each of its actions."""
        match event.value:
            case {"action": "inject", "fault": fault}:
                self._faults.add(fault)
            case {"action": "healed" | "skipped", "fault": fault}:
                self._faults.discard(fault)
                self._ledger.next_epoch(self._nodes)
            case _:
                return
        self._doubt_all(event.time)

    def conclusion(self, serving: Sequence[str], now: int) -> Generator:
        """Return the generator that asks the serving nodes for every kept lock, and then releases it."""
        self._workload = Nothing()
        self._end_ns = now + CONCLUSION_NS
        self._nodes.intersection_update(serving)
        self._faults.clear()
        self._ledger.end_rests()
        self._doubt_all(now)
        for keeper in self._keepers.values():
            keeper.calling = None
        return self

    def _doubt_all(self, now: int) -> None:
        self._changed_ns = now
        self._ledger.note_crash(self._nodes)
        for lock in self._locks:
            lock.has_met_fault = self._ledger.is_held(lock.key)
        for rival in self._rivals:
            rival.is_served = False

    def op(self, ctx: Context) -> Answer:
        answer, self._workload = self._workload.op(ctx.among(self._others))
        if isinstance(answer, Op):
            return answer, self
        for lock in self._locks:
            if self._is_spent(lock, ctx.time):
                self._replace(lock.key)
        is_concluding = self._end_ns is not None
        for thread in ctx.free:
            keeper = self._keepers.get(thread)
            if keeper is None or ctx.time < keeper.rested_ns:
                continue
            if call := self._release(keeper):
                return call, self
            if keeper.hold is None and (answer or is_concluding) and (call := self._acquire(keeper)):
                return call, self
        if answer is None and self._is_done(ctx.time):
            return None, self
        return earliest(answer or Wait(), Wait(ctx.time + IDLE_NS)), self

    def _is_done(self, now: int) -> bool:
        """Return whether no call needs the generator any more: a waiter needs a release, and so does a late grant."""
        keepers = self._keepers.values()
        if self._end_ns is not None and now < self._end_ns + HUNG_NS and any(keeper.hold for keeper in keepers):
            return False
        return not any(keeper.calling and now < keeper.called_ns + HUNG_NS + SETTLE_NS for keeper in keepers)

    def _is_spent(self, lock: _Lock, now: int) -> bool:
        """Return whether the holders should release this lock."""
        if self._end_ns is not None and now >= self._end_ns:
            return True
        if not self._ledger.is_held(lock.key):
            return False
        lease_ns = self._plan.lease_ms * NS_PER_MS
        age_ns = now - min(holder.called_ns for holder in lock.holders)
        if age_ns > lease_ns * (0.9 if self._faults or lock.has_met_fault else 0.4):
            return True
        unasked = self._ledger.doubted(lock.key) & self._nodes
        for rival in () if self._refuses else self._rivals:
            waited_ns = now - rival.called_ns if rival.calling == lock.key else 0
            if waited_ns > min(HUNG_NS, self._spec.timeout_ms * NS_PER_MS // 2):
                return True
            if waited_ns > SETTLE_NS // 2 and rival.called_ns >= self._changed_ns:
                unasked.discard(rival.node)
        return lock.has_met_fault and not self._faults and not unasked

    def _replace(self, key: str) -> None:
        self._ledger.remove(key)
        for lock in self._locks:
            if lock.key == key:
                lock.key = next(self._fresh)
                lock.has_met_fault = False

    def _lock_of(self, keeper: _Keeper) -> _Lock | None:
        return next((lock for lock in self._locks if keeper in lock.holders), None)

    def _release(self, keeper: _Keeper) -> Op | None:
        hold, lock = keeper.hold, self._lock_of(keeper)
        if hold is None or (lock is not None and lock.key == hold.key):
            return None
        fate = CallFault.DIES if hold.key in self._plan.abandoned else None
        return Op(keeper.thread, "release", hold.key, hold.grant, fate=fate)

    def _acquire(self, keeper: _Keeper) -> Op | None:
        if (lock := self._lock_of(keeper)) is not None:
            key = lock.key if self._end_ns is None else None
        elif self._to_abandon:
            return Op(keeper.thread, "acquire", self._to_abandon.pop(), {"lease_ms": self._spec.lease_ms, "wait_ms": 0})
        else:
            key = self._question(keeper)
        if key is None:
            return None
        return Op(keeper.thread, "acquire", key, {"lease_ms": self._plan.lease_ms, "wait_ms": 0, STEP: KEEPER})

    def _question(self, rival: _Keeper) -> str | None:
        """Return the key that a rival should ask for now, if any."""
        held = self._ledger.held()
        doubted = [key for key in held if rival.node in self._ledger.doubted(key)]
        if self._refuses and held:
            return self._draws.choice(doubted or held)
        if self._faults or not doubted:
            return None
        return doubted[0] if rival.is_served else next(self._fresh)

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        if thread not in self._keepers:
            self._workload = self._workload.update(ctx.among(self._others), event)
            # Only an acquire without a wait is refused in these words.
            self._refuses |= (event.f, event.error) == ("acquire", HELD)
            return self
        keeper, key = self._keepers[thread], str(event.key)
        if event.type == "invoke":
            keeper.calling = key
            keeper.called_ns = event.time
            return self
        keeper.calling = None
        if event.type != "ok":
            keeper.rested_ns = event.time + PAUSE_NS
        if event.f == "release":
            self._released(keeper, event)
        elif (grant := names(event)) is not None:
            self._granted(keeper, Hold(key, grant, keeper.called_ns, event.time, event.time))
        elif keeper not in self._rivals:
            self._replace(key)  # the call may have taken it
        elif step_results.of(event) == step_results.REFUSED and keeper.called_ns >= self._changed_ns:
            self._refuses = True
            self._ledger.note_refusal(key, keeper.node)
        return self

    def _granted(self, keeper: _Keeper, hold: Hold) -> None:
        keeper.hold = hold
        keeper.is_served = True
        if (lock := self._lock_of(keeper)) is None:
            self._replace(hold.key)  # both release at once, so that a witness can examine the key
        elif all(holder.hold and holder.hold.key == lock.key for holder in lock.holders):
            self._ledger.note_held(lock.key, rests=self._plan.promises.lease == "ends" and lock is not self._locks[0])

    def _released(self, keeper: _Keeper, event: Event) -> None:
        """Take the end of a release, or of the one that the harness records for a process that has ended."""
        self._replace(str(event.key))
        if keeper.hold is None:
            return
        keeper.hold.releases += 1
        is_unsent = event.type == "fail" and step_results.of(event) == step_results.ERROR
        if not is_unsent or keeper.hold.releases == RELEASES_MAX:
            keeper.hold = None
