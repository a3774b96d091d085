"""Stores the Compose configuration that a run used, and compares it with that of the run that it repeats.

`code/compose/resolved.yaml` is the project after merging and interpolation. Its secrets are masked, its paths are
relative to the project's directory, and each service has its image's ID and the digests of its mounted files.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

import yaml

from cluster import code_identity
from fencepost.basics import secret_files
from fencepost.basics.atomic_files import write_text
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.provenance.code_copy import CodeCopy
from fencepost.scenario import Scenario, container_replay, replay_code_lookup
from fencepost.scenario.replay_code_lookup import stored_compose_file
from fencepost.scenario.syntax import yaml_parsing

IMAGE_ID, MOUNTED = "x-image-id", "x-mounted-files"
#: The settings of a service that are compared. Versions of Compose print the others differently.
COMPARED = ("image", IMAGE_ID, "command", "entrypoint", "environment", "user", "build.args", "build.target", MOUNTED)
MOUNTED_BYTES_MAX = 1_000_000
#: The names of the variables that were set, but are secrets.
WITHHELD = "x-withheld-variables"


class _Dumper(yaml.SafeDumper):
    """Also quotes the strings that only YAML 1.2, and so the Go Compose, reads as numbers, such as 1e3 and 0o7."""


_Dumper.add_implicit_resolver("tag:yaml.org,2002:float", re.compile(r"[-+]?\.?\d[\d_.eEoO+-]*$"), "+-.0123456789")


@runtime_checkable
class SupportsConfiguration(Protocol):
    def configuration(self) -> tuple[dict[str, Any], Mapping[str, str]]:
        """Return the resolved Compose project with its secrets masked, and the ID of each service's image."""


def store(scenario: Scenario, place: object, folder: RunFolder) -> dict[str, Any] | None:
    """Store the place's configuration if it has one, and return the project's location, if any. Raises OSError."""
    if scenario.deployment is None or not isinstance(place, SupportsConfiguration):
        return None
    project, image_ids = place.configuration()
    for name, service in project["services"].items():
        service[IMAGE_ID] = image_ids[name]
        if digests := dict(_mounted_files(service)):
            service[MOUNTED] = digests
    root = Path(scenario.deployment.files[0]).parent if scenario.deployment.files else None
    if withheld := container_replay.set_variables(scenario.deployment) - dict(scenario.deployment.variables).keys():
        project[WITHHELD] = sorted(withheld)
    if root is not None:
        _copy_mounted_files(scenario, project, Path(scenario.deployment.files[0]), folder)
    stored_compose_file(folder).parent.mkdir(parents=True, exist_ok=True)
    write_text(stored_compose_file(folder), dump(_relative(project, root)))
    return None if root is None else {"path": str(root), **replay_code_lookup.location(root)}


def dump(project: Mapping[str, Any]) -> str:
    return yaml.dump(project, Dumper=_Dumper, allow_unicode=True)


def _copy_mounted_files(scenario: Scenario, project: Mapping[str, Any], compose_file: Path, folder: RunFolder) -> None:
    """Store the project's mounted files as far as the rules for code allow, so that it can run elsewhere."""
    mounted = {
        Path(mount["source"].replace("$$", "$"))
        for service in project["services"].values()
        for mount in service["volumes"]
        if mount.get("target") in service.get(MOUNTED, ())
    }
    root = compose_file.parent
    if files := sorted(file for file in mounted if file.is_relative_to(root) and file != compose_file):
        passwords = [Path(scenario.auth.password_file)] if scenario.auth.password_file else []
        CodeCopy(folder, passwords).add(replay_code_lookup.COMPOSE, root, compose_file, files)


