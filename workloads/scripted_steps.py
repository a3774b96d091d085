"""A scripted workload: clients take the listed steps and nothing else.

Each client takes its steps in the order of the list. A step starts when its client is free, the signals in `after` have
been given, its `when` trigger has fired and its time has come. A step that uses a grant also waits for the acquire of
that name. It is skipped if that acquire got no grant, if its trigger was missed, or if a signal in
`until` has been given and it is not a release.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace as replace_fields
from typing import Any, Protocol

import msgspec
from msgspec.structs import replace

from checker.history import Event
from checker.operations import GAVE_UP
from workloads import step_results
from workloads.generators.client_state_machine import names
from workloads.generators.generator import PENDING, Answer, CallFault, Context, Generator, Op, Wait, earliest
from workloads.spec import ANSWER, Step

#: What a step may do.
ACTIONS = ("acquire", "release", "renew", "lost", "inspect", "write", "read", "die", "raise", "fork", "drop")
#: The event that reports whether a step's `when` trigger fired or was missed. It names the step by its index.
MOMENT = "moment"
#: The event that passes a fault's signal to the script; see `nemesis.step_signals`.
SIGNAL = "signal"
RETRY_INTERVAL_NS = 300_000_000
#: A step that repeats an answered call `until` a signal does so this often in a lease, but at least once a second.
POLLS_PER_LEASE, POLL_NS_MAX = 10, 1_000_000_000
#: `until` never skips a release, which would leave its lock held. It cuts the remaining retries to this time.
LAST_RETRIES_NS = 2_000_000_000

#: Receives each signal of a step. It must be idempotent, since a generator may be asked twice.
Notify = Callable[[str], object]


class StepObserver(Protocol):
    """Follows the steps by their `position`. Like `Notify`, it must be idempotent."""

    def called(self, position: int, event: Event) -> None:
        """Take the invocation or completion of one of a step's calls."""

    def ended(self, position: int) -> None:
        """Take the end of a step, before its signal is given."""


