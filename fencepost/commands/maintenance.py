"""The commands that look after machines: what they can do, and what runs have left on them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Annotated, NoReturn

import typer

from cluster import places
from cluster.places.docker import build
from cluster.places.docker import engine as docker_engine
from fencepost.commands.app import EPILOG, AcceptOption, JsonOption, VerboseOption, make_console, print_json
from fencepost.exits import Exit, Finished, UserError
from fencepost.maintenance import cleanup as upkeep
from fencepost.maintenance import doctor as doctors
from fencepost.scenario import hosts_file

app = typer.Typer()


image_app = typer.Typer(help="The image that nodes run from in Docker.", no_args_is_help=True, rich_markup_mode=None)
app.add_typer(image_app, name="image")


@app.command(epilog=EPILOG)
def heal(
    folder: Annotated[Path, typer.Argument(metavar="RUN_FOLDER", help="The run's folder.")] = Path("store/latest"),
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Undo what a run left whose harness was killed.

    Its faults, containers, networks, processes, and what it has on hosts: whatever bears the run's mark is removed,
    logs are collected, and the ledger is closed. A harness that lives heals by itself.
    """
    _finish_upkeep(upkeep.heal(folder, _lines(as_json, verbose)), as_json)


@app.command(epilog=EPILOG)
def clean(
    everything: Annotated[
        bool, typer.Option("--all", help="Also what is in use, and what other machines' runs made.")
    ] = False,
    images: Annotated[bool, typer.Option("--images", help="Also images of older versions.")] = False,
    hosts: Annotated[
        Path | None, typer.Option("--hosts", metavar="FILE", help="Also what is found on the hosts of this file.")
    ] = None,
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Remove what any runs left whose harness was killed.

    On hosts: what runs of this user on this machine have left; with --hosts, whatever is there.
    """
    named = () if hosts is None else hosts_file.load(hosts)
    report = upkeep.clean(_lines(as_json, verbose), everything=everything, images=images, hosts=named)
    _finish_upkeep(report, as_json)


@app.command(epilog=EPILOG)
def doctor(
    hosts: Annotated[
        Path | None, typer.Option("--hosts", metavar="FILE", help="Look at the hosts of this file as well.")
    ] = None,
    accept_new_host_keys: AcceptOption = False,
    place: Annotated[
        str | None, typer.Option(metavar="NAME", help="Exit with 255 if no node can run at this place.")
    ] = None,
    as_json: JsonOption = False,
) -> None:
    """Say what this machine, and hosts, can do, and what would help.

    Exits with 0 whatever is missing, but for what was asked for by name: with 255, as a run there would, if no node can
    run at the place of --place or on one of the hosts of --hosts.
    """
    if place is not None and place not in places.names():
        raise UserError(f"--place: found {place!r}; expected one of {', '.join(places.names())}")
    named = () if hosts is None else hosts_file.load(hosts)
    report = doctors.examine(named, accept_new_host_keys=accept_new_host_keys)
    if as_json:
        print_json(report.to_dict())
    else:
        report.print_on(make_console(as_json))
    raise Finished(Exit.VALID if report.able(place) else Exit.HARNESS)


@image_app.command("build", epilog=EPILOG)
def build_image(
    from_packages: Annotated[
        bool,
        typer.Option(
            "--base-from-packages", help="Make the base from Debian packages, without a registry; needs mmdebstrap."
        ),
    ] = False,
) -> None:
    """Build the image, unless the engine has it already.

    `run --place docker` does so by itself when it is missing. The base is an official Python image; where that can't be
    pulled, one from Debian packages, and a line says so.
    """
    client = docker_engine.connect()
    image = build.build(client, print, from_packages=True) if from_packages else build.ensure(client, print)
    print(f"the image is {image}")
    raise Finished(Exit.VALID)


def _finish_upkeep(report: upkeep.Report, as_json: bool) -> NoReturn:
    if as_json:
        print_json(report.to_dict())
    raise Finished(report.exit)


def _lines(as_json: bool, verbose: bool) -> Callable[[str], None]:
    console = make_console(as_json, verbose=verbose)
    return lambda line: console.print(line, markup=False, highlight=False, soft_wrap=True)
