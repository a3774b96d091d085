"""Decides what a call says about the service, for every kind of call and error."""

from __future__ import annotations

from enum import Enum, auto
from functools import cache, cached_property
from itertools import groupby

from checker.bounds import SETTLE_NS
from checker.claims.possible_holds import Span, by_period, spans_of_key
from checker.claims.unexpected_exceptions import proper_calls
from checker.error_reasons import Reason
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.tolerated_faults import is_prompt
from checker.grouping import grouped
from checker.history import History, Operation
from checker.intervals import IntervalIndex
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import LOST, refused, wait_end

#: The calls that a lock must serve.
CALLS = ("acquire", "release", "renew", "inspect", LOST)
#: The workload or the testbed caused these outcomes.
_STAGED = (Reason.STAGED, Reason.CANCELLED, Reason.STEPPED_DOWN, Reason.ABANDONED)
_SILENCES = (Reason.TIMEOUT, Reason.NO_ANSWER, Reason.UNENDING)
#: After these, a library's process may be replaced.
_OF_PROCESS = (Reason.NO_ANSWER, Reason.ENDED, Reason.RAISED)


class Reply(Enum):
    SERVED = auto()
    FAILED = auto()
    #: An error that may be a library's way to refuse a lock that is taken. It neither proves an outage nor ends one.
    AMBIGUOUS = auto()
    #: An error that may come from a lock object which has given up since a fault, and no longer asks its server.
    OF_LOCK_OBJECT = auto()
    NO_EVIDENCE = auto()


class Replies:
    """The replies of one history. `late_s_max` is for how long a lock may outlive its lease."""

    def __init__(self, history: History, time: DisturbedTime, late_s_max: float | None) -> None:
        self._history = history
        self._time = time
        self._exemptions = time.exemptions
        self._late_s_max = late_s_max
        self._holds = cache(self._holds_of)
        self._proper = cache(self._proper_calls_on)
        self._given_up = cache(self._given_up_on)

    def of(self, call: Operation) -> Reply:
        if call.outcome == "ok":
            return Reply.SERVED
        if call.completion is None or call.reason in _STAGED or "abandon_ms" in call.value:
            return Reply.NO_EVIDENCE
        if call.reason is Reason.NOT_CONNECTED and call.index in self._during_replacements:
            return Reply.NO_EVIDENCE
        if call.f == "inspect":  # it needs no grant, so no lease explains its error
            return Reply.FAILED
        return self._of_acquire(call) if call.f == "acquire" else self._of_holder(call)

    def _of_acquire(self, call: Operation) -> Reply:
        if not self._may_be_taken(call):
            return Reply.FAILED
        if refused(call):
            return Reply.SERVED
        had_no_answer = call.reason is Reason.TIMEOUT and wait_end(call) == call.invoke.time
        return Reply.FAILED if had_no_answer or call.reason is Reason.NOT_CONNECTED else Reply.AMBIGUOUS

    def _of_holder(self, call: Operation) -> Reply:
        if call.reason in (Reason.HELD, Reason.NOT_HELD):
            return Reply.SERVED
        if call.reason in _SILENCES:
            return Reply.FAILED
        if call.index not in self._proper(call.key):
            return Reply.NO_EVIDENCE  # an error is a fair answer once the lease may have ended
        return Reply.OF_LOCK_OBJECT if call.index in self._given_up(call.key) else Reply.FAILED

    def _may_be_taken(self, acquire: Operation) -> bool:
        holds = self._holds(acquire.key).overlapping(acquire.invoke.time, acquire.last_time)
        rivals = [hold for hold in holds if hold.by is not acquire]
        if not refused(acquire):  # if each unknown outcome explained the next error, they could go on for ever
            rivals = [hold for hold in rivals if hold.by.outcome == "ok"]
        return len(rivals) >= self._exemptions.promises.permits

    def _holds_of(self, key: str) -> IntervalIndex[Span]:
        return by_period(spans_of_key(self._history.by_key[key], self._time, self._late_s_max))

    def _proper_calls_on(self, key: str) -> set[int]:
        return {index for index, _ in proper_calls(self._history.by_key[key], self._exemptions, with_retries=True)}

    def _given_up_on(self, key: str) -> set[int]:
        """Return the positions of the calls on each grant that, ever since it met a fault, have raised at once."""
        found: set[int] = set()
        for uses in calls_by_grant(self._history.by_key[key]).values():
            for name in {call.f for call in uses}:
                own = [call for call in uses if call.f == name]
                is_raising = [call.reason is Reason.RAISED for call in own]
                raising = own[len(own) - [*is_raising[::-1], False].index(False) :]
                if raising and self._met_fault(raising[0]):
                    found.update(call.index for call in raising[1:] if is_prompt(call))
        return found

    def _met_fault(self, call: Operation) -> bool:
        faults = self._time.faults.during(call)
        if faults:
            return not self._exemptions.tolerated.is_bystander(call, faults)
        return bool(self._exemptions.tolerated.elections.overlapping(call.invoke.time, call.last_time + SETTLE_NS))

    @cached_property
    def _during_replacements(self) -> set[int]:
        """The positions of the calls that were not sent because the harness was replacing a library's process."""
        by_client = grouped(self._history.operations, self._exemptions.impacts.client)
        found: set[int] = set()
        for own in by_client.values():
            previous = None
            for unsent, group in groupby(own, lambda call: call.reason is Reason.NOT_CONNECTED):
                calls = list(group)
                is_brief = calls[-1].last_time - calls[0].invoke.time < self._exemptions.recovery_ns
                if unsent and is_brief and previous in _OF_PROCESS:
                    found.update(call.index for call in calls)
                previous = calls[-1].reason
        return found
