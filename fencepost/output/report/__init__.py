"""Renders `report.html`, a self-contained page that works from a disk or a web server.

Each bug is told once, by its entry and its picture. From embedded JSON, `templates/moments.js` lists the calls and log
lines of a selected time, and `templates/report.js` draws the plots. Text from histories, logs and scenarios is never
interpreted: Jinja escapes it, and the JSON escapes every `<`, `>` and `&` so that no key can close the script element.
"""

from __future__ import annotations

import functools
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from typing import Any, NamedTuple

import jinja2
from markupsafe import Markup

from checker import judged_summary, severity
from checker.claims.coverage import FAULT_KINDS, MINIMUM_KEYS
from checker.history import Event
from checker.operations import Operation
from checker.options import Options
from checker.verdict import CitedOperation, Finding, Results, name_fault
from cluster.wire.log import Record
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.basics.vocabulary import CLAIMS, VERDICTS
from fencepost.output.chance_table import ChanceTable
from fencepost.output.report import clocks, moments, picture_svg, plot_data
from fencepost.output.report.template_cache import TemplateCache
from fencepost.results.entries import bug_entry, descriptions, leaders, phrases, run_entries
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.explanation import in_reading_order
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.stored_results import results_of

#: The most findings shown per claim, and operations per finding.
FINDINGS_MAX = 50
OPERATIONS_MAX = 40
#: The number of faults listed before the list is expanded.
FAULT_ROWS = 12
#: The counters whose own names the top of the page uses for other numbers.
_COUNTERS = {
    "operations": "calls with a known outcome",
    "grants": "grants before the final phase",
    "clients": "client faults",
}


@dataclass(frozen=True, slots=True)
class RunInfo:
    """Optional information about a run that is not in its history."""

    title: str = "history"
    facts: Mapping[str, str] = field(default_factory=dict)
    command: str | None = None
    #: The text of the run's `repro.yaml`, for readers who have only the page.
    repro: str | None = None
    #: Why the report is incomplete. These come before the finding, and the check's warnings after it.
    notices: Sequence[str] = ()
    expectation: str | None = None
    minimums: Mapping[str, int] = field(default_factory=dict)
    made: datetime = field(default_factory=lambda: datetime.now(UTC))
    #: The options of the check, so that the holds are drawn as they were judged.
    options: Options = field(default_factory=Options)
    wire: Sequence[Record] = ()
    #: The run's directory, for its nodes' logs, and the prefix that leads there from the page.
    folder: RunFolder | None = None
    folder_url: str = ""
    #: The entries to show in place of those that the directory has.
    entries: Sequence[BugEntry] = ()


class _Bug(NamedTuple):
    entry: BugEntry
    picture: picture_svg.Drawn | None


