"""Formats a suite's summary as Markdown for a CI job page."""

from __future__ import annotations

import re
import textwrap
from collections import defaultdict
from collections.abc import Iterator

from checker.claims.catalog import EXCLUSION
from cluster.plurals import counted
from fencepost.report.bug_entry import escaped
from fencepost.runs.results.outcome import Status
from fencepost.suites import leads
from fencepost.suites.findings_update import SuiteFindings
from fencepost.suites.summary import Summary

CAVEATS_MAX = 5
CAVEAT_CHARACTERS_MAX = 240

#: A number, and the noun that it counts.
_NUMBER = re.compile(r"\d[\d,.]*(?: (?:case|time)s?)?")
_SYMBOLS = {Status.PASSED: "✅", Status.VIOLATION: "❌", Status.NOT_RUN: "⏭️"}


def page(summary: Summary, found: SuiteFindings) -> str:
    return "\n".join(_lines(summary, found)) + "\n"


def _lines(summary: Summary, found: SuiteFindings) -> Iterator[str]:
    yield f"## {escaped(summary.name)}: {escaped('; '.join(filter(None, (summary.headline, found.news(summary)))))}"
    yield ""
    if summary.subjects:
        commits = f"; commit {', '.join(summary.commits)}" if summary.commits else ""
        yield from (f"Tested: {escaped('; '.join(summary.subjects) + commits)}", "")
    for warning in filter(None, (found.problem, *found.notes)):
        yield from (f"> **Warning**: {escaped(warning)}", "")
    for reason in summary.gaps:
        yield from (f"> **{'Not trustworthy' if reason in summary.distrust else 'Incomplete'}**: {escaped(reason)}", "")
    for lead in (one for one in found.leads if one.urgent):
        bug = lead.entry(elsewhere=True)
        yield f"### {'New' if lead.finding in found.new else 'Known'}: {escaped(bug.title)} (`{lead.finding.id}`)"
        yield from ("", bug.markdown())
    for label, text in found.briefs():
        yield from (f"**{label}:** {escaped(text)}", "")
    yield from ("### Runs", "") if found.known else ()
    yield "| scenario | | seconds | |"
    yield "|---|---|---:|---|"
    for entry in (leads.abridged(*run) for run in found.runs(summary)):
        first = entry.message.partition("\n")[0]
        symbol = _SYMBOLS.get(entry.status, "⚠️")
        yield f"| {escaped(entry.title)} | {symbol} {entry.status} | {entry.seconds:.0f} | {escaped(first)} |"
    if caveats := _caveats(summary):
        yield from ("", "### Notes", "", *caveats)


def _caveats(summary: Summary) -> list[str]:
    """Return one line for the caveats that differ only in their numbers, the most important ones first."""
    alike: defaultdict[str, list[tuple[str, str]]] = defaultdict(list)
    for entry in summary.entries:
        for caveat in entry.caveats:
            alike[_NUMBER.sub("", caveat)].append((entry.name, caveat))
    groups = sorted(alike.values(), key=lambda group: _rank(group[0][1]))
    lines = []
    for (name, caveat), *others in groups[:CAVEATS_MAX]:
        text = textwrap.shorten(f"{name}: {caveat}", CAVEAT_CHARACTERS_MAX, placeholder=" ...")
        lines.append(f"- {escaped(text)}" + (f" (and {len(others)} like it)" if others else ""))
    if rest := groups[CAVEATS_MAX:]:
        lines.append(f"- and {counted(len(rest), 'more note')}, in the runs' reports")
    return lines


def _rank(caveat: str) -> int:
    """Rank what bears on exclusion first, then what was not tested, and last what is normal under faults."""
    if "does not promise" in caveat or caveat.startswith(tuple(f"{claim}:" for claim in EXCLUSION)):
        return 0
    return 2 if " raised " in caveat or " known limit applied " in caveat else 1
