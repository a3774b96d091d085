"""Renders docs/findings.md."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Mapping, Sequence
from functools import partial

from fencepost.findings_page.facts import Entry, Facts, Kind, violated
from fencepost.findings_page.run_summaries import LockTestSummary, RunCounts
from fencepost.locktest.results.result import State

HEAD = """\
# Findings

What Fencepost found in other projects' locks. `fencepost field` generates this page from runs and from
`workloads/field/facts.toml`.

## Libraries by guarantee

Each row is one [`fencepost test`](guides/test.md) of a shipped adapter. *Held* means that no case violated the claim,
which is not a proof: some entries below need a setting, call or race that the test lacks. A dash means that the claim
does not apply. In parentheses are the cases that ran short of CPU time, which can hide a violation.
"""

METHOD = """\
## How to read the entries

Each entry is one cause. It has a scenario that shows it, and a control, `NAME-control`, that passes without the cause.

```sh
fencepost run sherlock-half-second
fencepost explain
```

```sh for twenty minutes
fencepost suite field             # every scenario and control
fencepost suite field --newest    # with each library's newest release
```

A *script* is a scenario written from a library's source or a public report; a *search* is `fencepost fuzz`. Versions
other than those named were not tested. Workarounds follow from the control or from the source. Reports were searched
for in a snapshot of GitHub's issues; tooz and etcd3gw use Launchpad, which was not searched.
"""

#: The table's columns, by claim.
COLUMNS = {
    "mutual-exclusion": "One holder",
    "fencing": "Tokens increase",
    "told": "Loss is reported",
    "available": "Free lock is granted",
    "answers": "Release is truthful",
    "timely": "Wait limit is kept",
}
#: The headings of bugs, most severe first, and the claims that belong under each.
SEVERITIES = {
    "two holders": ("mutual-exclusion", "permits", "read-write", "protects", "fencing", "resource", "told"),
    "a free lock is unavailable": ("available", "recovery"),
    "wrong answers and missed timeouts": ("answers", "timely"),
}
FOUND_BY = {"script": "script", "search": "search", "both": "script and search", "test": "`fencepost test`"}

_CELLS = {State.BROKEN: "**broken**", State.NOT_PROMISED: "-"}
_TABLES: dict[Kind, tuple[str, tuple[str, ...]]] = {
    "documented": ("Documented behaviour and pitfalls", ("No.", "Library", "What happens", "Workaround", "Evidence")),
    "fixed": ("Fixed", ("No.", "Affected", "What happened", "Fixed by", "Evidence")),
    "holds": ("No violation found", ("Library", "Faults", "Passed")),
}
_wrapped = partial(textwrap.fill, width=120, break_long_words=False, break_on_hyphens=False)


def page(facts: Facts, seen: Mapping[str, RunCounts], tested: Mapping[str, LockTestSummary]) -> str:
    """Return the findings page as Markdown.

    An entry is omitted until a run has shown its violation and its control, the same scenario without the cause, has
    passed.
    """
    published = {name: entry for name, entry in facts.findings.items() if _confirmed(entry, seen)}
    kinds = ["bug", *_TABLES]
    names = sorted(published, key=lambda name: (kinds.index(published[name].kind), _severity(published[name])))
    numbers = {name: number for number, name in enumerate(names, 1)}
    blocks = [HEAD, _guarantees(facts, tested, numbers), _servers([*seen.values(), *tested.values()]), METHOD]
    for severity, heading in enumerate(SEVERITIES):
        if bugs := [name for name in names if published[name].kind == "bug" and _severity(published[name]) == severity]:
            blocks += [f"## Bugs: {heading}", *(_bug(numbers[name], published[name], seen) for name in bugs)]
    for kind, (title, columns) in _TABLES.items():
        if rows := [_row(numbers[name], published[name], seen) for name in names if published[name].kind == kind]:
            blocks += [f"## {title}", _table(columns, rows)]
    return "\n\n".join(block.rstrip("\n") for block in blocks) + "\n"


def _confirmed(entry: Entry, seen: Mapping[str, RunCounts]) -> bool:
    if entry.kind == "holds":
        return all(name in seen for name in entry.scenarios)
    return all(name in seen and seen[name].as_expected for name in (*entry.scenarios, *entry.controls))


def _severity(entry: Entry) -> int:
    claims = {claim for name in entry.scenarios for claim in violated(name)}
    return next((rank for rank, group in enumerate(SEVERITIES.values()) if claims & set(group)), len(SEVERITIES) - 1)


def _guarantees(facts: Facts, tested: Mapping[str, LockTestSummary], numbers: Mapping[str, int]) -> str:
    rows = []
    for adapter, library in facts.libraries.items():
        if (test := tested.get(adapter)) is not None:
            states = (test.claims.get(claim, State.NOT_PROMISED) for claim in COLUMNS)
            see = ", ".join(map(str, sorted(numbers[name] for name in library.see if name in numbers)))
            count = f"{test.cases} ({test.starved})" if test.starved else str(test.cases)
            cells = (_CELLS.get(state, state) for state in states)
            rows.append([f"{library.name} {test.library}", f"`{adapter}`", count, *cells, see])
    return _table(("Library", "Adapter", "Cases", *COLUMNS.values(), "Entries"), rows)


def _servers(observed: Sequence[RunCounts | LockTestSummary]) -> str:
    # Setups such as redis-sentinel run the same program as redis. `files` is only a directory.
    servers = {re.sub(r"[-_:]\S*", "", one.server) for one in observed if not one.server.startswith("files")}
    return _wrapped(f"Servers: {', '.join(sorted(servers))}.")


def _bug(number: int, entry: Entry, seen: Mapping[str, RunCounts]) -> str:
    affected = f"{_versions(entry, seen)}, the newest tried"
    if entry.affected:
        affected = f"{entry.affected}. Newest tried: {entry.newer or seen[entry.scenarios[0]].library}"
    reports = f"Reported: {_links(entry)}." if entry.reports else "No report found."
    items = (
        f"Promise: {entry.promise}.",
        f"Affected: {affected}. Workaround: {entry.workaround}.",
        " ".join(filter(None, [reports, entry.remark, f"Found by {_evidence(entry, seen)}."])),
    )
    listed = "\n".join(_wrapped(item, initial_indent="- ", subsequent_indent="  ") for item in items)
    return f"### {number}. {entry.library}: {entry.title}\n\n{_wrapped(entry.happened)}\n\n{listed}"


def _row(number: int, entry: Entry, seen: Mapping[str, RunCounts]) -> list[str]:
    library = f"{entry.library} {_versions(entry, seen)}"
    if entry.kind == "holds":
        return [library, entry.happened, f"{_names(entry)}: {_count(entry.scenarios, seen)}"]
    happened = f"{entry.happened} Documentation: {entry.promise}." if entry.kind == "documented" else entry.happened
    remedy = entry.workaround if entry.kind == "documented" else entry.fixed_in or seen[entry.controls[0]].library
    return [str(number), library, f"{happened} {_links(entry)}".strip(), remedy, _evidence(entry, seen)]


def _versions(entry: Entry, seen: Mapping[str, RunCounts]) -> str:
    return " and ".join(filter(None, [seen[entry.scenarios[0]].library, entry.newer]))


def _evidence(entry: Entry, seen: Mapping[str, RunCounts]) -> str:
    counts = f"shown in {_count(entry.scenarios, seen)}, control passed {_count(entry.controls, seen)}"
    return f"{FOUND_BY[entry.found_by]}: {_names(entry)} ({counts})"


def _names(entry: Entry) -> str:
    return ", ".join(f"`{name}`" for name in entry.scenarios)


def _count(scenarios: Sequence[str], seen: Mapping[str, RunCounts]) -> str:
    return f"{sum(seen[name].as_expected for name in scenarios)}/{sum(seen[name].runs for name in scenarios)}"


def _links(entry: Entry) -> str:
    # GitHub redirects an issue's address to a pull request with that number.
    links = (f"[{one.partition('/')[2]}](https://github.com/{one.replace('#', '/issues/')})" for one in entry.reports)
    return ", ".join(links)


def _table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"

    return "\n".join([line(columns), "|---" * len(columns) + "|", *map(line, rows)])
