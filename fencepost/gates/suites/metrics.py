"""Formats a suite's counts as OpenMetrics text, for the Prometheus textfile collector."""

from __future__ import annotations

from collections import Counter

from prometheus_client import CollectorRegistry, Gauge
from prometheus_client.openmetrics.exposition import generate_latest

from fencepost.findings.finding import State
from fencepost.gates.suites.findings_update import SuiteFindings
from fencepost.gates.suites.summary import Summary
from fencepost.runs.analysis.outcome import Status


def page(summary: Summary, found: SuiteFindings) -> str:
    registry = CollectorRegistry()
    runs = Gauge("fencepost_suite_runs", "Runs of the last suite by status.", ["suite", "status"], registry=registry)
    for status in Status:
        runs.labels(summary.name, str(status)).set(summary.count(status))
    states = Counter(map(found.state, found.known))
    findings = Gauge("fencepost_findings", "Bugs by state.", ["suite", "state"], registry=registry)
    for state in State:
        findings.labels(summary.name, str(state)).set(states[state])
    seconds = Gauge("fencepost_suite_seconds", "Total duration of the runs.", ["suite"], registry=registry)
    seconds.labels(summary.name).set(summary.seconds)
    trusted = Gauge(
        "fencepost_suite_trustworthy", "1 if the suite passed its sanity checks, else 0.", ["suite"], registry=registry
    )
    trusted.labels(summary.name).set(not summary.distrust)
    complete = Gauge("fencepost_suite_complete", "1 if the suite was complete, else 0.", ["suite"], registry=registry)
    complete.labels(summary.name).set(not summary.gaps)
    text: bytes = generate_latest(registry)  # type: ignore[no-untyped-call]
    return text.decode()
