"""Generator combinators: ordering, limits and rates.

Times are in nanoseconds. A time limit starts when its generator is first polled.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from math import ceil

import msgspec

from checker.history import Event
from workloads.generators.generator import PENDING, Answer, Context, Generator, Nothing, Op, Wait
from workloads.generators.seeds import Seed

NS_PER_S = 1_000_000_000
#: Later than any time that a generator can wait for.
_LATE_NS = 1 << 62
#: A time limit is extended by this much at a time.
EXTENSION_NS = NS_PER_S // 10


def limit(count: int, generator: Generator) -> Generator:
    """Limit the generator to `count` ops."""
    return _Limit(count, generator)


def time_limit(
    duration_ns: int, generator: Generator, grace_ns: int = 0, is_extended: Callable[[], bool] = lambda: False
) -> Generator:
    """Stop the generator after `duration_ns`, or as soon afterwards as `is_extended` returns false.

    Holders may still release their locks for another `grace_ns`.
    """
    return _TimeLimit(duration_ns, generator, grace_ns, is_extended)


def idle(duration_ns: int) -> Generator:
    """Emit nothing for `duration_ns`. Unlike a sleep, this ends when the run is stopped."""
    return time_limit(duration_ns, _Pending())


def stagger(seed: Seed, rate: float, generator: Generator) -> Generator:
    """Limit the generator to `rate` ops per second on average, with intervals uniform between 0 and twice the mean.

    An op marked `prompt`, such as a release, is not delayed, but postpones the ops after it. A slow client catches up
    by at most one mean interval. Use one per client, inside `each_thread`: outside it, one client's delayed op would
    hide the prompt ops of the others.
    """
    return _Stagger(seed, NS_PER_S / rate, generator)


def sequence(generators: Sequence[Generator]) -> Generator:
    """Run the generators in order. Each starts when the previous one is exhausted, even if its last ops are still
    open."""
    return _Sequence(tuple(generators))


def synchronize(generator: Generator) -> Generator:
    """Start the generator once every thread is free."""
    return _Synchronize(generator)


def phases(generators: Sequence[Generator]) -> Generator:
    """Run the generators in order, each after all ops of the previous one have completed."""
    return sequence([synchronize(generator) for generator in generators])


@dataclass(frozen=True, slots=True)
class _Limit:
    left: int
    inner: Generator

    def op(self, ctx: Context) -> Answer:
        if self.left <= 0:
            return None, self
        answer, inner = self.inner.op(ctx)
        return answer, _Limit(self.left - isinstance(answer, Op), inner)

    def update(self, ctx: Context, event: Event) -> Generator:
        return _Limit(self.left, self.inner.update(ctx, event))


class _Pending(Nothing):
    def op(self, ctx: Context) -> Answer:
        return PENDING, self


class _TimeLimit(msgspec.Struct, frozen=True):
    duration_ns: int
    inner: Generator
    grace_ns: int
    is_extended: Callable[[], bool]
    end_ns: int | None = None

    def op(self, ctx: Context) -> Answer:
        end_ns = ctx.time + self.duration_ns if self.end_ns is None else self.end_ns
        if ctx.time >= end_ns and self.is_extended():
            end_ns = ctx.time + EXTENSION_NS
        if ctx.time >= end_ns + self.grace_ns:
            return None, self
        if ctx.time >= end_ns:
            return self._release_pending(ctx, end_ns)
        answer, inner = self.inner.op(ctx)
        if isinstance(answer, Wait) and (answer.until_ns is None or answer.until_ns > end_ns):
            answer = Wait(end_ns)
        return answer, self._with(inner, end_ns)

    def _release_pending(self, ctx: Context, end_ns: int) -> Answer:
        """Emit the pending releases immediately, and no other ops."""
        free = ctx.free
        while free:
            answer, inner = self.inner.op(Context(_LATE_NS, ctx.threads, free, ctx.processes))
            if not isinstance(answer, Op):
                break
            if answer.f == "release":
                return answer, self._with(inner, end_ns)
            free = tuple(thread for thread in free if thread != answer.thread)
        # A waiting acquire may still succeed and need a release.
        return (Wait(end_ns + self.grace_ns) if len(ctx.free) < len(ctx.threads) else None), self

    def update(self, ctx: Context, event: Event) -> Generator:
        inner = self.inner.update(ctx, event)
        return self if inner is self.inner else self._with(inner, self.end_ns)

    def _with(self, inner: Generator, end_ns: int | None) -> _TimeLimit:
        return _TimeLimit(self.duration_ns, inner, self.grace_ns, self.is_extended, end_ns)


class _Stagger(msgspec.Struct, frozen=True):
    seed: Seed
    mean_ns: float
    inner: Generator
    sent: int = 0
    #: The earliest time of the next op; None before the first poll.
    slot_ns: float | None = None
    #: The answer of `inner` that the rate delayed. It stays valid until the next event.
    held: tuple[Op, Generator] | None = None

    def op(self, ctx: Context) -> Answer:
        slot_ns = ctx.time + self._distance_ns() / 2 if self.slot_ns is None else self.slot_ns
        held = self.held
        answer, inner = held if held is not None and held[0].thread in ctx.free else self.inner.op(ctx)
        if not isinstance(answer, Op):
            return answer, self._with(inner, slot_ns)
        if ctx.time < slot_ns and not answer.prompt:
            early = answer, inner
            return Wait(ceil(slot_ns)), _Stagger(self.seed, self.mean_ns, self.inner, self.sent, slot_ns, early)
        begun = max(slot_ns, ctx.time - self.mean_ns)
        return answer, _Stagger(self.seed, self.mean_ns, inner, self.sent + 1, begun + self._distance_ns())

    def update(self, ctx: Context, event: Event) -> Generator:
        inner = self.inner.update(ctx, event)
        return self if inner is self.inner and self.held is None else self._with(inner, self.slot_ns)

    def _with(self, inner: Generator, slot_ns: float | None) -> _Stagger:
        return _Stagger(self.seed, self.mean_ns, inner, self.sent, slot_ns)

    def _distance_ns(self) -> float:
        return 2 * self.mean_ns * self.seed.split(self.sent).fraction()


class _Sequence(msgspec.Struct, frozen=True):
    parts: tuple[Generator, ...]

    def op(self, ctx: Context) -> Answer:
        for position, part in enumerate(self.parts):
            answer, after = part.op(ctx)
            if answer is not None:
                return answer, _Sequence((after, *self.parts[position + 1 :]))
        return None, _Sequence(())

    def update(self, ctx: Context, event: Event) -> Generator:
        if not self.parts:
            return self
        return _Sequence((self.parts[0].update(ctx, event), *self.parts[1:]))


@dataclass(frozen=True, slots=True)
class _Synchronize:
    inner: Generator

    def op(self, ctx: Context) -> Answer:
        if len(ctx.free) < len(ctx.threads):
            return PENDING, self
        return self.inner.op(ctx)

    def update(self, ctx: Context, event: Event) -> Generator:
        return self
