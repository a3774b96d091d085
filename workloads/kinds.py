"""The registry of workload kinds, and `build`, which turns a spec into the generators of a run."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from types import MappingProxyType

from workloads import script_thread_mapping
from workloads.behaviours import steady
from workloads.behaviours.abandoned_locks import AbandonsLocks
from workloads.behaviours.disconnecting_clients import Ghost
from workloads.behaviours.final_generator import recovery
from workloads.behaviours.guarded_resource import GuardedResource
from workloads.behaviours.hedged_releases import HedgedReleases
from workloads.behaviours.holder_queries import HolderQueries
from workloads.behaviours.library_workloads import Worker
from workloads.behaviours.mixed_leases import LONG_LEASES, MixedLeases
from workloads.behaviours.mutex import Mutex
from workloads.behaviours.protected_register import Resource
from workloads.behaviours.retrying_clients import Retries
from workloads.behaviours.waiters import WAITER_LEASES_MAX, Waiters
from workloads.generators.client_state_machine import Behaviour, client
from workloads.generators.combinators import limit, stagger, time_limit
from workloads.generators.generator import Generator
from workloads.generators.seeds import Seed
from workloads.generators.thread_combinators import each_thread, groups
from workloads.interpreter import Call
from workloads.scripted_steps import Notify, StepObserver, scripted
from workloads.spec import WorkloadSpec


@dataclass(frozen=True, slots=True)
class Workload:
    """The generators of a run.

    `main` runs during the faults. `final` builds the generator for the given threads after healing. `calls` implements
    the operations that do not go to the lock service; see `workloads.interpreter`.
    """

    main: Generator
    final: Callable[[Sequence[int]], Generator]
    calls: Mapping[str, Call] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Kind:
    """A workload kind.

    `leases` is the longest lease that can be outstanding when its clients stop, as a multiple of the configured lease.
    """

    #: None if one generator drives all its clients.
    behaviour: Callable[[WorkloadSpec, int], Behaviour] | None
    uses_resource: bool = False
    abandons: bool = False
    hedges: bool = False
    shares: bool = False
    leases: int = 1


_KINDS: Mapping[str, _Kind] = MappingProxyType(
    {
        "mutex": _Kind(lambda spec, _: Mutex(spec)),
        "guarded-resource": _Kind(GuardedResource, uses_resource=True),
        "ghost": _Kind(lambda spec, _: Ghost(spec, late=False), abandons=True, leases=0),
        "late-ghost": _Kind(lambda spec, _: Ghost(spec, late=True), abandons=True),
        "waiters": _Kind(lambda spec, _: Waiters(spec), abandons=True, leases=WAITER_LEASES_MAX),
        "retries": _Kind(lambda spec, _: Retries(spec), hedges=True),
        "holder-queries": _Kind(HolderQueries),
        "worker": _Kind(lambda spec, _: Worker(spec)),
        "several-locks": _Kind(lambda spec, _: Worker(spec, several=True)),
        "read-write": _Kind(lambda spec, _: Worker(spec, shares=True), shares=True),
        "mixed-leases": _Kind(lambda spec, _: MixedLeases(spec), leases=LONG_LEASES),
        steady.KIND: _Kind(None),
    }
)


def names() -> tuple[str, ...]:
    """Return every kind that a scenario may name."""
    return tuple(_KINDS)


def uses_resource(kind: str) -> bool:
    """Return whether clients of this kind write to the guarded resource."""
    return _KINDS[kind].uses_resource


def abandons(kind: str) -> bool:
    """Return whether clients of this kind close their connection in the middle of an acquire."""
    return _KINDS[kind].abandons


def shares(kind: str) -> bool:
    """Return whether clients of this kind acquire shared (read) locks."""
    return _KINDS[kind].shares


#: Longer leases are meant to outlast the run, so the final phase does not wait for them.
OUTLASTED_MS_MAX = 600_000


def longest_lease_ms(spec: WorkloadSpec) -> int:
    """Return the longest lease (ms) that the final phase must wait out; 0 if that would take too long.

    With 0, a lock must be free in the final phase, unless the history shows a possible holder.
    """
    longest_ms = _KINDS[spec.kind].leases * spec.lease_ms
    return longest_ms if longest_ms <= OUTLASTED_MS_MAX else 0


#: How long clients may take to release their locks after the time limit.
GRACE_NS = 1_000_000_000


def build(
    spec: WorkloadSpec,
    seed: int,
    time_limit_ns: int,
    *,
    gives_back: bool = False,
    notify: Notify | None = None,
    has_objects: bool = False,
    observer: StepObserver | None = None,
    more_keys: Sequence[str] = (),
    is_extended: Callable[[], bool] = lambda: False,
) -> Workload:
    """Build the workload of `spec` for `spec.clients` threads. Every random choice derives from `seed`.

    With `gives_back`, clients release their locks at the time limit. Otherwise the final phase must outlast their
    leases. `has_objects` says that the clients are a library's, with lock objects. The final phase also takes
    `more_keys`. The clients go on beyond the time limit while `is_extended` returns true.
    """
    kind = _KINDS[spec.kind]
    root = Seed(seed).split("workload")
    threads = range(spec.clients)
    final = partial(recovery, spec, longest_ms=longest_lease_ms(spec), more_keys=more_keys)
    if kind.behaviour is None and spec.steps is None:
        return Workload(steady.Steady(spec, seed, time_limit_ns, is_extended), final)

    def one(thread: int) -> Generator:
        assert kind.behaviour is not None
        own = root.split("client").split(thread)
        behaviour = kind.behaviour(spec, thread)
        paced = client(AbandonsLocks(spec, behaviour) if spec.left else behaviour, own.split("turns"))
        if spec.operations is not None:
            paced = limit(spec.operations, paced)
        return stagger(own.split("pace"), spec.rate / spec.clients, paced)

    if spec.steps is not None:
        steps = script_thread_mapping.assign(spec, has_objects=has_objects)
        # Only the calls of a library cost enough to be spaced out.
        main = scripted(steps, notify, observer, lease_ms=spec.lease_ms if has_objects else 0)
    elif kind.hedges and spec.clients > 1:
        main = groups([_pair(threads[first : first + 2], one, root) for first in range(0, spec.clients, 2)])
    else:
        main = each_thread(threads, one)
    calls: dict[str, Call] = {}
    if kind.uses_resource:
        resource = Resource(root.split("resource"), spec.write_delay_ms)
        calls = {"write": resource.write, "read": resource.read}
    grace_ns = GRACE_NS if gives_back and spec.steps is None else 0
    return Workload(time_limit(time_limit_ns, main, grace_ns, is_extended), final, calls)


def _pair(threads: Sequence[int], one: Callable[[int], Generator], root: Seed) -> tuple[Sequence[int], Generator]:
    """Return one or two `threads` with the generator that drives them.

    The first thread runs the workload. The second, if any, sends duplicates of its releases (hedged requests).
    """
    first = threads[0]
    if len(threads) == 1:
        return threads, one(first)
    return threads, HedgedReleases(one(first), first, threads[1], root.split("hedge").split(first))
