"""`fencepost new` and `fencepost try`: create an adapter and try it on a healthy server."""

from __future__ import annotations

import asyncio
import os
import textwrap
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console
from rich.text import Text

from checker import PromiseError, Promises
from checker.claims.catalog import OF_SEVERAL
from cluster.libraries.adapter_metadata import Adapter
from cluster.pip_requirements import INSTALLED
from cluster.registry import UnknownNameError, extend_import_path
from cluster.venvs import InstallError
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented
from fencepost.campaigns.libraries import setup_checks, starter_files, starter_stories, try_session
from fencepost.campaigns.libraries.adapter_checks import AdapterChecks, CheckResult, CheckStatus
from fencepost.campaigns.locktest.lock_under_test import smallest
from fencepost.commands.adapter_options import adapter_scenario
from fencepost.commands.app import (
    ComposeOption,
    ImpliedPlaceOption,
    OnHostsOption,
    StoreOption,
    expect_implied_place,
    make_console,
)
from fencepost.gates.ci import own_adapters, workflow
from fencepost.output.console.progress import Status, shown
from fencepost.runs.store import layout, server_data
from fencepost.scenario import adapters
from fencepost.scenario.lock_test import LockTestSpec

app = typer.Typer()

KINDS = ("library", "service", "system", "scenario", "story", "suite", "ci")
_COLOURS = {CheckStatus.FINE: "green", CheckStatus.WRONG: "bold red"}


@app.command()
def new(
    kind: Annotated[str, typer.Argument(metavar="|".join(KINDS), help="What to create.")],
    name: Annotated[
        str | None, typer.Argument(metavar="NAME", help="The name of what is created. For ci: github or gitlab.")
    ] = None,
    folder: Annotated[
        Path, typer.Option("--folder", metavar="DIR", help="The directory to write the files to.")
    ] = Path(),
    language: Annotated[
        str, typer.Option(metavar="NAME", help=f"The language of a library: {', '.join(starter_files.LANGUAGES)}.")
    ] = "python",
    adapter: Annotated[
        str | None,
        typer.Option(
            "--adapter",
            metavar="ADAPTER",
            help="The lock of a story or scenario. Default: the adapter under the current directory, or else lockd.",
        ),
    ] = None,
    compose: ComposeOption = None,
) -> None:
    """Create starter files for a library, a service in Compose, a system, a scenario, a story, a suite or CI.

    The files run unchanged, against an example lock.

    `new story` writes those of the commented stories kill-leader, deposed-leader, restart-all, crash-under-load and
    kill-holder that fit your adapter. A NAME selects one of them. Any other NAME gets the first that fits, to edit.

    `new suite` writes nightly.yaml, or NAME.yaml. It lists the scenarios and adapters under the directory, or else
    scenarios of lockd in Docker.
    """
    if kind not in KINDS:
        raise UserError(f"new: found {kind!r}; expected one of {', '.join(KINDS)}")
    if adapter is not None and kind not in ("story", "scenario"):
        raise UserError("new: --adapter applies only to a story or a scenario")
    if kind == "ci":
        print("\n".join(workflow.write(name, folder)))
        return
    if kind == "suite":
        print("\n".join(workflow.write_suite(name or workflow.NIGHTLY.stem, folder)))
        return
    language = language.lower()
    if language != "python" and kind != "library":
        raise UserError("new: --language applies only to a library")
    if kind == "story":
        _new_for_lock(kind, partial(starter_stories.write, name, folder), adapter, compose or [])
        return
    if name is None:
        raise UserError(f"new {kind}: a NAME is required")
    if kind == "scenario":
        _new_for_lock(kind, partial(starter_stories.write_scenario, name, folder), adapter, compose or [])
        return
    writers: dict[str, Callable[[str, Path], starter_files.Skeleton]] = {
        "library": starter_files.library,
        "service": partial(starter_files.service, compose=compose or ()),
        "system": starter_files.system,
    }
    written = writers[kind](name, folder) if language == "python" else starter_files.program(name, folder, language)
    if compose and kind != "service":  # it may be a default of fencepost.toml, and so is no error
        print("--compose was not used: it applies only to a service, a story or a scenario")
    if written.runs:
        _print_next(written, "the files work as they are; replace the example with your lock")
    else:
        _print_next(written, "put your client in the adapter")


