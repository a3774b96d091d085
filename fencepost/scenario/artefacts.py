"""`--subject`: a release artefact that runs in place of its namesake in a scenario."""

from __future__ import annotations

import os
import re
from dataclasses import replace
from pathlib import Path

from cluster import systems
from cluster.subject import Subject, digest
from cluster.systems.server import Server
from fencepost.exits import UserError
from fencepost.scenario.model import Scenario

METAVAR = "PATH|IMAGE|NAME@sha256:SUM"


def identify(text: str) -> tuple[Subject, str]:
    """Return the artefact's identity, and the reference to pass to `substituted`. Raises UserError."""
    path = Path(os.path.abspath(os.path.expanduser(text)))
    try:
        if text and os.path.isdir(path):
            return Subject.of_path("folder", path), str(path)
        if os.path.isfile(path):
            return Subject("file", path.name, sha256=digest(path)), str(path)
    except OSError as problem:
        raise UserError(f"--subject: {text} cannot be read: {problem.strerror or problem}") from None
    if named := re.fullmatch(r"(.+)@sha256:([0-9a-fA-F]{64})", text):
        return Subject("file", named[1], sha256=named[2].lower()), text
    raise UserError(f"--subject: found {text!r}; expected an existing file, folder or image, or NAME@sha256:SUM")


def substituted(scenario: Scenario, reference: str | None) -> Scenario:
    """Return the scenario with the artefact as its server, if it is one. `adapters` substitutes clients' code."""
    if reference is None:
        return scenario
    scenario = replace(scenario, subject=reference)
    system = systems.create(scenario.system, scenario.mutant)
    if isinstance(system, Server) and scenario.place == "local" and os.path.isfile(reference):
        names = {Path(program).name for program in (system.program, scenario.server_version) if program}
        if Path(reference).name in names:
            return replace(scenario, server_version=reference)
    return scenario