@functools.cache
def templates() -> jinja2.Environment:
    """Return the environment of all pages, which keeps the templates that it has loaded."""
    environment = jinja2.Environment(
        loader=jinja2.PackageLoader("fencepost", "templates"),
        bytecode_cache=TemplateCache(),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        finalize=lambda value: _shown(value) if isinstance(value, str) else value,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["ms"] = _milliseconds
    environment.filters["clock"] = _clock
    environment.globals["FAULT_ROWS"] = FAULT_ROWS
    environment.globals["ChanceTable"] = ChanceTable
    return environment


def render(events: Sequence[Event], results: Mapping[str, Any], about: RunInfo) -> str:
    """Return the HTML report. `results` has the shape of `results.json`; `events` may be damaged or empty."""
    view = HistoryView.of(events, about.options)
    calls, checked = view.operations, results_of(results)
    violations = [finding for _, finding in in_reading_order(checked)]
    entries = _entries(violations, view, about)
    wrong = {index for entry in entries for index in entry.wrong}
    shown_ns = [time for entry in entries for time in _shown_ns(entry, view)]
    points = plot_data.points(view, shown_ns)
    found_faults = plot_data.faults(view.timeline)
    clock_offsets = clocks.offsets(view.timeline)
    logs = moments.logs(about.folder, shown_ns, [fault.start for fault in found_faults])
    data = _plots(view, points, found_faults) | moments.messages(about.wire, min(shown_ns, default=0))
    data |= {"logs": logs, "wrong": sorted(wrong), "violations": [time / 1e6 for time in shown_ns]}
    data["clocks"] = [offsets.to_dict() for offsets in clock_offsets]
    first = next((one for one in violations if entries and one.claim == entries[0].claim), None)
    page = (
        templates()
        .get_template("report.html")
        .render(
            about=about,
            bugs=[_Bug(entry, picture_svg.drawn(entry, view, about.wire)) for entry in entries],
            meaning=() if first is None else phrases.meaning(first),
            chances=checked.chances,
            wrong=sorted(wrong),
            logs=logs,
            severity=severity.headline_of(checked),
            warnings=checked.warnings,
            verdict=VERDICTS.get(str(results.get("verdict")), VERDICTS["unknown"]),
            verdicts=VERDICTS,
            claims=_claims(checked, {call.index: call for call in calls}),
            client_of=view.timeline.client,
            coverage=_coverage(checked, about.minimums),
            operations=checked.operations,
            calls=len(calls),
            open_calls=sum(call.completion is None for call in calls),
            events=len(events),
            seconds=view.end / 1e9,
            checked_in=results.get("seconds"),
            latencies=plot_data.latencies(calls),
            faults=found_faults,
            grants=len(view.grants),
            keys=len({grant.key for grant in view.grants}),
            points=points,
            clocks=clock_offsets,
            data=_embedded(data),
        )
    )
    return str(page)


def _entries(violations: Sequence[Finding], view: HistoryView, about: RunInfo) -> list[BugEntry]:
    """Return the stored entries of a run's violations, or else one for the first violation."""
    runs: dict[str, descriptions.Recorded] = {}
    for finding in violations:
        runs.setdefault(finding.claim, descriptions.Recorded(finding, view, about.wire, about.folder))
    stored = about.entries or ([] if about.folder is None else bug_entry.read(about.folder.path))
    entries = []
    for entry in (entry for entry in stored if entry.claim in runs):
        if not entry.is_current:  # an earlier release did not store what to draw
            new = run_entries.entry_of(runs[entry.claim])
            entry = replace(entry, steps=new.steps, evidence=new.evidence, wrong=new.wrong, cited=new.cited)
        entries.append(entry)
    return entries or [run_entries.entry_of(runs[first.claim]) for first in violations[:1]]


def _shown_ns(entry: BugEntry, view: HistoryView) -> list[int]:
    """Return the time of an entry's violation, if its run shows one."""
    wrong = set(entry.wrong)
    ends = [call.last_time for call in view.operations if call.index in wrong]
    return sorted([*ends, *(time for time, _ in entry.facts)])[-1:]


def _plots(view: HistoryView, points: plot_data.Points, found_faults: Sequence[plot_data.Fault]) -> dict[str, Any]:
    calls, end = view.operations, view.end
    return {
        "end": end / 1e6,
        "calls": len(calls),
        "points": {"columns": points.columns, "names": points.names, "periods": points.periods},
        "rates": plot_data.rates(calls, end),
        "faults": [
            asdict(fault) | {"start": fault.start / 1e6, "end": (end if fault.healed is None else fault.healed) / 1e6}
            for fault in found_faults
        ],
        "leaders": [
            {"time": bar.time / 1e6, "end": bar.end / 1e6, "node": bar.node, "term": bar.term, "row": bar.row}
            for bar in leaders.leaders(view.timeline, end)
        ],
        "phases": [{"time": phase.time_ns / 1e6, "name": phase.name} for phase in view.timeline.phases],
    }


def _shown(value: Any) -> Any:
    """Escape control characters, including bidirectional ones, in all nested strings."""
    if isinstance(value, str):
        return value if isinstance(value, Markup) else escape_controls(value)
    if isinstance(value, dict):
        return {name: _shown(item) for name, item in value.items()}
    # Skip columns of numbers, which are long and contain no text.
    return [_shown(item) for item in value] if isinstance(value, list) and not _numbers(value) else value


def _numbers(values: list[Any]) -> bool:
    return bool(values) and isinstance(values[-1], int | float) and isinstance(values[0], int | float)


def _embedded(data: Any) -> Markup:
    """Return JSON that is safe inside a script element."""
    text = json.dumps(_shown(data), separators=(",", ":"), ensure_ascii=True)
    for character in "<>&":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return Markup(text)


def _claims(results: Results, by_index: Mapping[int, Operation]) -> list[dict[str, Any]]:
    """Return the rows of the claims table: the violated claims, worst first, and then the others."""
    violated = sorted(results.violated, key=severity.worst_first)
    claims = {name: results.claims[name] for name in (*violated, *results.claims)}
    return [
        {
            "name": name,
            "title": vocabulary.check(name),
            "says": CLAIMS.get(name, ""),
            "severity": severity.severity_of(name) if name in violated else None,
            "verdict": VERDICTS[claim.verdict],
            "judged": judged_summary.describe(name, claim),
            "exempted": claim.exempted,
            "more": max(0, len(claim.findings) - FINDINGS_MAX),
            "findings": [_finding(finding, by_index) for finding in claim.findings[:FINDINGS_MAX]],
        }
        for name, claim in claims.items()
    ]


def _finding(finding: Finding, by_index: Mapping[int, Operation]) -> dict[str, Any]:
    first, _, rest = finding.message.partition("\n")
    return {
        "message": first,
        "rest": rest,
        "verdict": str(finding.verdict),
        "operations": [_operation(operation, by_index) for operation in finding.operations[:OPERATIONS_MAX]],
        "more": max(0, len(finding.operations) - OPERATIONS_MAX),
        "faults": [name_fault(fault.kind, fault.targets, fault.cuts) for fault in finding.faults],
    }


def _operation(operation: CitedOperation, by_index: Mapping[int, Operation]) -> dict[str, Any]:
    """Return the table row for an operation that a finding cites, with its arguments and result if they are known."""
    call = by_index.get(operation.index)
    invoke, completion = (None, None) if call is None else (call.invoke, call.completion)
    return {
        **operation.to_dict(),
        "asked": plot_data.format_value(invoke.value or {}) if invoke else "",
        "answer": plot_data.format_value(completion.value or {}) if completion else "",
        "type": "open" if operation.end is None else operation.type,
    }


def _coverage(results: Results, minimums: Mapping[str, int]) -> list[dict[str, Any]]:
    found = results.coverage
    names = [*minimums, *(name for name in found if name not in minimums and found[name])]
    return [
        {
            "name": _COUNTERS.get(name) or (f"faults ({name})" if name in FAULT_KINDS else name),
            "says": MINIMUM_KEYS.get(name, ""),
            "found": found.get(name),
            "needed": minimums.get(name),
            "reached": minimums.get(name) is None or (found.get(name) or 0) >= minimums[name],
        }
        for name in names
    ]


def _milliseconds(value: float | None) -> str:
    if value is None:
        return "–"
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}" if value >= 0.01 else "0"


def _clock(seconds: float | None) -> str:
    return "–" if seconds is None else f"{seconds:.3f} s"
