"""`fencepost field`: generates the findings page."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, TypeVar

import msgspec
import typer

from fencepost.basics.atomic_files import write_json, write_text
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.commands.app import EPILOG, StoreOption, expect_writable, make_console, write_file
from fencepost.gates.findings_page import facts, page, run_summaries
from fencepost.gates.findings_page.run_summaries import LockTestSummary, RunCounts
from fencepost.runs.store import index

T = TypeVar("T")
#: The suffixes of the data files beside the page.
RUNS, TESTS = ".json", ".tests.json"

app = typer.Typer()


@app.command(epilog=EPILOG)
def field(
    folder: StoreOption = Path("store"),
    out: Annotated[
        Path,
        typer.Option("--out", metavar="FILE", help="The Markdown file to write. Its data goes beside it, as JSON."),
    ] = Path("docs/findings.md"),
) -> None:
    """Write the findings page from the stored runs of the `field` suite and of `fencepost test`.

    A scenario or library without a run in the store keeps its previous figures.
    """
    expect_writable(out)
    if out.suffix == RUNS:
        raise UserError(f"--out: found {out}, which is the data file; expected a Markdown file, such as findings.md")
    known = facts.read()
    runs = index.runs(folder, keep=False) if folder.is_dir() else []
    old_runs, old_tests = saved(out.with_suffix(RUNS), RunCounts), saved(out.with_suffix(TESTS), LockTestSummary)
    seen = {
        name: one
        for name in known.scenarios
        if (one := run_summaries.of(facts.file_of(name), folder, runs) or old_runs.get(name))
    }
    tested = {
        name: test
        for name in known.libraries
        if (test := run_summaries.tested(name, folder, runs) or old_tests.get(name))
    }
    write_file(out, lambda path: write_text(path, page.page(known, seen, tested)))
    write_file(out.with_suffix(RUNS), lambda path: write_json(path, msgspec.to_builtins(seen)))
    write_file(out.with_suffix(TESTS), lambda path: write_json(path, msgspec.to_builtins(tested)))
    console = make_console(False)
    console.print(f"written     {out}: {len(seen)} scenarios and {len(tested)} libraries", markup=False)
    missing = [name for name in known.scenarios if name not in seen]
    missing += [f"test {name}" for name in known.libraries if name not in tested]
    if missing:
        console.print(f"never run   {', '.join(missing)}", markup=False, soft_wrap=True)
    raise Finished(Exit.UNKNOWN if missing else Exit.VALID)


def saved(data: Path, kind: type[T]) -> dict[str, T]:
    """Return the entries, by name, that were saved with the previous findings page; {} if none. Raises UserError."""
    if not data.exists():
        return {}
    try:
        entries = msgspec.json.decode(data.read_bytes(), type=dict[str, object])
        return {name: msgspec.convert(one, kind) for name, one in entries.items()}
    except (OSError, msgspec.DecodeError) as problem:
        raise UserError(f"{data} is not the data of a findings page: {problem}") from None
