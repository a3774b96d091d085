"""Renders docs/findings.md."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from fencepost.findings_page import guarantees
from fencepost.findings_page.facts import Entry, Facts, Kind, violated
from fencepost.findings_page.run_summaries import LockTestSummary, RunCounts

HEAD = """\
# Findings

What Fencepost found in other projects' locks. `fencepost field` generates this page from runs and from
`workloads/field/facts.toml`.

## Libraries by guarantee

Each row combines one [`fencepost test`](guides/test.md) of a shipped adapter with the numbered entries below about the
same release and server. In parentheses are the cases that ran short of CPU time, which can hide a violation.

| Cell | Meaning |
|---|---|
| **broken** | the named entries show a bug |
| limit | the named entries show documented behaviour or a pitfall |
| held | no case and no entry violates the claim, which is not a proof |
| - | the claim does not apply, was not tested, or has no confirmed result |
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

#: The headings of bugs, most severe first, and the claims that belong under each.
SEVERITIES = {
    "two holders": ("mutual-exclusion", "permits", "read-write", "protects", "fencing", "resource", "told"),
    "a free lock is unavailable": ("available", "recovery"),
    "wrong answers and missed timeouts": ("answers", "timely"),
}
FOUND_BY = {"script": "script", "search": "search", "both": "script and search", "test": "`fencepost test`"}

_TABLES: dict[Kind, tuple[str, tuple[str, ...]]] = {
    "documented": ("Documented behaviour and pitfalls", ("No.", "Library", "What happens", "Workaround", "Evidence")),
    "fixed": ("Fixed", ("No.", "Affected", "What happened", "Fixed by", "Evidence")),
    "holds": ("Scenarios without a violation", ("Library", "Faults", "Passed", "Entries about this release")),
}
_wrapped = partial(textwrap.fill, width=120, break_long_words=False, break_on_hyphens=False)


def page(facts: Facts, seen: Mapping[str, RunCounts], tested: Mapping[str, LockTestSummary]) -> str:
    """Return the findings page as Markdown.

    An entry is omitted until a run has shown its violation and its control, the same scenario without the cause, has
    passed.
    """
    published = {name: entry for name, entry in facts.findings.items() if _confirmed(entry, seen)}
    of_servers = {name for one in published.values() if one.in_server for name in (*one.scenarios, *one.controls)}
    seen = {name: replace(run, packages={}) if name in of_servers else run for name, run in seen.items()}
    kinds = ["bug", *_TABLES]
    names = sorted(published, key=lambda name: (kinds.index(published[name].kind), _severity(published[name])))
    numbers = {name: number for number, name in enumerate(names, 1)}
    table = _guarantees(guarantees.rows(published, facts.libraries, seen, tested), numbers)
    blocks = [HEAD, table, _servers([*seen.values(), *tested.values()]), METHOD]
    for severity, heading in enumerate(SEVERITIES):
        if bugs := [name for name in names if published[name].kind == "bug" and _severity(published[name]) == severity]:
            blocks += [f"## Bugs: {heading}", *(_bug(numbers[name], published[name], seen) for name in bugs)]
    for kind, (title, columns) in _TABLES.items():
        if rows := [_row(name, published, seen, numbers) for name in names if published[name].kind == kind]:
            blocks += [f"## {title}", _table(columns, rows)]
    return "\n\n".join(block.rstrip("\n") for block in blocks) + "\n"


def _confirmed(entry: Entry, seen: Mapping[str, RunCounts]) -> bool:
    if entry.kind == "holds":
        return all(name in seen for name in entry.scenarios)
    return all(name in seen and seen[name].as_expected for name in (*entry.scenarios, *entry.controls))


def _severity(entry: Entry) -> int:
    claims = {claim for name in entry.scenarios for claim in violated(name)}
    return next((rank for rank, group in enumerate(SEVERITIES.values()) if claims & set(group)), len(SEVERITIES) - 1)


def _guarantees(rows: Sequence[guarantees.Row], numbers: Mapping[str, int]) -> str:
    def cell(row: guarantees.Row, column: str) -> str:
        groups = (("**broken**", row.bugs[column]), ("limit", row.limits[column]))
        cited = [f"{word}: {_numbers(names, numbers)}" for word, names in groups if names]
        return "; ".join(cited) or row.tested(column)

    lines = []
    for row in rows:
        test = row.test
        count = "" if test is None else f"{test.cases} ({test.starved})" if test.starved else str(test.cases)
        cells = (cell(row, column) for column in guarantees.COLUMNS)
        adapter = f"`{row.adapter}`" if row.adapter else ""
        lines.append([f"{row.name} {row.release[1]}", row.backend, adapter, count, *cells])
    return _table(("Library", "Server", "Adapter", "Cases", *guarantees.COLUMNS), lines)


def _numbers(names: Iterable[str], numbers: Mapping[str, int]) -> str:
    return ", ".join(map(str, sorted({numbers[name] for name in names})))


def _servers(observed: Sequence[RunCounts | LockTestSummary]) -> str:
    # `files` is only a directory.
    servers = {f"{one.backend} {one.server.rpartition(' ')[2]}" for one in observed if one.backend != "files"}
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


def _row(
    name: str, published: Mapping[str, Entry], seen: Mapping[str, RunCounts], numbers: Mapping[str, int]
) -> list[str]:
    entry = published[name]
    library = f"{entry.library} {_versions(entry, seen)}"
    if entry.kind == "holds":
        others = _numbers(guarantees.entries_about(seen[entry.scenarios[0]].release, published, seen), numbers)
        return [library, entry.happened, f"{_names(entry)}: {_count(entry.scenarios, seen)}", others]
    happened = f"{entry.happened} Documentation: {entry.promise}." if entry.kind == "documented" else entry.happened
    remedy = entry.workaround if entry.kind == "documented" else _fixed_by(entry, seen)
    return [str(numbers[name]), library, f"{happened} {_links(entry)}".strip(), remedy, _evidence(entry, seen)]


def _fixed_by(entry: Entry, seen: Mapping[str, RunCounts]) -> str:
    """Name the control's release as the fix only if the violation was shown in the release before it."""
    affected, control = seen[entry.scenarios[0]].library, seen[entry.controls[0]].library
    if control == affected:
        return "not run"
    return control if affected == entry.before_control else f"{control} or earlier"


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
