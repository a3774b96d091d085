"""Removes the leftovers of killed runs: `fencepost heal` for one run, `fencepost clean` for all."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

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

    say: Notify
    removed: list[str] = field(default_factory=list)
    kept: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    healed: list[str] = field(default_factory=list)

    def add(self, outcome: Literal["removed", "kept", "failed"], what: str, why: str = "") -> None:
        """Record and announce what became of a resource."""
        getattr(self, outcome).append(what)
        self.say(f"{outcome:<12}{what}{why}")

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
    report = Report(say)
    faults = _unfinished(folder)
    for fault in faults:
        say(f"open        {_describe(fault)}")
    for leftover in theirs:
        _remove(leftover, report)
    if without_docker is not None and folder.recorded().get("place") == "docker":
        report.add("failed", without_docker)
    if not report.failed:
        _close(folder, faults, report)
    if not theirs and not faults and not report.failed:
        say("nothing was left to heal")
    return report


def clean(say: Notify, *, everything: bool = False, images: bool = False, hosts: Sequence[Host] = ()) -> Report:
    """Remove the leftovers of killed runs.

    `everything` also removes resources whose run is alive or cannot be checked. `images` also removes outdated node
    images. The SSH hosts in `hosts` are cleaned too, including leftovers of runs that other machines started.
    """
    report = Report(say)
    found, without_docker = leftovers.find()
    _remove_dead(found, report, everything)
    if hosts:
        # Search the hosts second, when the leftovers that are also recorded locally are gone.
        there, problems = leftovers.find_on(hosts)
        for problem in problems:
            report.add("failed", problem)
        _remove_dead(there, report, everything)
    if without_docker is not None:
        say(f"docker      {without_docker}")
    elif images:
        _remove_images(report)
    if not (report.removed or report.kept or report.failed):
        say("nothing was left to remove")
    return report


def _remove_dead(found: Iterable[Leftover], report: Report, everything: bool) -> None:
    for leftover in found:
        alive = leftover.alive()
        if alive is False or everything:
            _remove(leftover, report)
        elif leftover.describe() not in report.kept:
            why = "its run may still be alive elsewhere" if alive is None else "its run is still alive"
            report.add("kept", leftover.describe(), f": {why} (--all removes it)")


def _remove(leftover: Leftover, report: Report) -> None:
    try:
        unsaved = leftover.remove()
    except PlaceError as problem:
        report.add("failed", f"{leftover.describe()}: {problem}")
        return
    report.add("removed", leftover.describe())
    for lost in unsaved:
        report.say(f"lost        {lost}")


def _remove_images(report: Report) -> None:
    try:
        client = docker_engine.connect()
        for image in image_build.outdated(client):
            try:
                with docker_engine.explained(f"the image {image}"):
                    client.images.remove(image)
            except PlaceError as problem:
                report.add("kept", str(problem))
            else:
                report.add("removed", f"the image {image}")
    except PlaceError as problem:
        report.add("failed", str(problem))


def _unfinished(folder: RunFolder) -> Sequence[Entry]:
    try:
        return unfinished(folder.ledger)
    except FileNotFoundError:
        return ()
    except (OSError, ValueError) as problem:
        raise UserError(f"{folder.ledger}: the record of faults cannot be read: {problem}") from problem


def _close(folder: RunFolder, faults: Sequence[Entry], report: Report) -> None:
    """Record the faults as healed in the ledger, now that the resources they affected are gone."""
    if not faults:
        return
    ledger = Ledger(folder.ledger)
    try:
        for fault in faults:
            ledger.write(msgspec.structs.replace(fault, action="healed", targets=(), detail={}))
            report.healed.append(fault.fault)
            report.say(f"healed      {_describe(fault)}")
    finally:
        ledger.close()


def _describe(fault: Entry) -> str:
    targets = f" of {', '.join(fault.targets)}" if fault.targets else ""
    return f"{fault.fault} {fault.kind}{targets}"