def _new_for_lock(
    kind: str, write: Callable[..., starter_files.Skeleton], adapter: str | None, compose: list[Path]
) -> None:
    """Write a story or a scenario for the adapter, which by default is the only one under the current directory."""
    found = [] if adapter else list(own_adapters.without_scenario(Path.cwd(), ()))
    if len(found) == 1:
        adapter = os.path.relpath(found[0].path)
        compose = compose or [Path(file) for file in found[0].compose]
    elif found and kind == "story":
        names = textwrap.shorten(", ".join(os.path.relpath(own.path) for own in found), 200, placeholder=" ...")
        raise UserError(f"new story: found {len(found)} adapters ({names}); choose one with --adapter")
    if adapter is None and compose and kind == "story":
        raise UserError("new story: --compose needs an adapter, and none was found here; name it with --adapter")
    lock = None if adapter is None else adapter_scenario(adapter, LockTestSpec(), None, compose)
    reason = "several adapters were" if found else "no adapter was"
    about = adapter or f"lockd, because {reason} found here (--adapter names one)"
    _print_next(write(lock, compose), f"the lock is {about}; edit the {'steps' if kind == 'story' else 'faults'}")


def _print_next(written: starter_files.Skeleton, advice: str) -> None:
    print(f"wrote {', '.join(map(str, written.files))}")
    print(f"{advice}, and check your changes with:")
    for command in written.next:
        print(f"  {command}")


@app.command("try")
def try_adapter(
    library: Annotated[str, typer.Argument(metavar="ADAPTER", help="MODULE:CLASS, or a program's YAML adapter.")],
    system: Annotated[str | None, typer.Option(metavar="NAME", help="Override the adapter's server.")] = None,
    compose: ComposeOption = None,
    hosts: OnHostsOption = None,
    place: ImpliedPlaceOption = None,
    installed: Annotated[
        bool, typer.Option("--installed", help="Use the library from Fencepost's own Python environment.")
    ] = False,
    store: StoreOption = Path("store"),
) -> None:
    """Check your lock without faults, and describe how it behaves.

    Of a cluster, it also shows which node leads. Exits with 1 if the lock, its adapter or a probe misbehaves, and
    with 2 if a check has no verdict.
    """
    expect_implied_place(place, hosts)
    console = make_console(False)
    extend_import_path(Path.cwd())
    adapters.add_system_folder(library, None)
    try:
        found = adapters.find(library, None)
        promises = adapters.promised(found)
    except (UnknownNameError, PromiseError) as problem:
        raise UserError(str(problem)) from problem
    scenario = adapter_scenario(library, LockTestSpec(), system, compose, hosts)
    scenario = replace(scenario, version=INSTALLED if installed else None)
    promises = adapters.promises(scenario) or promises
    scenario = smallest(scenario)
    folder = layout.create(store, f"try-{found.class_name}", link=False).path
    marks: set[CheckStatus] = set()
    status = Status("preparing the code under test")
    say = partial(status.say, console)

    async def tried() -> None:
        async with try_session.open_session(scenario, RunFolder(folder), say) as (nodes, clients):
            status.doing = "waiting for the next check"
            for checks in (setup_checks.run(scenario, nodes), AdapterChecks(clients, promises).run()):
                async for answer in checks:
                    marks.add(answer.mark)
                    _print_result(console, answer)
            status.doing = "stopping the servers"

    try:
        with shown(status, console):
            asyncio.run(tried())
    except KeyboardInterrupt:
        say(f"interrupted, so the other checks did not run; the logs are in {folder}")
        raise Finished(Exit.VIOLATED if CheckStatus.WRONG in marks else Exit.UNKNOWN) from None
    except (UnknownNameError, InstallError) as problem:
        raise UserError(str(problem)) from problem
    finally:
        if marks and CheckStatus.WRONG not in marks:
            server_data.discard(folder)
    console.print()
    _print_claims(console, found, promises)
    if CheckStatus.WRONG in marks:
        advice = "fix the adapter or, if it is right, the lock"
        console.print(f"a check failed: {advice}; the clients' logs are in {folder / 'clients'}", soft_wrap=True)
        raise Finished(Exit.VIOLATED)
    if CheckStatus.UNKNOWN in marks:
        raise Finished(Exit.UNKNOWN)
    console.print("the lock works without faults; `fencepost test` adds them", soft_wrap=True)


def _print_result(console: Console, answer: CheckResult) -> None:
    mark = Text(f"{vocabulary.state(answer.mark):<6} ", style=_COLOURS.get(answer.mark, "yellow"))
    console.print(Text.assemble(mark, indented(f"{answer.tried}: {answer.found}")), soft_wrap=True)


def _print_claims(console: Console, adapter: Adapter, promises: Promises) -> None:
    for claim in adapters.CLAIMS:
        if claim in OF_SEVERAL and not promises.several:
            continue  # these claims apply only to locks with several holders
        if (reason := adapters.why_inapplicable(claim, adapter, promises)) is None:
            console.print(f"can check     {vocabulary.check_with_key(claim)}", soft_wrap=True)
        else:
            console.print(f"cannot check  {vocabulary.check_with_key(claim)}: {reason}", soft_wrap=True)
