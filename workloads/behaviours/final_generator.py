"""The final phase of a run, which checks that each key is available again after all faults are healed.

One thread acquires each key, waiting long enough to outlast any lease, and releases it. Another thread then inspects
the key, through another node if there is one. The acquire fails if a lease never expires, or if the service keeps a
grant that no client knows it holds.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from checker.history import Event
from cluster.systems.base import UNABLE
from workloads.behaviours.abandoned_locks import FEW
from workloads.behaviours.mutex import release_again
from workloads.generators.client_state_machine import NS_PER_MS, OBSERVATIONS, Agenda, Step, client, names, retried
from workloads.generators.combinators import phases, sequence
from workloads.generators.generator import Generator
from workloads.generators.seeds import Seed
from workloads.generators.thread_combinators import each_thread, per_key
from workloads.spec import WorkloadSpec

#: How long the acquire keeps waiting after the longest lease.
PATIENCE_MS = 5000
#: The attempt limit and the retry interval for a call that certainly had no effect.
ATTEMPTS_MAX = 10
PAUSE_NS = 200 * NS_PER_MS


def recovery(
    spec: WorkloadSpec, threads: Sequence[int], longest_ms: int | None = None, more_keys: Sequence[str] = ()
) -> Generator:
    """Return the final operations on every key of `spec`, and on `more_keys`.

    `longest_ms` is the longest lease that may remain: by default the spec's; 0 if every lock must have been released.
    """
    longest_ms = spec.lease_ms if longest_ms is None else longest_ms
    # Each abandoned key costs a full wait, so they are skipped if there are many.
    keys = *spec.key_names()[: spec.keys + (spec.left if spec.left <= FEW else 0)], *more_keys
    neighbours = [*threads[1:], *threads[:1]]
    take = Step("acquire", "", {"lease_ms": spec.lease_ms, "wait_ms": longest_ms + PATIENCE_MS})
    look = Step("inspect", "")
    return phases(
        [
            per_key(threads, keys, lambda key: client(_Final(key, take), Seed(0))),
            per_key(neighbours, keys, lambda key: client(_Final(key, look), Seed(0))),
        ]
    )


def per_thread_steps(steps: Sequence[tuple[int, Step]]) -> Generator:
    """Return a generator in which each thread runs its steps in order and immediately releases any lock it gets."""
    own: dict[int, list[Generator]] = {}
    for thread, step in steps:
        own.setdefault(thread, []).append(client(_Final(step.key, step), Seed(0)))
    return each_thread(list(own), lambda thread: sequence(own[thread]))


@dataclass(frozen=True, slots=True)
class _Final:
    """A final-phase client that makes one call, `first`, on `key`.

    It retries a limited number of times, and releases the lock if the call acquires it.
    """

    key: str
    first: Step

    def begin(self, seed: Seed, turn: int) -> Agenda | None:
        return (Step(self.first.f, self.key, self.first.value),) if turn == 0 else None

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        done = agenda[0]
        if event.f == "release":
            return release_again(done, event)
        if (grant := names(event)) is not None:
            return (Step("release", self.key, grant),)
        answered = event.type == "ok" or event.error in OBSERVATIONS or event.error in ("timeout", UNABLE)
        return () if answered or done.attempt + 1 >= ATTEMPTS_MAX else (retried(done, PAUSE_NS),)
