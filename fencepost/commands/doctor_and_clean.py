"""`fencepost heal`, `clean`, `doctor` and `image`: inspect and maintain the machines that run tests."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, NoReturn

import typer

from cluster import places
from cluster.places.docker import engine as docker_engine
from cluster.places.docker import image_build
from cluster.places.docker.compose import images as compose_images
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.commands.app import (
    EPILOG,
    AcceptOption,
    JsonOption,
    StoreOption,
    VerboseOption,
    make_console,
    print_json,
    printer,
)
from fencepost.commands.maintenance import cleanup as upkeep
from fencepost.commands.maintenance import doctor as doctors
from fencepost.runs.interrupts import terminable
from fencepost.scenario import hosts_file

app = typer.Typer()


image_app = typer.Typer(help="Manage the Docker image for nodes.", no_args_is_help=True, rich_markup_mode=None)
app.add_typer(image_app, name="image")


@app.command(epilog=EPILOG)
def heal(
    folder: Annotated[Path, typer.Argument(metavar="RUN_FOLDER", help="The run directory.")] = Path("store/latest"),
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Undo the faults of a killed run and remove its leftovers.

    Removes the containers, networks, processes and remote files that are labelled with the run, collects its logs and
    records its faults as healed. A run that is still alive heals itself.
    """
    _finish_upkeep(upkeep.heal(folder, printer(make_console(as_json, verbose=verbose))), as_json)


@app.command(epilog=EPILOG)
def clean(
    everything: Annotated[
        bool, typer.Option("--all", help="Also remove resources that are in use or belong to other machines' runs.")
    ] = False,
    images: Annotated[bool, typer.Option("--images", help="Also remove outdated Docker node images.")] = False,
    hosts: Annotated[
        Path | None, typer.Option("--hosts", metavar="FILE", help="Also clean the hosts in this file.")
    ] = None,
    verbose: VerboseOption = False,
    as_json: JsonOption = False,
) -> None:
    """Remove the leftovers of all killed runs.

    On SSH hosts, only the leftovers of runs that this user started from this machine are removed. On the hosts given
    with --hosts, the leftovers of any run are removed.
    """
    named = () if hosts is None else hosts_file.load(hosts)
    say = printer(make_console(as_json, verbose=verbose))
    report = upkeep.clean(say, everything=everything, images=images, hosts=named)
    _finish_upkeep(report, as_json)


@app.command(epilog=EPILOG)
def doctor(
    hosts: Annotated[
        Path | None, typer.Option("--hosts", metavar="FILE", help="Also examine the hosts in this file.")
    ] = None,
    accept_new_host_keys: AcceptOption = False,
    place: Annotated[
        str | None, typer.Option(metavar="NAME", help="Exit with 255 if no node can run at this place.")
    ] = None,
    store: StoreOption = Path("store"),
    as_json: JsonOption = False,
) -> None:
    """Show what this machine supports and what is missing, and any secrets in stored runs, bugs and audits.

    Exits with 255, as a run would, if no node can run at --place or on one of the --hosts. Otherwise exits with 0, even
    if something is missing.
    """
    if place is not None and place not in places.names():
        raise UserError(f"--place: found {place!r}; expected one of {', '.join(places.names())}")
    named = () if hosts is None else hosts_file.load(hosts)
    report = doctors.examine(named, accept_new_host_keys=accept_new_host_keys, store=store)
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
            "--base-from-packages", help="Build the base from Debian packages, without a registry. Needs mmdebstrap."
        ),
    ] = False,
) -> None:
    """Build the Docker image for nodes, and tag it fencepost/lockd.

    `run --place docker` builds it automatically. The base is an official Python image. If that cannot be pulled, the
    base is built from Debian packages, with a notice. The base is tagged localhost/fencepost-python, for the
    Dockerfile of a starter project.
    """
    client = docker_engine.connect()
    with terminable():
        image = (
            image_build.build(client, print, from_packages=True) if from_packages else image_build.ensure(client, print)
        )
    with docker_engine.explained(f"the image {image} could not be tagged"):
        client.images.get(image).tag(image_build.NODES.repository)
    image_build.tag_base(client, compose_images.PYTHON, print)
    print(f"the node image is {image}")


def _finish_upkeep(report: upkeep.Report, as_json: bool) -> NoReturn:
    if as_json:
        print_json(report.to_dict())
    raise Finished(report.exit)
