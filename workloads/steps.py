"""Clients that do what a list says, at the moments that it names, and nothing else.

A run that failed becomes such a list, from which what is not needed can be left out; a bug report can begin with one.
Steps are taken in the order of the list, each at its moment or as soon after it as its client is free. A step that is
about a grant waits until the acquire of that name has come back, and is left out when that got none. One that waits for
a moment of the run is taken when the event `moment` says that it has come, and left out when it says that it won't. The
list is over when all calls have come back.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from checker.history import Event
from workloads.behaviours import names
from workloads.generator import PENDING, Answer, CallFault, Context, Generator, Op, Wait, sooner
from workloads.spec import Step

#: What a step may do.
ACTIONS = ("acquire", "release", "renew", "lost", "inspect", "write", "read", "die")
#: The event that says of a step, by its place in the list, whether its moment has come.
MOMENT = "moment"


def scripted(steps: Sequence[Step]) -> Generator:
    """All steps, over all threads: client i is thread i."""
    return _Script(tuple(steps), tuple(steps))


class _Script(msgspec.Struct, frozen=True):
    """`steps` are all, `left` those not yet begun, `running` those that are, by thread. `grants` has what names the
    grant, or None, of each acquire with a name that has come back, `come` the steps whose moment has."""

    steps: tuple[Step, ...]
    left: tuple[Step, ...]
    running: Mapping[int, Step] = {}
    grants: Mapping[str, dict[str, Any] | None] = {}
    come: frozenset[Step] = frozenset()

    def op(self, ctx: Context) -> Answer:
        wait = PENDING
        left = self.left
        busy = set(self.running)
        for step in self.left:
            if step.client in busy:
                continue
            due = self._due(step, left)
            if due is None:
                left = tuple(one for one in left if one is not step)
                continue
            busy.add(step.client)
            if step.client not in ctx.free or not due:
                continue
            if ctx.time < step.at_ns:
                wait = sooner(wait, Wait(step.at_ns))
                continue
            after = tuple(one for one in left if one is not step)
            return self._op(step), replace(self, left=after, running={**self.running, step.client: step})
        return (wait if left or self.running else None), replace(self, left=left)

    def _op(self, step: Step) -> Op:
        value = self._value(step)
        fate = None if step.lose is None else CallFault(step.lose)
        if step.do == "die" or "abandon_ms" in (value or {}):
            fate = CallFault.DIES
        # Who dies gives its lock up, and nobody knows whether the service ever hears of it.
        return Op(step.client, "release" if step.do == "die" else step.do, step.key, value, fate=fate)

    def update(self, ctx: Context, event: Event) -> Generator:
        if event.f == MOMENT and event.value is not None:
            return self._moment(self.steps[event.value["step"]], came="seen" in event.value)
        thread = ctx.thread_of(event)
        if event.type == "invoke" or thread is None or thread not in self.running:
            return self
        running = dict(self.running)
        step = running.pop(thread)
        if step.do != "acquire" or step.grant is None:
            return replace(self, running=running)
        return replace(self, running=running, grants={**self.grants, step.grant: names(event)})

    def _moment(self, step: Step, *, came: bool) -> Generator:
        if came:
            return replace(self, come=self.come | {step})
        return replace(self, left=tuple(one for one in self.left if one is not step))

    def _due(self, step: Step, left: Sequence[Step]) -> bool | None:
        """Whether the step may be taken once its time has come; None: never."""
        if step.when is not None and step not in self.come:
            return False
        if step.grant is None or step.do == "acquire":
            return True
        if step.grant in self.grants:
            return None if self.grants[step.grant] is None else True
        coming = any(one.do == "acquire" and one.grant == step.grant for one in (*left, *self.running.values()))
        return False if coming else None

    def _value(self, step: Step) -> dict[str, Any] | None:
        value = dict(step.value)
        if step.do != "acquire" and step.grant is not None:
            value |= self.grants[step.grant] or {}
        return value or None
