"""Combinators that distribute threads among generators: one generator per thread, per key or per group."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

import msgspec

from checker.history import Event
from workloads.generators.combinators import sequence
from workloads.generators.generator import PENDING, Answer, Context, Generator, Op, Wait

#: A time (ns) that is never reached: only an event can change the answer.
NEVER = 1 << 63


def each_thread(threads: Sequence[int], make: Callable[[int], Generator]) -> Generator:
    """Run the generator `make(thread)` on each thread. Each generator sees only its own thread.

    The thread that has been idle longest is polled first.
    """
    return groups([((thread,), make(thread)) for thread in threads])


def per_key(
    threads: Sequence[int], keys: Sequence[str], make: Callable[[str], Generator], *, threads_per_key: int = 1
) -> Generator:
    """Run a separate generator for each key.

    The threads form groups of `threads_per_key`, and each group works through its share of the keys in order. Raises
    ValueError if there are too few threads for one group.
    """
    count = min(len(threads) // threads_per_key, len(keys))
    if count == 0 and keys:
        raise ValueError(f"{len(threads)} threads are too few for a group of {threads_per_key}")
    return groups(
        [
            (
                threads[group * threads_per_key : (group + 1) * threads_per_key],
                sequence([make(key) for key in keys[group::count]]),
            )
            for group in range(count)
        ]
    )


def groups(parts: Sequence[tuple[Sequence[int], Generator]]) -> Generator:
    """Run the generators in parallel, each on its own threads. No thread may be in two groups."""
    members = tuple(frozenset(threads) for threads, _ in parts)
    group_of = {thread: group for group, threads in enumerate(members) for thread in threads}
    return _Groups(members, group_of, {group: (generator, 0) for group, (_, generator) in enumerate(parts)})


class _Groups(msgspec.Struct, frozen=True):
    """A generator that runs one child generator for each group of threads.

    `running` maps each unfinished group to its generator and the time at which to poll it next. If a single-thread
    group is waiting, it is not polled until that time or until its thread has an event. The cost of an operation
    therefore does not grow with the number of idle clients.
    """

    members: tuple[frozenset[int], ...]
    group_of: Mapping[int, int]
    running: Mapping[int, tuple[Generator, int]]

    def op(self, ctx: Context) -> Answer:
        now, running, soonest = ctx.time, self.running, NEVER
        asked: set[int] = set()
        changed: dict[int, tuple[Generator, int]] = {}
        over: list[int] = []
        for thread in ctx.free:
            group = self.group_of.get(thread)
            if group is None or group in asked or group not in running:
                continue
            generator, until = running[group]
            if until <= now:
                asked.add(group)
                answer, after = generator.op(self._view(ctx, group, thread))
                if isinstance(answer, Op):
                    changed[group] = after, 0
                    return answer, self._with(changed, over)
                if answer is None:
                    over.append(group)
                    continue
                until = NEVER if answer.until_ns is None else answer.until_ns
                changed[group] = after, until if len(self.members[group]) == 1 else 0
            if until < soonest:
                soonest = until
        if len(over) == len(running):
            return None, self._with(changed, over)
        return (PENDING if soonest == NEVER else Wait(soonest)), self._with(changed, over)

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        group = None if thread is None else self.group_of.get(thread)
        if thread is None or group is None or group not in self.running:
            return self
        generator, until = self.running[group]
        updated = generator.update(self._view(ctx, group, thread), event)
        if updated is generator and until == 0:
            return self
        return self._with({group: (updated, 0)}, ())

    def _with(self, changed: Mapping[int, tuple[Generator, int]], over: Collection[int]) -> _Groups:
        if not changed and not over:
            return self
        running = {**self.running, **changed}
        for group in over:
            del running[group]
        return _Groups(self.members, self.group_of, running)

    def _view(self, ctx: Context, group: int, thread: int) -> Context:
        members = self.members[group]
        return ctx.only(thread) if len(members) == 1 else ctx.among(members)
