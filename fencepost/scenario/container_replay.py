"""Lets a run of the user's containers be repeated in another checkout and another shell."""

from __future__ import annotations

import contextlib
import os
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from cluster import redaction, secret_forms
from cluster.code_identity import repository_of
from cluster.container_spec import Deployment
from fencepost.basics.run_folder import RunFolder
from fencepost.scenario import replay_code_lookup
from fencepost.scenario.model import Scenario
from fencepost.scenario.replay_code_lookup import COMPOSE, stored_compose_file
from fencepost.scenario.syntax import yaml_parsing

#: A variable that Compose expands, or passes on because `environment` gives it no value.
_VARIABLE = re.compile(r"""(?m)\$\{?([A-Za-z_]\w*)|^\s*(?:- *["']?([A-Z_][A-Z0-9_]*)["']?|([A-Z_][A-Z0-9_]*):)\s*$""")
#: These describe the machine, not the project.
OF_THE_MACHINE = ("HOME", "PWD", "PATH", "USER", "UID", "GID", "HOSTNAME", "TMPDIR")


def _texts(deployment: Deployment) -> list[str]:
    """Return the texts in which Compose expands variables."""
    from cluster.places.docker.compose import project  # the Docker SDK is slow to import

    texts = [deployment.image or "", *deployment.command, *(value for _, value in deployment.environment)]
    for file in project.with_override(deployment.files) if deployment.files else ():
        texts.append(Path(file).read_text(errors="replace"))
    return texts


def set_variables(deployment: Deployment) -> set[str]:
    """Return the names of the environment's variables that the deployment uses."""
    found = _VARIABLE.findall("\n".join(_texts(deployment)).replace("$$", ""))
    return {"COMPOSE_PROFILES", *map("".join, found)}.intersection(os.environ).difference(OF_THE_MACHINE)


def with_variables(deployment: Deployment, resolved: dict[str, Any] | None = None) -> Deployment:
    """Return the deployment with the current values of the variables that it uses, except for secrets.

    `resolved` is the Compose project, if the deployment has files.
    """
    from cluster.places.docker.compose import masking  # the Docker SDK is slow to import

    if resolved is None:
        environment = {name: os.path.expandvars(value) for name, value in deployment.environment}
        service = {"command": [*map(os.path.expandvars, deployment.command)], "environment": environment}
        resolved = {"services": {"image": service}}
    texts = _texts(deployment)
    # No other variable is a part of a password that is written out, or that has a variable of its own.
    visible = masking.register_variables(deployment.files, texts, deployment.compose_environment())
    whole = {value for name, value in visible.items() if secret_forms.is_suspect(name, value)}
    secrets = {secret for secret in masking.secrets(resolved) if secret not in whole and secret not in "".join(texts)}
    variables = dict(deployment.variables)
    for name in set_variables(deployment):
        value = variables[name] = os.environ[name]
        in_secret = value and any(value in one for one in secrets)
        if in_secret or any(secret_forms.in_variable(name, value)) or redaction.redact(value) != value:
            del variables[name]
    return replace(deployment, variables=tuple(sorted(variables.items())))


def relocated(scenario: Scenario, run: RunFolder) -> Scenario:
    """Return a scenario from the directory `run` with the paths of its Compose project on this machine.

    The working copy is looked for as in `replay_code_lookup`, and then at its old path. The last resort is the stored
    configuration, if it is complete.
    """
    deployment = scenario.deployment
    if deployment is None or not deployment.files or not run.section(replay_code_lookup.SYSTEM):
        return scenario
    old, recorded = Path(deployment.files[0]).parent, run.section("locations").get(COMPOSE)
    original = [Path(recorded["path"])] if isinstance(recorded, dict) and isinstance(recorded.get("path"), str) else []
    # A run that stored no location may still be repeated from its project's directory.
    for root in (*replay_code_lookup.source_folders(run, COMPOSE), *original, old, Path.cwd()):
        files = tuple(_moved(file, old, root) for file in deployment.files)
        if all(map(os.path.isfile, files)):
            return _with_keys(
                replace(scenario, deployment=replace(deployment, files=files, is_recorded=_is_stored(files))), old, root
            )
    if is_complete(stored := stored_compose_file(run)):
        return replace(scenario, deployment=replace(deployment, files=(os.path.abspath(stored),), is_recorded=True))
    return scenario


def uses_stored_project(scenario: Scenario) -> bool:
    """Return whether the scenario's Compose file is the copy that an earlier run stored."""
    return scenario.deployment is not None and _is_stored(scenario.deployment.files)


def _is_stored(files: tuple[str, ...]) -> bool:
    return any(replay_code_lookup.run_containing(Path(file).parent) for file in files)


def portable(scenario: Scenario, adapter_folder: Path | None) -> Scenario:
    """Return the scenario with the paths of its Compose project made relative, for a file that is copied there.

    They are relative to `adapter_folder` if that is part of the project, and otherwise to the Compose file's directory.
    In a run directory such paths lead nowhere, and `relocated` finds the project.
    """
    deployment = scenario.deployment
    if deployment is None or not deployment.files:
        return scenario
    base = Path(deployment.files[0]).parent
    project = repository_of(base) or base
    if adapter_folder is not None and adapter_folder.is_relative_to(project):
        base = adapter_folder

    def relative(file: str) -> str:
        return os.path.relpath(file, base) if Path(file).is_relative_to(project) else file

    files = tuple(os.path.relpath(file, base) for file in deployment.files)
    return replace(scenario.with_credential_paths(relative), deployment=replace(deployment, files=files))


def _moved(file: str, old: Path, new: Path) -> str:
    return os.path.abspath(new / os.path.relpath(file, old))


def _with_keys(scenario: Scenario, old: Path, new: Path) -> Scenario:
    """Move the certificates and the password file along with the project, where they exist there."""

    def follow(file: str) -> str:
        return _moved(file, old, new) if os.path.isfile(_moved(file, old, new)) else file

    return scenario.with_credential_paths(follow)


def is_complete(stored: Path) -> bool:
    """Return whether a stored configuration can run alone: it needs no secret, and no file that was not stored."""
    with contextlib.suppress(OSError, yaml.YAMLError, yaml_parsing.LimitError, TypeError, KeyError, AttributeError):
        yaml_parsing.require_limits(stored.read_bytes())
        project = yaml.safe_load(stored.read_bytes())
        mounts = []
        for service in project["services"].values():
            service.pop("build", None)  # its image stands for it
            mounts += [stored.parent / mount["source"] for mount in service["volumes"] if mount["type"] == "bind"]
        has_mounts = all(file.is_file() and file.resolve().is_relative_to(stored.parent.resolve()) for file in mounts)
        text = yaml.safe_dump(project)
        return has_mounts and redaction.MASK not in text and not re.search(r"\bfile: ['\"]?\./", text)
    return False
