"""The generator of a story: one script after another, beside a load that lasts until the story ends.

Like `steady`, it changes in place, so no combinator may wrap it.
"""

from __future__ import annotations

from msgspec.structs import replace

from checker.history import Event
from workloads.generators.generator import Answer, Context, Generator, Nothing, Op, Wait, earliest


class Stage:
    """Runs `script`, which its owner replaces for each round, and `load` on the threads `loaded`.

    The load sees those threads numbered from 0.
    """

    def __init__(self, load: Generator, loaded: range, time_limit_ns: int) -> None:
        self.script: Generator = Nothing()
        self._load = load
        self._loaded = loaded
        self._limit_ns = time_limit_ns
        self._closed = False

    def close(self, *, load_winds_down: bool) -> None:
        """End the workload: at once, or when the load has ended by itself."""
        self._closed = True
        self.script = Nothing()
        if not load_winds_down:
            self._load = Nothing()

    def op(self, ctx: Context) -> Answer:
        waits = []
        if not self._closed and ctx.time < self._limit_ns:
            scripted, self.script = self.script.op(ctx)
            if isinstance(scripted, Op):
                return scripted, self
            waits.append(earliest(Wait(self._limit_ns), scripted or Wait()))
        loaded, self._load = self._load.op(self._view(ctx))
        if isinstance(loaded, Op):
            return replace(loaded, thread=self._loaded[loaded.thread]), self
        if loaded is not None:
            waits.append(loaded)
        return (earliest(waits[0], waits[-1]) if waits else None), self

    def update(self, ctx: Context, event: Event) -> Generator:
        thread = ctx.thread_of(event)
        if thread is not None and thread in self._loaded:
            self._load = self._load.update(self._view(ctx), replace(event, process=self._loaded.index(thread)))
            return self
        self.script = self.script.update(ctx, event)
        if thread is None:
            self._load = self._load.update(self._view(ctx), event)
        return self

    def _view(self, ctx: Context) -> Context:
        threads = tuple(range(len(self._loaded)))
        free = tuple(thread - self._loaded.start for thread in ctx.free if thread in self._loaded)
        return Context(ctx.time, threads, free, threads)
