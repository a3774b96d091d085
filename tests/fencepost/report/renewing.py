"""Histories in which a holder renews its lease, and their explanations."""

from dataclasses import replace

import msgspec

import checker
from checker import Options
from checker.history import NEMESIS, Event
from fencepost.results.entries import explanation, run_entries
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.stored_results import finding_of

S = 1_000_000_000


def explain_finding(claim, finding, events, clock_error=0.0, wire=()):
    """Explain a finding, which may be in its stored form. `clock_error` may be all the options of its check."""
    finding = replace(finding_of(finding, claim) if isinstance(finding, dict) else finding, claim=claim)
    options = clock_error if isinstance(clock_error, Options) else Options(clock_error)
    run = Recorded(finding, HistoryView.of(events, options), wire)
    return explanation.of_entry(run_entries.entry_of(run), run)


def explained(events, options=Options(), wire=(), claims=checker.DEFAULT_CLAIMS):  # noqa: B008
    results = checker.check(events, claims, options)
    found = explanation.worst_first(results)
    return [(finding, explain_finding(claim, finding, events, options, wire)) for claim, finding in found]


class Script:
    def __init__(self):
        self._events = []

    def call(self, at_s, client, f, node, asked, answer=None, outcome="ok"):
        for offset, type, value in ((0, "invoke", asked), (S // 100, outcome, answer)):
            self._events.append(Event(0, round(at_s * S) + offset, client, type, f, "k", value, node=node))

    def acquire(self, at_s, client, node, token):
        self.call(at_s, client, "acquire", node, {"lease_ms": 3000, "wait_ms": 0}, {"token": token})

    def renew(self, at_s):
        self.call(at_s, 0, "renew", "a", {"lease_ms": 3000, "token": 1})

    def note(self, at_s, f, **value):
        self._events.append(Event(0, round(at_s * S), NEMESIS, "info", f, value=value))

    def cut_off(self, at_s, minority, majority):
        cuts = [link for one in minority for other in majority for link in ([one, other], [other, one])]
        for action in ("inject", "injected"):
            detail = {"shape": "cuts", "cuts": cuts}
            about = {"targets": [*minority, *majority], "detail": detail, "evidence": "probes time out"}
            self.note(at_s, "partition", fault="f1", action=action, **about)

    @property
    def events(self):
        ordered = sorted(self._events, key=lambda event: event.time)
        return [msgspec.structs.replace(event, index=index) for index, event in enumerate(ordered)]


def two_holders(renewals_s, *, releases=True):
    """Client 0 gets a 3 s lease from node a at 0 s, and client 1 gets one from b at 5 s."""
    script = Script()
    script.acquire(0, 0, "a", 1)
    script.acquire(5, 1, "b", 2)
    for at_s in renewals_s:
        script.renew(at_s)
    script.call(5.5, 1, "release", "b", {"token": 2})
    if releases:
        script.call(5.8, 0, "release", "a", {"token": 1}, outcome="info")
    return script
