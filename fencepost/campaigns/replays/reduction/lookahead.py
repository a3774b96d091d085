"""Starts the trials that a reduction will probably ask for next, beside the one that it waits for.

A trial mostly waits for elections and timeouts, so a second one often costs no time. But a lack of CPU can cause a
symptom, hide a race, or keep a cluster from starting. These rules keep the results those of a reduction in series:

1. Results are taken in the order in which the reduction asks for them, so quick failures are not favoured.
2. A trial that is no longer foreseen is stopped, and counts for nothing.
3. A trial that was disturbed while another one ran counts for nothing, whatever it showed. It is repeated alone.
4. After any disturbed trial, no more are started ahead. The machine has no room for them.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from typing import Generic, NamedTuple, Protocol, TypeVar

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
Key = TypeVar("Key", bound=Hashable)


class Wanted(NamedTuple, Generic[Key]):
    """A trial of a story, for up to so many rounds."""

    story: Key
    rounds: int

    def serves_for(self, other: Wanted[Key]) -> bool:
        """Return whether this trial can stand for the other. With fewer rounds, it might miss the bug."""
        return self.story == other.story and self.rounds >= other.rounds


class Started(Protocol[T_co]):
    def has_ended(self) -> bool:
        """Return whether the trial has ended and has removed its cluster."""

    def stop(self) -> None:
        """Ask the trial to end."""

    def result(self) -> T_co:
        """Return the result of a trial that has ended, or raise its exception."""


class Trials(Protocol[Key, T]):
    """The ways to run a trial."""

    def run(self, wanted: Wanted[Key]) -> T:
        """Run a trial in this process."""

    def start(self, wanted: Wanted[Key]) -> Started[T] | None:
        """Start a trial in the background. Return None if it cannot start now."""

    def wait(self) -> None:
        """Wait until a trial may have ended."""

    def is_disturbed(self, result: T) -> bool:
        """Return whether a busy machine may have decided the result."""


@dataclass(slots=True, eq=False)
class _Ahead(Generic[Key, T]):
    wanted: Wanted[Key]
    trial: Started[T]
    had_company: bool = False


class Lookahead(Generic[Key, T]):
    """Runs up to `width` trials at once. The owner must `close` it."""

    def __init__(self, trials: Trials[Key, T], width: int, say: Callable[[str], object]) -> None:
        self.width = width
        self._trials = trials
        self._say = say
        #: The foreseen trials that have not started, those that have, and all that may still have a cluster.
        self._queue: list[Wanted[Key]] = []
        self._ahead: list[_Ahead[Key, T]] = []
        self._running: list[_Ahead[Key, T]] = []

    def foresee(self, plan: Sequence[Wanted[Key]]) -> None:
        """Replace the plan of the next trials, and stop those that are not part of it."""
        self._queue = list(plan)
        for ahead in list(self._ahead):
            if (planned := next(filter(ahead.wanted.serves_for, self._queue), None)) is not None:
                self._queue.remove(planned)
            else:
                self._ahead.remove(ahead)
                ahead.trial.stop()

    def result(self, wanted: Wanted[Key]) -> T:
        """Return the result of a trial, or raise its exception."""
        own = next((ahead for ahead in self._ahead if ahead.wanted.serves_for(wanted)), None)
        own = own or self._start_first(wanted)
        if own is None:
            return self._alone(wanted)
        while not own.trial.has_ended():
            self._fill()
            self._trials.wait()
        self._ahead.remove(own)
        result = own.trial.result()
        if not self._trials.is_disturbed(result):
            return result
        self.width = 1
        if not own.had_company:
            return result
        self._say("the machine may be too busy for several clusters; continuing with one at a time")
        self.close()
        return self._alone(wanted)

    def close(self) -> None:
        """Stop all trials, and wait until they have removed their clusters."""
        self.foresee(())
        self._wait_for_fewer_than(1)

    def _start_first(self, wanted: Wanted[Key]) -> _Ahead[Key, T] | None:
        """Start the trial that is needed now; None if nothing would run beside it."""
        if wanted in self._queue:
            self._queue.remove(wanted)
        if self.width == 1 or not (self._queue or self._count_running()):
            return None
        self._wait_for_fewer_than(self.width)
        return self._start(wanted)

    def _fill(self) -> None:
        while self._queue and self._count_running() < self.width:
            self._start(self._queue.pop(0))

    def _start(self, wanted: Wanted[Key]) -> _Ahead[Key, T] | None:
        if (trial := self._trials.start(wanted)) is None:
            return None
        ahead = _Ahead(wanted, trial, had_company=self._count_running() > 0)
        for other in self._running:
            other.had_company = True
        self._running.append(ahead)
        self._ahead.append(ahead)
        return ahead

    def _alone(self, wanted: Wanted[Key]) -> T:
        self._wait_for_fewer_than(1)
        result = self._trials.run(wanted)
        if self.width > 1 and self._trials.is_disturbed(result):
            self.width = 1
        return result

    def _count_running(self) -> int:
        self._running = [ahead for ahead in self._running if not ahead.trial.has_ended()]
        return len(self._running)

    def _wait_for_fewer_than(self, count: int) -> None:
        while self._count_running() >= count:
            self._trials.wait()