def _mounted_files(service: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for mount in service["volumes"]:
        file = Path(mount["source"].replace("$$", "$")) if mount["type"] == "bind" else None
        with contextlib.suppress(OSError):
            # The digest of a short password would give it away.
            if (
                file
                and file.is_file()
                and file.stat().st_size <= MOUNTED_BYTES_MAX
                and not secret_files.suspicion(file)
            ):
                yield mount["target"], code_identity.digest(file)[:12]


def _relative(value: Any, root: Path | None, key: str = "") -> Any:
    """Make the host's paths relative to `root`, so that they say nothing about this machine."""
    if isinstance(value, dict):
        return {name: _relative(one, root, name) for name, one in value.items()}
    if isinstance(value, list):
        return [_relative(one, root, key) for one in value]
    if root is not None and key in ("source", "context", "file") and isinstance(value, str) and os.path.isabs(value):
        return f"./{os.path.relpath(value, root)}"
    return value


def _changes(old: Mapping[str, Mapping[str, Any]], new: Mapping[str, Mapping[str, Any]]) -> dict[str, list[str]]:
    """Return each change of a setting, with the services that have it."""
    changes: dict[str, list[str]] = {}
    for service in sorted(old.keys() | new.keys()):
        if service not in old or service not in new:
            changes.setdefault("the service is " + ("new" if service in new else "gone"), []).append(service)
            continue
        for name in sorted(old[service].keys() | new[service].keys()):
            if (before := old[service].get(name, "unset")) != (after := new[service].get(name, "unset")):
                changes.setdefault(f"{name} is {after} instead of {before}", []).append(service)
    return changes


def differences(scenario: Scenario, earlier: RunFolder, now: RunFolder) -> Iterator[str]:
    """Yield a warning for each way in which the containers of `now` differ from those of `earlier`."""
    if scenario.deployment is None:
        return
    if scenario.deployment.is_recorded:  # its variables were expanded when it was stored
        for name, value in scenario.deployment.variables:
            if os.environ.get(name, value) != value:
                yield f"this run used the recorded {name}={value}; only a working copy of the project can change it"
    elif unset := [
        f"{name}={value}" for name, value in scenario.deployment.variables if value and name not in os.environ
    ]:
        yield f"this run used the recorded {', '.join(unset)}; set a variable in the environment to override it"
    if scenario.deployment.files == (os.path.abspath(stored_compose_file(earlier)),):
        yield f"this run used the configuration stored in {stored_compose_file(earlier)}, not a working copy"
    old, new = _settings(earlier), _settings(now, _rebuilt(earlier, now))
    if not old or not new:
        return
    for change, services in _changes(old, new).items():
        yield f"the containers differ from what was recorded: {', '.join(services)}: {change}"
    for name in _withheld(earlier):
        if name not in os.environ:
            yield f"{name} is not set, but it was in the recorded run, which withheld its value as a secret"


def _withheld(run: RunFolder) -> list[str]:
    """Return the names of a run's withheld variables. Its stored configuration must be readable."""
    names = yaml.safe_load(stored_compose_file(run).read_bytes()).get(WITHHELD)
    return list(map(str, names)) if isinstance(names, list) else []


def compared_settings(service: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the name and value of each of a resolved service's COMPARED settings."""
    return list(_flattened(service))


def settings(run: RunFolder) -> list[tuple[str, str, str]]:
    """Return the service, name and value of each COMPARED setting, except for the images, which are components."""
    images = ("image", IMAGE_ID.removeprefix("x-"))
    services = _settings(run).items()
    return sorted(
        (service, name, value) for service, own in services for name, value in own.items() if name not in images
    )


def host_mounts(run: RunFolder) -> list[tuple[str, str | None]]:
    """Return the name of each file or directory of the host that a service mounts, and its digest if it has one."""
    found = []
    with contextlib.suppress(OSError, yaml.YAMLError, yaml_parsing.LimitError, TypeError, KeyError, AttributeError):
        yaml_parsing.require_limits(content := stored_compose_file(run).read_bytes())
        for service in yaml.safe_load(content)["services"].values():
            for mount in service["volumes"]:
                if mount["type"] == "bind":
                    name = Path(mount.get("source", "")).name or str(mount["target"])  # `.` has no name
                    found.append((name, service.get(MOUNTED, {}).get(mount["target"])))
    return found


def with_mounts(label: str, *runs: RunFolder) -> str:
    """Return the label of what the runs tested with their mounts, since an image may be only a runtime."""
    names = ", ".join(dict.fromkeys(name for run in runs for name, _ in host_mounts(run)))
    return f"{label}, with {names} mounted" if names else label


def mounts_unknown_code(run: RunFolder) -> bool:
    """Return whether a service mounts something of the host that has no digest, such as a directory."""
    return any(digest is None for _, digest in host_mounts(run))


def _rebuilt(earlier: RunFolder, now: RunFolder) -> dict[str, str]:
    """Return the earlier ID of each image that has the same content now, by its present ID."""
    pairs = itertools.product(earlier.components(), now.components())
    return {f"sha256:{new.sha256}": f"sha256:{old.sha256}" for old, new in pairs if old.same_code(new)}


def _settings(run: RunFolder, image_ids: Mapping[str, str] | None = None) -> dict[str, dict[str, str]]:
    """Return each service's COMPARED settings, flattened and with `image_ids` replaced; {} if none can be read."""
    try:
        yaml_parsing.require_limits(content := stored_compose_file(run).read_bytes())
        services = yaml.safe_load(content)["services"]
        for service in services.values():
            if image_ids and service.get(IMAGE_ID) in image_ids:
                service[IMAGE_ID] = image_ids[service[IMAGE_ID]]
        return {name: dict(_flattened(service)) for name, service in services.items()}
    except (OSError, yaml.YAMLError, yaml_parsing.LimitError, TypeError, KeyError, AttributeError):
        return {}


def _flattened(value: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    for key, one in value.items():
        if isinstance(one, dict):
            yield from _flattened(one, f"{prefix}{key}.")
        elif one is not None and any(f"{prefix}{key}.".startswith(f"{name}.") for name in COMPARED):
            text = " ".join(map(str, one)) if isinstance(one, list) else str(one)
            yield f"{prefix}{key}".removeprefix("x-"), repr(text[:19] if key == IMAGE_ID else text)