def scripted(
    steps: Sequence[Step], notify: Notify | None = None, observer: StepObserver | None = None, *, lease_ms: int = 0
) -> Generator:
    """Return a generator that runs the steps. Client i is thread i. If all leases are long, they poll less often."""
    lease_ms = min([lease_ms, *(dict(step.value).get("lease_ms") or lease_ms for step in steps)])
    poll_ns = max(RETRY_INTERVAL_NS, min(lease_ms * 10**6 // POLLS_PER_LEASE, POLL_NS_MAX))
    return _Script(tuple(steps), tuple(steps), notify, observer, poll_ns)


class _Script(msgspec.Struct, frozen=True):
    """The state of a script.

    `left` has the steps that have not started. `running` maps each busy thread to its step. `grants` maps the name of
    each completed acquire to its grant's identifiers, or to None if it got no grant. `come` has the steps whose trigger
    has fired.
    """

    steps: tuple[Step, ...]
    left: tuple[Step, ...]
    notify: Notify | None = None
    observer: StepObserver | None = None
    poll_ns: int = RETRY_INTERVAL_NS
    #: When each signal was given.
    signals: Mapping[str, int] = {}
    running: Mapping[int, Step] = {}
    grants: Mapping[str, dict[str, Any] | None] = {}
    come: frozenset[Step] = frozenset()

    def op(self, ctx: Context) -> Answer:
        wait = PENDING
        script = self
        busy = set(self.running)
        for step in self.left:
            if step.client in busy:
                continue
            if step.after and not all(map(script.signals.__contains__, step.after)):  # as most steps, at each call
                busy.add(step.client)
                continue
            due = script._due(step)
            if due is None or (due and step.do != "release" and script._is_over(step)):
                script = script._skip(step, ctx.time)
                continue
            busy.add(step.client)
            if step.client not in ctx.free or not due:
                continue
            start_ns = step.at_ns + max((script.signals[name] for name in step.after), default=0)
            if ctx.time < start_ns:
                wait = earliest(wait, Wait(start_ns))
                continue
            running = {**self.running, step.client: replace_fields(step, at_ns=ctx.time)}
            return self._op(step), replace(script._without(step), running=running)
        if script.signals != self.signals:  # an earlier step may have been waiting for a skipped one
            return script.op(ctx)
        return (wait if script.left or self.running else None), script

    def _op(self, step: Step) -> Op:
        value = self._value(step)
        fate = None if step.lose is None else CallFault(step.lose)
        if step.do == "die" or "abandon_ms" in (value or {}):
            fate = CallFault.DIES
        # A dying client gives up its lock, but whether the service learns of it is unknown.
        return Op(step.client, "release" if step.do == "die" else step.do, step.key, value, fate=fate)

    def update(self, ctx: Context, event: Event) -> Generator:
        if event.f == SIGNAL and event.value is not None:
            return self._signal(event.value["name"], ctx.time)
        if event.f == MOMENT and event.value is not None:
            step = self.steps[event.value["step"]]
            return replace(self, come=self.come | {step}) if "seen" in event.value else self._skip(step, ctx.time)
        thread = ctx.thread_of(event)
        if thread is None or thread not in self.running:
            return self
        running = dict(self.running)
        step = running.pop(thread)
        if self.observer is not None:
            self.observer.called(step.position, event)
        if event.type == "invoke":
            return self._signal(step.id and f"{step.id}.started", ctx.time)
        if step.do == "release" and self._is_over(step):
            step = replace_fields(step, until=(), retry_ns=min(step.retry_ns, ctx.time - step.at_ns + LAST_RETRIES_NS))
        if (attempt := _next_attempt(step, event, ctx.time, self.poll_ns)) is not None:
            return replace(self, running=running, left=(attempt, *self.left))
        if step.turns and (rest := _rest_of_turns(step, event, ctx.time)):
            return replace(self, running=running, left=(*rest, *self.left))
        granted = {step.grant: names(event)} if step.do == "acquire" and step.grant is not None else {}
        return replace(self, running=running, grants={**self.grants, **granted})._end(step, ctx.time)

    def _is_over(self, step: Step) -> bool:
        return any(name in self.signals for name in step.until)

    def _without(self, step: Step) -> _Script:
        return replace(self, left=tuple([one for one in self.left if one is not step]))

    def _skip(self, step: Step, now: int) -> _Script:
        return self._without(step)._signal(step.id and f"{step.id}.started", now)._end(step, now)

    def _end(self, step: Step, now: int) -> _Script:
        if self.observer is not None and all(later.position != step.position for later in self.left):
            self.observer.ended(step.position)
        return self._signal(step.id, now)

    def _signal(self, name: str | None, now: int) -> _Script:
        if name is None or name in self.signals:
            return self
        if self.notify is not None:
            self.notify(name)
        return replace(self, signals={**self.signals, name: now})

    def _due(self, step: Step) -> bool | None:
        """Return whether the step can start: its trigger has fired, and the lock that it uses has been acquired.

        Return None if that lock will never be acquired.
        """
        if step.when is not None and step not in self.come:
            return False
        if step.grant is None or step.do == "acquire":
            return True
        if step.grant in self.grants:
            return None if self.grants[step.grant] is None else True
        coming = any(one.do == "acquire" and one.grant == step.grant for one in (*self.left, *self.running.values()))
        return False if coming else None

    def _value(self, step: Step) -> dict[str, Any] | None:
        value = dict(step.value)
        if step.do != "acquire" and step.grant is not None:
            value |= self.grants[step.grant] or {}
        return value or None


def _next_attempt(step: Step, outcome: Event, now: int, poll_ns: int) -> Step | None:
    """Return the step's retry, if it needs one and has time left. `step.at_ns` is when the last attempt started."""
    polls = step.until and (outcome.type == "ok" or outcome.error == "held")
    start_ns = now + (poll_ns if polls else RETRY_INTERVAL_NS)
    left_ns = step.at_ns + step.retry_ns - start_ns
    if left_ns < 0 or not _repeats(step, outcome):
        return None
    return replace_fields(step, at_ns=start_ns, retry_ns=left_ns, after=(), when=None, lose=None)


def _repeats(step: Step, outcome: Event) -> bool:
    if _is_wrong_answer(step, step_results.of(outcome)):
        return False
    wanted = step.expect or step.needs
    # With `retry`, an acquire that is expected to be refused must be so for all that time.
    insists = step.do == "acquire" and step.expect and not step.within_ns
    if wanted and not insists and not step.until:
        is_final = outcome.type == "ok" and step.do in ("acquire", "release", "lost")
        return not is_final and not step_results.meets(step_results.of(outcome), wanted)
    if step.do == "acquire":
        refused = outcome.error in ("held", *GAVE_UP)
        return outcome.type != "ok" and not (refused and ANSWER in step.until)
    still_held = (step.do, outcome.type, outcome.error) in (("renew", "ok", None), ("lost", "fail", "held"))
    return outcome.type == "info" or (bool(step.until) and (still_held or outcome.error == "not-connected"))


def _is_wrong_answer(step: Step, result: str) -> bool:
    """Return whether the result fails the step's `expect`, whatever a later call would return."""
    if not step.expect or step.within_ns or result == step_results.ERROR:
        return False
    if step.needs and not step_results.meets(result, step.needs):
        return False
    # `retry` is how an acquire waits for a lock, which its own unanswered attempt may hold.
    return step_results.GRANTED not in step.expect and not step_results.meets(result, step.expect)


def _rest_of_turns(step: Step, outcome: Event, now: int) -> list[Step]:
    """Return the steps that follow one turn's acquire: its release if it was granted, and the next turn if any."""
    rest, pause_ns = [], RETRY_INTERVAL_NS
    if (grant := names(outcome)) is not None:
        value = (*(field for field in step.value if field[0] in ("thread", "child")), *grant.items())
        id = step.id if step.turns == 1 else None  # the step finishes with its last release
        release = Step(now + step.hold_ns, step.client, "release", step.key, value, id=id, retry_ns=step.retry_ns)
        rest.append(replace_fields(release, position=step.position))
        pause_ns = 2 * step.hold_ns
    if step.turns > 1:
        rest.append(replace_fields(step, at_ns=now + pause_ns, turns=step.turns - 1, after=(), when=None))
    return rest
