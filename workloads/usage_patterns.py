"""The ways in which programs use locks, as scripted steps that work with any Python adapter.

Client 0 uses the lock and client 1 competes with it. Every case releases what it was granted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from typing import Any

from workloads.spec import Step

CANCEL_AFTER_MS = 300
#: Long enough for an acquire that survives its cancellation to still be waiting when the lock becomes free.
CANCELLED_WAIT_MS = 5_000
#: The time that such an acquire gets to take the lock.
SETTLE_NS, ROUND_SETTLE_NS = 700_000_000, 50_000_000
#: When a call is cancelled, round by round. At 0 that is its first await, where it races with any helper thread.
CANCEL_DELAYS_MS = (0, 0, 1, 0, 2, 0, 5, 0) * 3


@dataclass(frozen=True, slots=True)
class UsageCase:
    """One scripted way of using a lock. If it has a `promise`, only a lock with that in its `safe_for` must pass.

    The grants in `contended` are asked for while the lock is held, and are released at once.
    """

    name: str
    title: str
    steps: tuple[Step, ...]
    promise: str | None
    contended: tuple[str, ...] = ()


def cases(
    usages: Collection[str], safe_for: Collection[str], key: str, lease_ms: int, *, blocks: bool = False
) -> Iterator[UsageCase]:
    """Yield the usage cases to run on an adapter. The steps of each case run sequentially.

    `usages` are the kinds of call that the adapter supports, such as "thread" or "fork". `safe_for` are the patterns
    that the library promises to handle, such as "nesting". A lock that `blocks` never refuses, and unless it is
    reentrant, its holder would wait for itself.
    """

    def acquire(grant: str, client: int = 0, wait_ms: int = 0, **usage: Any) -> Step:
        return Step(0, client, "acquire", key, (("lease_ms", lease_ms), ("wait_ms", wait_ms)), grant, **usage)

    def release(grant: str, client: int = 0, do: str = "release", **usage: Any) -> Step:
        return Step(0, client, do, key, grant=grant, **usage)

    rival, rival_leaves = acquire("rival", 1), release("rival", 1)

    def while_holding(*steps: Step) -> list[Step]:
        return [acquire("outer"), *steps, rival, rival_leaves, release("outer")]

    def again(**usage: Any) -> list[Step]:
        return while_holding(acquire("inner", **usage), release("inner"))

    def case(name: str, title: str, promise: str | None, steps: list[Step]) -> UsageCase:
        ordered = (replace(step, id=f"s{n + 1}", after=(f"s{n}",) if n else ()) for n, step in enumerate(steps))
        # A user who meant less by that word has to see what made this a failure.
        title += f" (the adapter's `safe_for` has `{promise}`)" * (promise in safe_for)
        held = any(step.grant == "outer" for step in steps)
        return UsageCase(name, title, tuple(ordered), promise, ("inner", "rival") if held else ())

    reuse = "reuse" in usages
    if not blocks:
        refused = [rival, acquire("refused"), release("refused"), rival_leaves]
        steps = [*refused, acquire("next", reuse=reuse), release("next")]
        yield case("reuse", "acquire again after a refusal", None, steps)
    if not blocks or "nesting" in safe_for:
        yield case("nested", "the holder acquires again and releases once", "nesting", again(reuse=reuse))
        if "instance" in usages:
            title = "the holder acquires through a second client object"
            yield case("second-object", title, "nesting", again(instance=1))
    if "thread" in usages:
        yield case("threads", "a second thread or task acquires", "threads", again(thread=1, reuse=reuse))
    if "raise" in usages:
        steps = [acquire("first"), release("first", do="raise"), rival, rival_leaves]
        yield case("exception", "the critical section raises an exception", None, steps)
    if "fork" in usages:
        steps = while_holding(release("outer", do="fork"))
        yield case("fork-exit", "a forked child leaves the critical section", "fork", steps)
        yield case("fork-acquire", "a forked child acquires", "fork", again(child=1))
    if "cancel" in usages:
        waiter = acquire("waiter", wait_ms=CANCELLED_WAIT_MS, cancel_ms=CANCEL_AFTER_MS)
        later = [replace(acquire("later", 1), at_ns=SETTLE_NS), release("later", 1)]
        steps = [rival, waiter, release("waiter"), rival_leaves, *later]
        yield case("cancel-wait", "a waiting acquire is cancelled", None, steps)
        acquires, releases = list[Step](), list[Step]()
        for number, delay_ms in enumerate(CANCEL_DELAYS_MS):
            grant, other = f"first-{number}", f"rival-{number}"
            # A lock that was left held is refused here, and the client's own next round cannot free it unnoticed.
            asks = [replace(acquire(other, 1), at_ns=ROUND_SETTLE_NS), release(other, 1)]
            acquires += [acquire(grant, cancel_ms=delay_ms), release(grant), *asks]
            releases += [acquire(grant), release(grant, cancel_ms=delay_ms), *asks]
        yield case("cancel-acquire", "an acquire is cancelled at one of its awaits", "cancellation", acquires + later)
        yield case("cancel-release", "a release is cancelled at one of its awaits", "cancellation", releases + later)
