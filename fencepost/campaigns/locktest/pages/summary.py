"""The summary of a `fencepost test` or a search, and the line that announces a bug while it runs."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from pathlib import Path

from rich.console import Console
from rich.text import Text

from checker.severity import harm_of, headline, worst_first
from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.basics.command_hints import in_store
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented
from fencepost.basics.vocabulary import plain
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.findings import accepted
from fencepost.output.summary import Summary, Table
from fencepost.results import coverage
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import WIDTH, Row
from fencepost.results.lock_test import Failure, LockTestResult
from fencepost.results.of_test import result_of
from fencepost.runs.analysis import software
from fencepost.runs.provenance import containers

#: How often a running test is searched for new bugs.
LIVE_INTERVAL_S = 0.5


def show_confirmed(failure: Failure, console: Console) -> None:
    blamed = failure.source.frames[:1] if failure.source and failure.source.is_proven else ()
    place = "".join(f"  {frame.file}:{frame.line}" for frame in blamed)
    room = max(WIDTH - 5 - len(place), WIDTH // 2)
    kind = failure.kind if failure.diagnosis is None else (failure.diagnosis.heading or failure.diagnosis.name)
    what = textwrap.shorten(f"{plain(kind)}: {bug_entries.when(failure)}", room, placeholder=" ...")
    console.print(Text.assemble(("FAIL ", "bold red"), indented(what + place)), soft_wrap=True)


def _tested(test: LockTestResult) -> str:
    """Return the adapter and the server, and the versions that their names lack."""
    folder = RunFolder(Path(test.folder))
    named = f"{test.library} on {test.server}"
    return containers.with_mounts(named + software.beside(named, folder), folder)


def of(test: LockTestResult, *, drawn: bool = False) -> Summary:
    """Return the summary. Its entries have their diagrams only if `drawn`, which takes time."""
    bugs = [
        Bug(entry, folder=Path(test.folder, failure.folder or ""), cases=failure.cases)
        for entry, failure in bug_entries.listed(test, drawn=drawn)
    ]
    return Summary(
        result_of(test),
        "; ".join(_news(test)),
        f"{test.tally} in {test.seconds:.0f} s",
        severity=test.summary,
        facts=[("Tested", _tested(test))],
        bugs=bugs,
        tables=list(_tables(test)),
        rows=[("Coverage", coverage.sentence(test.coverage))] if test.coverage else [],
        footer=list(_footer(test)),
    )


def _news(test: LockTestResult) -> Iterator[str]:
    """Yield the worst news. A grave limit is part of it, for those who read only the last line."""
    bugs, unsafe = len(test.failures), sum(failure.safety for failure in test.failures)
    if unsafe:
        yield counted(unsafe, "unsafe bug") if unsafe == bugs else f"{bugs} bugs, {unsafe} unsafe"
        return
    is_plain = bugs and test.news == headline(failure.violated for failure in test.failures)
    yield f"{counted(bugs, 'bug')}, none unsafe" if is_plain else test.news
    if grave := [limit.claims[0] for limit in test.limits if limit.is_grave]:
        yield f"known limit: {harm_of(min(grave, key=worst_first))}"
    if test.problems:
        yield "incomplete"


def _tables(test: LockTestResult) -> Iterator[Table]:
    if test.search is not None:
        note = "An outage is a second or more in which no call succeeded. It counts for the nearest fault."
        yield Table("Faults", test.search.table, [note], detail=bool(test.failures))
    states = ([fault, *map(vocabulary.state, row.values())] for fault, row in test.guarantees.items())
    note = "A check that the adapter lists as `unpromised` is a known limit under every fault."
    yield Table("Results by fault", [["fault", *map(vocabulary.check, test.claims)], *states], [note])
    requests = ([situation, ", ".join(sent)] for situation, sent in test.protocol.items() if sent)
    yield Table("Requests without faults", [["situation", "requests"], *requests])


def _footer(test: LockTestResult) -> Iterator[Row]:
    if untolerated := [str(part.id) for part in test.parts if not part.tolerated and not part.promise]:
        where = "--accepted FILE" if test.search is None else "a suite's --accepted FILE"
        yield "Next", f"`{in_store(['explain', untolerated[0]], Path(test.folder).parent.parent)}`"
        yield "Accept", f"`{accepted.line(untolerated[0])}` ({where})"
    yield "Report", str(Path(test.folder, "report.html"))
