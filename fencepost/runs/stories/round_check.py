"""Judges the history between the rounds of a story, so that `repeat` ends at the first violation.

Under a load that would stall the clients for seconds, so the runner starts the live checker instead.
"""

from __future__ import annotations

from typing import Any

import checker
from checker.history import Event
from cluster.systems.base import System
from fencepost.runs.results import judging
from fencepost.runs.stories.narrator import Record
from fencepost.scenario import Scenario, adapters, story


class RoundCheck:
    """All events of the run must go through `record`."""

    def __init__(self, scenario: Scenario, system: System, record: Record) -> None:
        self._scenario = scenario
        self._system = system
        self._write = record
        self._events: list[Event] = []
        self.record: Record = self._keep if story.rounds_max(scenario) > 1 and not story.has_load(scenario) else record

    def _keep(self, *fields: Any, **named: Any) -> Event:
        self._events.append(self._write(*fields, **named))
        return self._events[-1]

    def is_violated(self) -> bool:
        rules = judging.rules_of(self._scenario, self._system.tokens_span_keys, adapters.promises(self._scenario))
        # Another bug must not cost a replay the rounds that its own bug needs.
        wanted = self._scenario.reproduces.checks if self._scenario.reproduces else ()
        claims = [claim for claim in rules.claims if claim in wanted] or rules.claims
        return bool(self._events and checker.check(self._events, claims, rules.options).violated)
