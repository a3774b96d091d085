"""Shows a run's progress: a live display on a terminal, otherwise a plain line every few seconds.

The display is computed from the history's events, so it can be tested with a list of events. Only the start of a phase
that records no event is passed in separately (`Progress.enter`).
"""

from __future__ import annotations

import math
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console, RenderableType
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from checker.history import NEMESIS, Event
from checker.timeline import LoggedFault, TimelineBuilder
from checker.verdict import name_fault
from fencepost.basics.terminal_escaping import escape_controls, indented
from fencepost.basics.vocabulary import OUTCOMES

#: The sliding window for operation rates.
RATE_WINDOW_S = 2.0
LINE_EVERY_S, STATUS_EVERY_S = 5.0, 10.0
_STYLES = {"ok": "green", "fail": "yellow", "info": "magenta"}


class Progress:
    """A run's state, derived from its events.

    `clock` returns seconds; pass None in simulated time to use the time of the last event. `limit_s` is the scenario's
    time limit. A run that `ends_early` is not meant to reach it, so the text omits it.
    """

    def __init__(
        self,
        title: str,
        limit_s: float,
        clock: Callable[[], float] | None = time.monotonic,
        *,
        ends_early: bool = False,
    ) -> None:
        self.phase = "starting"
        self.counts = dict.fromkeys(OUTCOMES, 0)
        self._timeline = TimelineBuilder()
        self._title = title
        self._limit_s = limit_s
        self._ends_early = ends_early
        self._last_event_s = 0.0
        self._clock = clock or (lambda: self._last_event_s)
        self._began = self._clock()
        self._main_began: float | None = None
        self._recent: dict[str, deque[float]] = {outcome: deque() for outcome in OUTCOMES}

    def enter(self, phase: str) -> None:
        self.phase = phase
        if phase == "main":
            self._main_began = self._clock()

    def event(self, event: Event) -> None:
        self._last_event_s = event.time / 1e9
        if event.process == NEMESIS:
            self._nemesis(event)
        elif event.type != "invoke":
            self.counts[event.type] += 1
            self._recent[event.type].append(self._clock())

    def _nemesis(self, event: Event) -> None:
        phases = len(self._timeline.phases)
        self._timeline.add(event)
        for phase in self._timeline.phases[phases:]:
            if phase.name != "end":
                self.enter(phase.name)

    def rate(self, outcome: str) -> float:
        """Return the completions per second with this outcome over the last `RATE_WINDOW_S`."""
        now, recent = self._clock(), self._recent[outcome]
        while recent and recent[0] < now - RATE_WINDOW_S:
            recent.popleft()
        window = min(RATE_WINDOW_S, max(now - (self._main_began or now), 0.1))
        return len(recent) / window

    @property
    def elapsed_s(self) -> float:
        """The time since the main phase began or, before that, since the run began."""
        return self._clock() - (self._began if self._main_began is None else self._main_began)

    def line(self) -> str:
        """Return the run's progress as one line of plain text."""
        rates = ", ".join(
            f"{OUTCOMES[outcome]} {self.counts[outcome]} ({self.rate(outcome):.0f}/s)" for outcome in OUTCOMES
        )
        return " · ".join(
            [
                self._elapsed_text(),
                self.phase,
                rates,
                *[f"leader {self._leader_text()}"] * bool(self._timeline.leaders),
                f"faults: {self._fault_text()}",
            ]
        )

    def _elapsed_text(self) -> str:
        limit = f" of {self._limit_s:g} s" if self.phase == "main" and not self._ends_early else " s"
        return f"{self.elapsed_s:.1f}{limit}"

    def _leader_text(self) -> str:
        leaders = self._timeline.leaders
        return f"{leaders[-1].node}{leaders[-1].in_term}" if leaders else ""

    def _fault_text(self) -> str:
        return "; ".join(name_fault(one.kind, one.targets, one.cuts) for one in self._active()) or "none"

    def _active(self) -> list[LoggedFault]:
        # Copied first, because the display has its own thread.
        return [fault for fault in list(self._timeline.logged.values()) if fault.end_ns is None]

    def __rich__(self) -> RenderableType:
        done = 0.0 if self._main_began is None else min(self.elapsed_s, self._limit_s)
        head = Table.grid(padding=(0, 2))
        head.add_row(
            Text(self._title, style="bold"),
            Text(self.phase, style="cyan"),
            ProgressBar(total=self._limit_s, completed=done, width=32),
            Text(self._elapsed_text()),
        )
        rates = Text()
        for outcome in OUTCOMES:
            rates.append(f"{OUTCOMES[outcome]} ", style=_STYLES[outcome])
            rates.append(f"{self.counts[outcome]:,}", style="bold")
            rates.append(f"  {self.rate(outcome):,.0f}/s     ", style="dim")
        body = Table.grid(padding=(0, 2))
        body.add_row(Text("operations", style="dim"), rates)
        if self._timeline.leaders:
            body.add_row(Text("leader", style="dim"), Text(self._leader_text()))
        faults = Text(self._fault_text(), style="red" if self._active() else "dim", overflow="fold")
        body.add_row(Text("faults", style="dim"), faults)
        whole = Table.grid()
        whole.add_row(head)
        whole.add_row(body)
        return whole


def bar(done: int, total: int, width: int = 20) -> str:
    return f"[{'#' * (width * done // max(total, 1)):-<{width}}]"


def about(seconds: float) -> str:
    """Return an estimated duration, no more precise than it deserves."""
    return f"about {round(seconds / 60)} min" if seconds >= 90 else f"about {max(10, 10 * math.ceil(seconds / 10))} s"


class Status:
    """The elapsed time and what a command is `doing`, for phases that have nothing else to show."""

    def __init__(self, doing: str = "", clock: Callable[[], float] = time.monotonic) -> None:
        self.doing, self._clock, self._began = doing, clock, clock()
        self.is_narrated = False

    @contextmanager
    def narrated(self, doing: str) -> Iterator[None]:
        """Show a phase that prints its own steps, so that a log needs no progress lines meanwhile."""
        before, self.doing, self.is_narrated = self.doing, doing, True
        try:
            yield
        finally:
            self.doing, self.is_narrated = before, False

    @property
    def elapsed_s(self) -> float:
        return self._clock() - self._began

    def say(self, console: Console, step: str) -> None:
        """Print the step that begins, and show it until the next one."""
        self.doing = step.partition("\n")[0]
        console.print(Text(indented(step), style="dim"), soft_wrap=True)

    def line(self) -> str:
        minutes, seconds = divmod(int(self.elapsed_s), 60)
        return escape_controls(f"{minutes}:{seconds:02} elapsed  {self.doing}".rstrip())

    def __rich__(self) -> RenderableType:
        return Text(self.line(), style="dim")


@contextmanager
def shown(progress: Progress | Status, console: Console) -> Iterator[None]:
    """Display the progress on `console` while the block runs, even while that blocks its thread."""
    refreshes, every_s = (5, LINE_EVERY_S) if isinstance(progress, Progress) else (2, STATUS_EVERY_S)
    if console.is_terminal:
        with Live(progress, console=console, refresh_per_second=refreshes, transient=True):
            yield
        return
    over = threading.Event()

    def lines() -> None:
        while not over.wait(every_s):
            if isinstance(progress, Status) and progress.is_narrated:
                continue
            console.print(progress.line(), markup=False, highlight=False, soft_wrap=True)

    thread = threading.Thread(target=lines, name="progress", daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
