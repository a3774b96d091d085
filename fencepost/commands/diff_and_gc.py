"""`fencepost diff` and `fencepost gc`: compare and prune stored runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table
from rich.text import Text

from cluster.plurals import counted
from fencepost.basics import audit_folder
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.commands.app import EPILOG, JsonOption, StoreOption, expect_outside_audits, make_console, print_json
from fencepost.commands.maintenance import retention
from fencepost.commands.simulation_options import duration_ns
from fencepost.gates.suites import comparison
from fencepost.gates.suites.comparison import Change
from fencepost.results.bugs import same_bug
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries import bug_entry
from fencepost.runs.store import index
from fencepost.runs.store.index import Run

app = typer.Typer()


@app.command(epilog=EPILOG)
def diff(
    before: Annotated[str, typer.Argument(metavar="A", help="A version or commit, a store or an audit.")],
    after: Annotated[str, typer.Argument(metavar="B", help="The same for the release to compare with A.")],
    folder: StoreOption = Path("store"),
    as_json: JsonOption = False,
) -> None:
    """Compare two releases, scenario by scenario.

    Exits with 1 if a scenario got worse, and with 2 if one has no verdict, or the releases have none in common.
    """
    old, new = _runs(before, folder), _runs(after, folder)
    rows = comparison.compare(old, new)
    subjects = {
        "before": comparison.labels(comparison.newest_builds(old)),
        "after": comparison.labels(comparison.newest_builds(new)),
    }
    notes = [*comparison.ambiguities(old), *comparison.ambiguities(new)]
    undecided = comparison.undecided(rows, old, new)
    notes += (f"{name} is not compared: on one side, all its runs were undecided or incomplete" for name in undecided)
    console = make_console(as_json)
    for side, labels in subjects.items():
        console.print(Text(escape_controls(f"{side:<8}{'; '.join(labels)}")), soft_wrap=True)
    for note in notes:
        bug_entry.show(bug_entry.wrapped("note    ", note), console)
    all_new = [bug for row in rows for bug in row.new]
    bug_entry.show(["", *(line for row in rows for line in _bug_lines(row, all_new))], console)
    console.print(_table(rows, before, after), soft_wrap=True)
    if as_json:
        print_json({"rows": [row.to_dict() for row in rows], **subjects, "notes": notes})
    if any(row.change is Change.WORSE for row in rows):
        raise Finished(Exit.VIOLATED)
    raise Finished(Exit.UNKNOWN if undecided or all(row.change is Change.MISSING for row in rows) else Exit.VALID)


def _table(rows: Sequence[comparison.Row], before: str, after: str) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    for column in ("scenario", "change", f"violated in {before}", f"in {after}"):
        table.add_column(Text(column), overflow="fold")
    styles = {Change.WORSE: "bold red", Change.BETTER: "bold green", Change.SAME: "dim"}
    for row in rows:
        change = Text(row.change, styles.get(row.change, "yellow"))
        table.add_row(Text(row.scenario), change, row.before.describe(), row.after.describe())
    return table


def _bug_lines(row: comparison.Row, all_new: list[Bug]) -> Iterator[str]:
    def brief(label: str, bug: Bug) -> list[str]:
        return bug_entry.wrapped(label, f"{bug.entry.sentence} ({comparison.name_of(bug)}, in {row.scenario})")

    for bug in row.new:
        if tested := next((other for other in all_new if same_bug.entails(other, bug)), None):
            yield from brief(f"Like {comparison.name_of(tested)}: ", bug)
            continue
        run = RunFolder(bug.folder)
        replay = bug_entry.replay_command(bug.id if bug.cases else str(run.repro), run.whole.path.parents[1], run.repro)
        yield from bug.entry.shown_with(("In", row.scenario), replay=replay).lines("NEW  ")
    for label, bugs in (("Known: ", row.known), ("Fixed: ", row.fixed), ("Not seen again: ", row.unseen)):
        for bug in bugs:
            yield from brief(label, bug)
    if any(row.bugs.values()):
        yield ""


def _runs(of: str, store: Path) -> list[Run]:
    """Return the runs in the store or audit `of`, or else those in `store` with that version or commit.

    Raises UserError if there are none.
    """
    if Path(of).is_dir():
        if found := index.runs(audit_folder.runs_of(Path(of)), keep=False):
            return found
        raise UserError(f"{of}: this directory has no runs; expected a store or an audit")
    found = comparison.runs_of_version(index.runs(store), of) if store.is_dir() else []
    if not found:
        known = dict.fromkeys(run.version for run in index.runs(store, keep=False) if run.version)
        choice = f"; the store has runs of {', '.join([*known][:10])}" if known else ""
        raise UserError(f"{of}: no run in {store} has that version or commit, and it is not a directory{choice}")
    return found


@app.command()
def gc(
    keep: Annotated[int, typer.Option(min=1, help="Keep this many runs per scenario and version.")] = 20,
    age: Annotated[str, typer.Option(metavar="DURATION", help="Keep runs younger than this, such as 24h.")] = "720h",
    delete: Annotated[bool, typer.Option("--delete", help="Delete the runs instead of only listing them.")] = False,
    folder: StoreOption = Path("store"),
    findings: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Where known bugs are kept. Default: in the store.")
    ] = None,
) -> None:
    """Delete old runs, including killed ones, and old suite journals and directories of `try`.

    A suite's known bugs are always kept, and so is a run with an unexpected violation that is none of them.
    """
    young = timedelta(microseconds=duration_ns("--age", age) / 1000)
    expect_outside_audits(folder)
    runs = index.runs(folder) if folder.is_dir() else []
    found = retention.select(folder, runs, findings or folder / "findings", keep, young, datetime.now(UTC))
    amount = f"{len(found.runs)} of {len(runs)} runs"
    if found.others:
        amount += f" and {len(found.others)} other {'directory' if len(found.others) == 1 else 'directories'}"
    if delete:
        print(f"{amount} deleted, {retention.remove(folder, found.runs, found.others) / 1e6:,.1f} MB")
    else:
        for path in (*(folder / run.folder for run in found.runs), *found.others):
            print(escape_controls(str(path)))
        print(f"{amount} would be deleted; --delete deletes them")
    if found.unfiled:
        print(f"kept {counted(len(found.unfiled), 'old run')} with a violation that no suite has filed")
    for run in found.unhealed:
        print(escape_controls(f"kept {folder / run.folder}: a killed run with leftovers; `fencepost heal` it first"))
