"""`suite --newest`: replaces each scenario's library version with the newest release."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from cluster import pip_requirements, venvs
from cluster.registry import UnknownNameError
from cluster.venvs import InstallError
from fencepost.basics.exits import UserError
from fencepost.scenario import ScenarioError, adapters
from fencepost.scenario.suite_file import SuiteEntry


def with_newest(entries: Sequence[SuiteEntry], say: Callable[[str], object]) -> list[SuiteEntry]:
    """Return the entries with `version` set where a newer release exists. Other packages keep their versions.

    Raises UserError if the newest release cannot be determined.
    """
    known: dict[str, str] = {}
    return [_newest(one, known, say) for one in entries]


def _newest(one: SuiteEntry, known: dict[str, str], say: Callable[[str], object]) -> SuiteEntry:
    try:
        scenario = one.load()
        library, packages = adapters.for_scenario(scenario), adapters.packages(scenario)
    except (ScenarioError, UnknownNameError):
        return one  # its run reports the error
    if library is None or not packages or pip_requirements.is_folder(library.packages[0]):
        return one
    name = pip_requirements.project(library.packages[0])
    pinned = next(
        package
        for package in packages
        if pip_requirements.normalized_name(package) == pip_requirements.normalized_name(name)
    )
    if name not in known:
        try:
            known[name] = venvs.newest(name)
        except InstallError as problem:
            raise UserError(f"--newest: {problem}") from None
        say(f"newest      {name} {known[name]}")
    newest = f"{name}=={known[name]}"
    if newest == pinned:
        return one
    return replace(one, version=" ".join(newest if package == pinned else package for package in packages))
