"""Judges the history between the rounds of a story, so that `repeat` ends at the first violation.

It is judged after the last round too, since a final phase would only wait for a lock that has proved unsafe.

Rounds have their own keys, so each is judged alone, which keeps the cost linear. The whole history is judged only to
confirm a violation, and each time that it has doubled, for the rules that span keys.

Under a load that would stall the clients for seconds, so the runner starts the live checker instead.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

import checker
from checker.history import Event
from checker.severity import is_safety
from cluster.systems.base import System
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.record import Rules
from fencepost.runs.stories.narrator import Record
from fencepost.scenario import Scenario, adapters, story

#: The events that give the numbers of clients and nodes, and the leader.
_SETTING = ("phase", "leader")


class RoundCheck:
    """All events of the run must go through `record`."""

    def __init__(self, scenario: Scenario, system: System, record: Record) -> None:
        self._scenario = scenario
        self._system = system
        self._write = record
        self._events: list[Event] = []
        #: The number of events at the previous call of `is_violated`, and when all were last judged.
        self._seen = self._judged = 0
        #: The latest event of each kind in `_SETTING` before the current round.
        self._setting: dict[str, Event] = {}
        self.record: Record = self._keep if story.is_story(scenario) and not story.has_load(scenario) else record

    def _keep(self, *fields: Any, **named: Any) -> Event:
        self._events.append(self._write(*fields, **named))
        return self._events[-1]

    def is_violated(self) -> bool:
        latest = self._events[self._seen :]
        self._seen = len(self._events)
        alone = _as_history([*sorted(self._setting.values(), key=lambda event: event.index), *latest])
        self._setting |= {event.f: event for event in latest if event.f in _SETTING}
        if self._seen < 2 * self._judged and not self._violates(alone):
            return False
        self._judged = self._seen
        return self._violates(self._events)

    def is_unsafe(self) -> bool:
        """Return whether the events so far violate safety."""
        rules = self._rules()
        claims = list(filter(is_safety, rules.claims))
        return bool(self._events and claims and checker.check(self._events, claims, rules.options).violated)

    def _rules(self) -> Rules:
        return judging.rules_of(self._scenario, self._system.tokens_span_keys, adapters.promises(self._scenario))

    def _violates(self, events: list[Event]) -> bool:
        rules = self._rules()
        # Another bug must not cost a replay the rounds that its own bug needs.
        wanted = self._scenario.reproduces.checks if self._scenario.reproduces else ()
        claims = [claim for claim in rules.claims if claim in wanted] or rules.claims
        return bool(events and checker.check(events, claims, rules.options).violated)


def _as_history(events: list[Event]) -> list[Event]:
    """Return the events numbered from 0, without the completions of earlier calls."""
    callers = set()
    history: list[Event] = []
    for event in events:
        if event.type == "invoke":
            callers.add(event.process)
        if event.process in callers or not isinstance(event.process, int):
            history.append(replace(event, index=len(history)))
    return history
