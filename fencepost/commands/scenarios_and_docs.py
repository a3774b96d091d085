"""`fencepost scenarios` and `fencepost docs`: the shipped scenarios and manual."""

from __future__ import annotations

import difflib
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from textwrap import shorten
from typing import Annotated

import typer
from rich.markdown import Markdown

from fencepost.basics import command_hints
from fencepost.basics.exits import UserError
from fencepost.commands import manual
from fencepost.commands.app import JsonOption, make_console, print_json, write_file
from fencepost.commands.manual import DOCS
from fencepost.scenario import shipped

app = typer.Typer()


scenarios_app = typer.Typer(
    help="List, show and copy the scenarios that come with Fencepost.", invoke_without_command=True
)
app.add_typer(scenarios_app, name="scenarios")

Names = Annotated[list[str], typer.Argument(metavar="NAME...", help="Names from `fencepost scenarios`.")]

MATCHES_MAX = 5
SECTIONS = {
    "start": "Tutorials",
    "guides": "How-to guides",
    "explanation": "Explanation",
    "reference": "Reference",
    "internals": "For contributors",
    "": "Contents and results",
}


@scenarios_app.callback()
def scenarios(context: typer.Context, as_json: JsonOption = False) -> None:
    """List the shipped scenarios if no subcommand is given. Their names work in place of a scenario file."""
    if context.invoked_subcommand is None:
        list_scenarios(as_json)


@scenarios_app.command("list")
def list_scenarios(as_json: JsonOption = False) -> None:
    """List the scenarios with their descriptions."""
    kinds = {"suites": shipped.suites(), "scenarios": shipped.scenarios()}
    if as_json:
        print_json(
            {kind: {name: shipped.summary(file) for name, file in files.items()} for kind, files in kinds.items()}
        )
        return
    columns = make_console(False).width
    longest = max(len(name) for files in kinds.values() for name in files)
    for kind, files in kinds.items():
        print(f"{kind}:")
        for name, file in files.items():
            print(f"  {name:<{longest}}  {shorten(shipped.summary(file), columns - longest - 4, placeholder=' ...')}")
    print(f"run one: {command_hints.command(['run', 'mutex-kills'])}, {command_hints.command(['suite', 'smoke'])}")


@scenarios_app.command()
def show(names: Names) -> None:
    """Print scenario files."""
    print("\n".join(file.read_text(encoding="utf-8") for file in _files(names).values()), end="")


@scenarios_app.command()
def copy(
    names: Names,
    folder: Annotated[Path, typer.Option("--to", metavar="DIR", help="The directory to copy to.")] = Path(),
) -> None:
    """Copy scenario files, so that you can edit them."""
    found = {folder / f"{name}.yaml": file for name, file in _files(names).items()}
    for target in found:
        if target.exists():
            raise UserError(f"{target}: already exists")
    folder.mkdir(parents=True, exist_ok=True)
    for target, file in found.items():
        write_file(target, lambda path, file=file: shutil.copyfile(file, path))  # type: ignore[misc]
        print(f"wrote {target}")


def _files(names: list[str]) -> Mapping[str, Path]:
    known = {**shipped.suites(), **shipped.scenarios()}
    for name in names:
        if name not in known:
            raise UserError(f"{name}: no scenario of that name is shipped; `fencepost scenarios` lists them")
    return {name: known[name] for name in names}


@app.command()
def docs(
    page: Annotated[
        str | None, typer.Argument(metavar="PAGE", help="A page, a section such as faults#kill, or a word to look up.")
    ] = None,
    examples: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Copy the manual's example files to DIR, without overwriting.")
    ] = None,
) -> None:
    """Read the manual.

    Without a page, list the pages.
    """
    if examples is not None:
        _copy_examples(examples)
    if page is not None:
        _show_page(page)
    elif examples is None:
        _list_pages()


def _list_pages() -> None:
    for folder, title in SECTIONS.items():
        print(f"{title}:")
        for file in sorted((DOCS / folder).glob("*.md")):
            heading = manual.read(file).partition("\n")[0].lstrip("# ")
            print(f"  {file.stem:<16}  {heading}")


def _explanation(words: str) -> str:
    """Return the section that best explains the words, and where else to look. Raises UserError."""
    if not (found := manual.search(words)):
        close = difflib.get_close_matches(words, manual.pages(), n=1)
        hint = f"did you mean {close[0]}?" if close else "`fencepost docs` lists the pages"
        raise UserError(f"{words}: the manual has no such page or word; {hint}")
    best, *others = list(found)[:MATCHES_MAX]
    see_also = f" See also {', '.join(others)}." if others else ""
    return f"{found[best].rstrip()}\n\nThis is `fencepost docs {best}`.{see_also}\n"


def _show_page(page: str) -> None:
    text = manual.linked(page) or _explanation(page)
    if sys.stdout.isatty():
        make_console(False).print(Markdown(text))
    else:
        print(text, end="")


def _copy_examples(folder: Path) -> None:
    for file in sorted(filter(Path.is_file, (DOCS / "examples").iterdir())):
        target = folder / file.name
        try:
            folder.mkdir(parents=True, exist_ok=True)
            if not (kept := target.exists()):
                shutil.copyfile(file, target)
        except OSError as problem:
            raise UserError(f"--examples: cannot write {target}: {problem.strerror}") from None
        print(f"{'kept' if kept else 'wrote'} {target}")
