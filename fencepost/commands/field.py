"""`fencepost field`: generates the page of findings about third-party locks."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated

import typer

from fencepost.commands.app import EPILOG, StoreOption, expect_writable, make_console, write_file
from fencepost.exits import Exit, Finished, UserError
from fencepost.field import facts, observations, page
from fencepost.field.observations import Seen
from fencepost.files import write_json, write_text
from fencepost.store import index

app = typer.Typer()


@app.command(epilog=EPILOG)
def field(
    folder: StoreOption = Path("store"),
    out: Annotated[
        Path, typer.Option("--out", metavar="FILE", help="The Markdown page. Its data is written beside it as JSON.")
    ] = Path("docs/findings.md"),
) -> None:
    """Write the page of findings about third-party locks.

    Scenarios that have runs in the store are updated from them; the others keep their earlier results.
    """
    expect_writable(out)
    data = out.with_suffix(".json")
    if out == data:
        raise UserError(f"--out: found {out}, which is the data file; expected a Markdown file, such as findings.md")
    stories = facts.read()
    runs = index.runs(folder, keep=False) if folder.is_dir() else []
    known = told(data)
    names = [name for story in stories for name in (story.name, story.control) if name is not None]
    found = {
        name: one for name in names if (one := observations.of(facts.FIELD / f"{name}.yaml", folder, runs)) is not None
    }
    all_ = {name: one for name in names if (one := found.get(name, known.get(name))) is not None}
    write_file(out, lambda path: write_text(path, page.page(stories, all_)))
    write_file(data, lambda path: write_json(path, {name: one.to_dict() for name, one in all_.items()}))
    console = make_console(False)
    console.print(f"written     {out} and {data}: {len(found)} of {len(names)} scenarios from {folder}", markup=False)
    if missing := [name for name in names if name not in all_]:
        console.print(f"never run   {', '.join(missing)}", markup=False, soft_wrap=True)
    raise Finished(Exit.UNKNOWN if missing else Exit.VALID)


def told(data: Path) -> dict[str, Seen]:
    """Read the results that the page was last generated from. Raises UserError."""
    if not data.exists():
        return {}
    try:
        return {name: Seen(**one) for name, one in json.loads(data.read_text(encoding="utf-8")).items()}
    except (OSError, ValueError, TypeError, AttributeError) as problem:
        raise UserError(f"{data} is not findings data ({type(problem).__name__}: {problem})") from None
