"""`fencepost new` and `try`: the first steps with a lock of one's own."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer
from rich.text import Text

from checker import PromiseError
from checker.promises import OF_SEVERAL
from cluster.registry import UnknownNameError, look_in
from cluster.requirements import INSTALLED
from cluster.venvs import InstallError
from fencepost.ci import workflow
from fencepost.commands.app import StoreOption, make_console
from fencepost.exits import Exit, Finished, UserError
from fencepost.libraries import session, skeleton
from fencepost.libraries.trial import CLIENTS, Mark, Trial
from fencepost.scenario import adapters
from fencepost.store import folders
from fencepost.terminal import harmless

app = typer.Typer()

KINDS = ("library", "system", "scenario", "ci")


@app.command()
def new(
    kind: Annotated[str, typer.Argument(metavar="library|system|scenario|ci", help="What it is for.")],
    name: Annotated[str | None, typer.Argument(metavar="NAME", help="Its name. For ci: github or gitlab.")] = None,
    folder: Annotated[Path, typer.Option("--folder", metavar="DIR", help="Where the files go.")] = Path(),
    language: Annotated[
        str, typer.Option(metavar="NAME", help=f"The language of a library: {', '.join(skeleton.LANGUAGES)}.")
    ] = "python",
) -> None:
    """Write the first files for a lock, or a scenario, of your own.

    They run as they are: a client library or a lock service in a calm scenario.
    """
    if kind == "ci":
        print("\n".join(workflow.write(name, folder)))
        return
    if name is None:
        raise UserError(f"new {kind}: a NAME is required")
    if kind not in KINDS:
        raise UserError(f"new: found {kind!r}; expected one of {', '.join(KINDS)}")
    write = {"library": skeleton.library, "system": skeleton.system, "scenario": skeleton.scenario}[kind]
    language = language.lower()
    if language != "python" and kind != "library":
        raise UserError("new: --language applies only to a library")
    written = write(name, folder) if language == "python" else skeleton.program(name, folder, language)
    print(f"wrote {', '.join(map(str, written.files))}")
    print("they run as they are; put your own in its place, and see after each step:")
    for command in written.next:
        print(f"  {command}")


@app.command("try")
def try_adapter(
    library: Annotated[str, typer.Argument(metavar="ADAPTER", help="MODULE:CLASS, or the YAML file of a program.")],
    system: Annotated[str | None, typer.Option(metavar="NAME", help="The system, instead of the adapter's.")] = None,
    installed: Annotated[
        bool, typer.Option("--installed", help="Take the library as it is installed beside Fencepost.")
    ] = False,
    store: StoreOption = Path("store"),
) -> None:
    """Try a library's adapter on a healthy server.

    It says in words what the lock does.

    Exits with 1 when something is wrong: with the lock, or with the way it was connected.
    """
    console = make_console(False)
    look_in(Path.cwd())
    try:
        found = adapters.find(library, None)
        promises = adapters.promised(found)
        found = replace(found, packages=(INSTALLED,)) if installed else found
    except (UnknownNameError, PromiseError) as problem:
        raise UserError(str(problem)) from problem
    if found.makes_locks:
        raise UserError(
            f"{library} is a function, whose locks can't be told how long to wait: only a class can be tried"
        )
    served_by = system or found.server
    if served_by is None:
        raise UserError(f'{found.file} names no server: give it `server = "redis"`, or use --system')
    folder = folders.create(store, f"try-{found.class_name}", link=False).path
    colours = {Mark.FINE: "green", Mark.NOTE: "yellow", Mark.WRONG: "bold red"}
    wrong = 0

    def say(line: str) -> None:
        console.print(Text(harmless(line), style="dim"), soft_wrap=True)

    async def tried() -> Trial:
        nonlocal wrong
        async with session.opened(found, served_by, folder, CLIENTS, say) as clients:
            trial = Trial(clients, promises)
            async for answer in trial.run():
                wrong += answer.mark is Mark.WRONG
                mark = Text(f"{answer.mark:<6}", style=colours[answer.mark])
                console.print(mark + Text(harmless(f"{answer.tried}: {answer.found}"), style=""), soft_wrap=True)
            return trial

    try:
        asyncio.run(tried())
    except (UnknownNameError, InstallError) as problem:
        raise UserError(str(problem)) from problem
    console.print()
    for claim in adapters.CLAIMS:
        if claim in OF_SEVERAL and not promises.several:
            continue  # nobody asks
        if (reason := adapters.unjudged(claim, found, promises)) is None:
            console.print(f"can be judged      {claim}", soft_wrap=True)
        else:
            console.print(f"cannot be judged   {claim}: {reason}", soft_wrap=True)
    if wrong:
        console.print(f"look first at what is wrong; what the library said is in {folder / 'clients'}", soft_wrap=True)
    raise Finished(Exit.VIOLATED if wrong else Exit.VALID)
