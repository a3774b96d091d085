"""Words the result of `fencepost test` for every format, and prints it: bugs first, the verdict last."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from rich import box
from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from checker.run_warnings import message_kind
from checker.severity import harm_of, headline, worst_first
from cluster.plurals import counted
from fencepost import vocabulary
from fencepost.chance_table import ChanceTable
from fencepost.command_hints import in_store
from fencepost.findings import accepted
from fencepost.locktest.results import bug_entries, coverage
from fencepost.locktest.results.result import CaseResult, Failure, KnownLimit, LockTestResult, State
from fencepost.locktest.results.verdict import decide
from fencepost.report import bug_entry
from fencepost.report.bug_entry import WIDTH, wrapped
from fencepost.terminal_escaping import indented
from fencepost.vocabulary import plain

#: How often a running test is searched for new bugs.
LIVE_INTERVAL_S = 0.5
#: The reasons that the summary lists under one heading; the report has all.
LISTED_MAX = 4
#: How the caveats begin that `remarks` explains in full.
_UNDER_HEADINGS = ("known limit", "not tested", "incomplete")


def show(result: LockTestResult, console: Console, *, verbose: bool = False, with_bugs: bool = True) -> None:
    if verbose:
        for situation, requests in result.protocol.items():
            console.print(Text(indented(f"{situation}: {', '.join(requests) or 'no requests'}")), soft_wrap=True)
        headings = (Column(one, overflow="fold") for one in ("fault", *map(vocabulary.check, result.claims)))
        table = Table(*headings, box=box.SIMPLE_HEAD, pad_edge=False, collapse_padding=True)
        for fault, states in result.guarantees.items():
            table.add_row(Text(fault), *map(vocabulary.state, states.values()))
        console.print(table)
    console.print()
    bug_entry.show(details(result, verbose=verbose, with_bugs=with_bugs), console)


def show_confirmed(failure: Failure, console: Console) -> None:
    place = "".join(f"  {one.file}:{one.line}" for one in (failure.source.frames[:1] if failure.source else ()))
    room = max(WIDTH - 5 - len(place), WIDTH // 2)
    kind = failure.kind if failure.diagnosis is None else failure.diagnosis.name
    what = textwrap.shorten(f"{plain(kind)}: {bug_entries.when(failure)}", room, placeholder=" ...")
    console.print(Text.assemble(("FAIL ", "bold red"), indented(what + place)), soft_wrap=True)


def details(result: LockTestResult, *, verbose: bool = False, with_bugs: bool = True) -> Iterator[str]:
    """Yield the lines of the summary, with control characters escaped. A suite prints the confirmed bugs itself."""
    yield from (indented(f"{result.library} on {result.server}"), "")
    entries = (entry for entry, failure in bug_entries.listed(result) if with_bugs or failure in result.unconfirmed)
    for number, entry in enumerate(entries, 1):
        yield from entry.lines(f"{number}. ", verbose=verbose)
        yield ""
    if result.search is not None and not result.failures:
        yield from _aligned(result.search.table)
    for heading, items in remarks(result, brief=not verbose).items():
        yield f"{heading}:"
        yield from (line for item in items for line in wrapped(" - ", item))
    if result.coverage:
        yield from wrapped("Coverage: ", coverage.sentence(result.coverage))
    if not result.failures and (chances := list(ChanceTable(result.chances).lines())):
        yield from ("", *chances, "")
    if untolerated := [str(part.id) for part in result.parts if not part.tolerated and not part.promise]:
        where = "--accepted FILE" if result.search is None else "in a suite"
        explain = in_store(["explain", untolerated[0]], Path(result.folder).parent.parent)
        yield indented(f"Next:   `{explain}`")
        yield indented(f"Accept: `{accepted.line(untolerated[0])}` ({where})")
    yield indented(f"Report: {Path(result.folder, 'report.html')}")
    yield from _verdict(result)


def _verdict(result: LockTestResult) -> Iterator[str]:
    """Yield the last line, after whatever neither it nor a heading above has room for."""
    if caveats := [one for one in result.weaknesses(brief=True) if not one.startswith(_UNDER_HEADINGS)]:
        yield from wrapped("Note: ", "; ".join(caveats))
    last = last_line(result)
    for label, text in (("Worst:  ", _news(result)), ("Counts: ", result.tally)):
        if text not in last:
            yield from wrapped(label, text)
    yield last


def _aligned(table: Sequence[Sequence[str]]) -> Iterator[str]:
    """Yield the rows of a table of names and numbers, and then an empty line."""
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for name, *numbers in table:
        yield "   ".join([name.ljust(widths[0]), *map(str.rjust, numbers, widths[1:])])
    if table:
        yield ""


def last_line(result: LockTestResult) -> str:
    """Return the verdict, the counts and the time within `WIDTH`. It ends with the caveats, for `tail -1`."""
    news = _news(result)
    lead = f"{result.verdict.upper()}: {news}{'. ' * bool(news)}"
    caveats = "".join(f"; {one}" for one in _caveats(result))
    for counts in (result.tally, _total(result)):
        if len(line := f"{lead}{counts} in {result.seconds:.0f} s{caveats}") <= WIDTH:
            return indented(line)
    return indented(textwrap.shorten(lead.rstrip(".: "), WIDTH - len(caveats), placeholder=" ...") + caveats)


def _caveats(result: LockTestResult) -> Iterator[str]:
    """Yield the number of caveats, after the harm of a grave one unless an unsafe bug is worse news."""
    grave = [limit.claims[0] for limit in result.limits if limit.is_grave]
    if grave and not any(failure.safety for failure in result.failures):
        yield f"known limit: {harm_of(min(grave, key=worst_first))}"
    if caveats := len(list(result.weaknesses(brief=True))):
        yield f"see {counted(caveats, 'note')} above"


def _news(result: LockTestResult) -> str:
    unsafe = sum(failure.safety for failure in result.failures)
    entries_say_all = result.failures and result.news == headline(failure.violated for failure in result.failures)
    if unsafe and unsafe == len(result.failures):
        return counted(unsafe, "unsafe bug")
    if unsafe or entries_say_all:
        return f"{counted(len(result.failures), 'bug')}, {unsafe or 'none'} unsafe"
    return "" if result.verdict == "valid" else result.news


def _total(result: LockTestResult) -> str:
    """Return the shortest count of what was tried."""
    if result.search is not None:
        return counted(sum(result.search.faults.values()), "fault")
    not_run = sum(map(len, result.left_out.values()))
    return counted(len(result.cases), "case") + f", {not_run} not run" * bool(not_run)


def remarks(result: LockTestResult, *, brief: bool = False) -> dict[str, list[str]]:
    """Return what a reader must know besides the bugs, by heading. `brief` omits the notes that ask for nothing."""
    unexplained = ", ".join(fault for fault in result.untested if fault not in result.not_tested)
    partly = ", ".join(result.partly_tested)
    explained = [note for note in result.notes if note.endswith(tuple(result.not_tested.values()))]
    found = {
        "Known limits": list(map(_limit, result.limits)),
        "Undecided": _undecided(result),
        "Skipped": _skipped(result),
        "Not tested": list(filter(None, [unexplained, partly and f"cases not run: {partly}", *explained])),
        "Notes": [note for note in (result.advice if brief else result.notes) if note not in explained],
        "Incomplete": result.problems,
    }
    return {heading: list(map(plain, items)) for heading, items in found.items() if items}


def _limit(limit: KnownLimit) -> str:
    advice = "; ".join(filter(None, (limit.declared, limit.remedy)))
    return f"{limit.reason}: {harm_of(limit.claims[0])}. {vocabulary.capitalized(advice)}"


def _undecided(result: LockTestResult) -> list[str]:
    """Return the gaps of cases, except those that only the entry of an unconfirmed bug explains."""
    entered = {name for failure in result.unconfirmed for name in failure.cases}
    gaps = [(gap.case, gap.reason) for gap in decide(result).gaps if gap.case is not None]
    return _listed((case, why) for case, why in gaps if case.doubts or case.error or case.name not in entered)


def _skipped(result: LockTestResult) -> list[str]:
    if result.failures and not result.passed:  # beside a bug, skipped cases are mostly its consequences
        return []
    skipped = (case for case in result.cases if case.state is State.NOT_EXERCISED)
    return _listed((case, case.reason) for case in skipped if not case.optional or case.fault in result.unexercised)


def _listed(cases: Iterable[tuple[CaseResult, str]]) -> list[str]:
    alike: dict[str, dict[str, str]] = {}
    for case, reason in cases:
        where = f"in {case.folder}" if case.name.startswith("search.") else f"-k {case.name}"  # no -k selects a period
        alike.setdefault(message_kind(reason), {})[case.name] = f"{case.title} ({where}): {reason}"
    lines = []
    for group in alike.values():
        example = min(group.values())
        lines.append(f"{len(group)} cases, such as {example}" if len(group) > 1 else example)
    if len(lines) > LISTED_MAX:
        lines[LISTED_MAX:] = [f"and {len(lines) - LISTED_MAX} more in the report"]
    return lines
