"""Removes the leftovers of killed runs: `fencepost heal` for one run, `fencepost clean` for all."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import docker
import msgspec

from cluster.errors import PlaceError
from cluster.places import leftovers
from cluster.places.docker import engine as docker_engine
from cluster.places.docker import image_build
from cluster.places.leftovers import Leftover
from cluster.places.ownership_markers import Harness
from cluster.places.ssh.host_config import Host
from fencepost.basics.exits import Exit, UserError
from fencepost.basics.run_folder import RunFolder
from nemesis.fault_ledger import Entry, Ledger, unfinished

Notify = Callable[[str], object]


@dataclass(slots=True)
class Report:
    """The resources that were removed, kept or not removable, and the faults that were healed."""

    removed: list[str] = field(default_factory=list)
    kept: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    healed: list[str] = field(default_factory=list)

    @property
    def exit(self) -> Exit:
        return Exit.HARNESS if self.failed else Exit.VALID

    def to_dict(self) -> dict[str, Any]:
        return {"removed": self.removed, "kept": self.kept, "failed": self.failed, "healed": self.healed}


def heal(path: Path, say: Notify) -> Report:
    """Heal the faults and remove the resources of the killed run in the directory `path`.

    Raises UserError, including when the run is still alive and will heal itself.
    """
    folder = RunFolder(path.resolve())
    if not folder.path.is_dir():
        raise UserError(f"{path}: there is no such directory; expected a run directory")
    found, without_docker = leftovers.find(folder.path)
    owners = (folder.path / "clusters", folder.cases) if folder.is_run() else ()  # of a test's own clusters
    theirs = [one for one in found if one.folder and (one.folder == folder.path or one.folder.parent in owners)]
    if not theirs and not folder.is_run():
        raise UserError(f"{path}: not a run directory; expected one such as store/<scenario>/<time>")
    own = Harness.parse(str(folder.recorded().get("harness")))
    for harness in [own, *(leftover.harness for leftover in theirs)]:
        if harness is not None and harness.alive():
            raise UserError(
                f"{path}: the run is still alive (process {harness.pid}) and heals its own faults;"
                " end it with Ctrl-C or SIGTERM"
            )
    report = Report()
    faults = _unfinished(folder)
    for fault in faults:
        say(f"open        {_describe(fault)}")
    for leftover in theirs:
        _remove(leftover, report, say)
    if without_docker is not None and folder.recorded().get("place") == "docker":
        _fail(report, say, without_docker)
    if not report.failed:
        _close(folder, faults, report, say)
    if not theirs and not faults and not report.failed:
        say("nothing was left to heal")
    return report


def clean(say: Notify, *, everything: bool = False, images: bool = False, hosts: Sequence[Host] = ()) -> Report:
    """Remove the leftovers of killed runs.

    `everything` also removes resources whose run is alive or cannot be checked. `images` also removes outdated node
    images. The SSH hosts in `hosts` are cleaned too, including leftovers of runs that other machines started.
    """
    report = Report()
    found, without_docker = leftovers.find()
    _remove_dead(found, report, say, everything)
    if hosts:
        # Search the hosts second, when the leftovers that are also recorded locally are gone.
        there, problems = leftovers.find_on(hosts)
        for problem in problems:
            _fail(report, say, problem)
        _remove_dead(there, report, say, everything)
    if without_docker is not None:
        say(f"docker      {without_docker}")
    elif images:
        _remove_images(report, say)
    if not (report.removed or report.kept or report.failed):
        say("nothing was left to remove")
    return report


def _remove_dead(found: Iterable[Leftover], report: Report, say: Notify, everything: bool) -> None:
    for leftover in found:
        alive = leftover.alive()
        if alive is False or everything:
            _remove(leftover, report, say)
        elif leftover.describe() not in report.kept:
            why = "its run may still be alive elsewhere" if alive is None else "its run is still alive"
            report.kept.append(leftover.describe())
            say(f"kept        {leftover.describe()}: {why} (--all removes it)")


def _remove(leftover: Leftover, report: Report, say: Notify) -> None:
    try:
        unsaved = leftover.remove()
    except PlaceError as problem:
        _fail(report, say, f"{leftover.describe()}: {problem}")
        return
    report.removed.append(leftover.describe())
    say(f"removed     {leftover.describe()}")
    for lost in unsaved:
        say(f"lost        {lost}")


def _remove_images(report: Report, say: Notify) -> None:
    try:
        client = docker_engine.connect()
        for image in image_build.outdated(client):
            _remove_image(client, image, report, say)
    except PlaceError as problem:
        _fail(report, say, str(problem))


def _remove_image(client: docker.DockerClient, image: str, report: Report, say: Notify) -> None:
    try:
        with docker_engine.explained(f"the image {image}"):
            client.images.remove(image)
    except PlaceError as problem:
        report.kept.append(str(problem))
        say(f"kept        {problem}")
    else:
        report.removed.append(f"the image {image}")
        say(f"removed     the image {image}")


def _fail(report: Report, say: Notify, problem: str) -> None:
    report.failed.append(problem)
    say(f"failed      {problem}")


def _unfinished(folder: RunFolder) -> Sequence[Entry]:
    try:
        return unfinished(folder.ledger)
    except FileNotFoundError:
        return ()
    except (OSError, ValueError) as problem:
        raise UserError(f"{folder.ledger}: the record of faults cannot be read: {problem}") from problem


def _close(folder: RunFolder, faults: Sequence[Entry], report: Report, say: Notify) -> None:
    """Record the faults as healed in the ledger, now that the resources they affected are gone."""
    if not faults:
        return
    ledger = Ledger(folder.ledger)
    try:
        for fault in faults:
            ledger.write(msgspec.structs.replace(fault, action="healed", targets=(), detail={}))
            report.healed.append(fault.fault)
            say(f"healed      {_describe(fault)}")
    finally:
        ledger.close()


def _describe(fault: Entry) -> str:
    targets = f" of {', '.join(fault.targets)}" if fault.targets else ""
    return f"{fault.fault} {fault.kind}{targets}"
