"""Where the adapter of a scenario's library is found."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import workloads
from checker import DEFAULT_CLAIMS, PromiseError, Promises
from checker.claims import (
    answers,
    available,
    fencing,
    mutual_exclusion,
    permits,
    read_write,
    resource,
    timely,
    told,
)
from checker.promises import missing
from cluster import systems, venvs
from cluster.libraries import adapter
from cluster.libraries.adapter import Adapter
from cluster.registry import UnknownNameError
from cluster.systems.base import promises_of
from fencepost.run_folder import RunFolder
from fencepost.scenario.model import Scenario

#: Those that come with Fencepost.
SHIPPED = Path(workloads.__file__).parent / "field" / "adapters"
#: Names that people's scenarios may have for shipped classes, and the files in which these are.
MOVED = {
    "kazoo:LongSession": "kazoo-long-session",
    "python-redis-lock:FromUrl": "python-redis-lock-from-url",
    "python-redis-lock:Kept": "python-redis-lock-kept",
    "tooz-etcd:Apart": "tooz-etcd-apart",
}


def of(scenario: Scenario) -> Adapter | None:
    """None where the system's own client is used. Raises UnknownNameError."""
    return None if scenario.library is None else find(scenario.library, scenario.path)


def promises(scenario: Scenario) -> Promises | None:
    """What its library promises, or its system where there is none, as they say, or as its run wrote down where they
    can't be found. None: nobody knows. Raises PromiseError."""
    try:
        if scenario.library is not None:
            return promised(find(scenario.library, scenario.path))
        said = promises_of(systems.create(scenario.system))
    except UnknownNameError:
        part = "system" if scenario.library is None else "library"
        recorded = {} if scenario.path is None else RunFolder(scenario.path.parent).recorded().get(part)
        said = recorded.get("promises") if isinstance(recorded, dict) else None
    return Promises.of(said) if isinstance(said, Mapping) else None


def promised(found: Adapter) -> Promises:
    """By its own word; one that gives tokens promises that they grow from grant to grant, and one that readers can ask
    that they share it. Raises PromiseError."""
    said = dict(found.promises)
    if "acquire_shared" in found.can:
        said.setdefault("shared", True)
    if "token" in found.can:
        said.setdefault("tokens", "per-key")
    return Promises.of(said)


def words(scenario: Scenario) -> str:
    """The library and what is installed for it, for people. Raises UnknownNameError."""
    return ", ".join([scenario.library or "none", *packages(scenario)])


def recorded(scenario: Scenario) -> dict[str, Any] | None:
    """What a run's folder has to know of the library, also where its adapter is not at hand. Raises
    UnknownNameError."""
    found, promised = of(scenario), promises(scenario)
    if found is None or promised is None:
        return None
    installed = venvs.installed(venvs.prepare(packages(scenario), logger.info))
    said = {"promises": promised.to_dict(), "packages": installed}
    return {"name": found.name, "folder": str(found.root), **said}


def packages(scenario: Scenario) -> tuple[str, ...]:
    """What is installed for its library. Raises UnknownNameError."""
    found = of(scenario)
    return () if found is None else adapter.packages(found, scenario.version)


def find(name: str, scenario: Path | None) -> Adapter:
    """Looked for in the scenario's folder, where the run found it if that is a run's, in the current folder, and among
    the shipped ones. Raises UnknownNameError."""
    folders = [Path.cwd(), SHIPPED]
    if scenario is not None:
        recorded = RunFolder(scenario.parent).recorded().get("library")
        found = recorded.get("folder") if isinstance(recorded, dict) else None
        folders[:0] = [scenario.parent, *([Path(found)] if isinstance(found, str) else [])]
    try:
        return adapter.find(name, folders)
    except UnknownNameError:
        moved = MOVED.get(name.replace("_", "-"))
        if moved is None or adapter.find(name.partition(":")[0], folders).root != SHIPPED.resolve():
            raise
        return replace(adapter.find(moved, [SHIPPED]), name=name)


logger = logging.getLogger(__name__)

#: What a library owes its users. Their answers are judged by themselves: many a release says nothing of a lost lock.
CLAIMS = (
    *(mutual_exclusion.CLAIM, permits.CLAIM, read_write.CLAIM, fencing.CLAIM, resource.CLAIM),
    *(available.CLAIM, told.CLAIM, answers.CLAIM, timely.CLAIM),
)


def unjudged(claim: str, found: Adapter, said: Promises) -> str | None:
    """Why a claim says nothing of this library; None where it does."""
    if claim in found.unpromised:
        return "the adapter lists it as `unpromised`"
    if claim == timely.CLAIM and found.makes_locks:
        return "the lock can't be told how long to wait"
    if claim == told.CLAIM and found.can.isdisjoint(("held", "renew")) and not found.may_have_more:
        return "the adapter has neither `held` nor `renew`, so no holder is told anything"
    return missing(claim, said)


class Defaults(NamedTuple):
    """What a scenario with a library has where it doesn't say."""

    system: str = "lockd"
    checks: tuple[str, ...] = DEFAULT_CLAIMS
    #: What its clients can be asked for, in the words of a workload.
    asks: tuple[str, ...] = ()


def defaults(name: str | None, scenario: Path) -> Defaults:
    """An adapter that is none is a complaint of its own."""
    try:
        if name is None:
            return Defaults()
        found = find(name, scenario)
        said = promised(found)
    except (UnknownNameError, PromiseError):
        return Defaults()
    checks = tuple(claim for claim in CLAIMS if unjudged(claim, found, said) is None)
    asks = tuple(f for f, call in (("renew", "renew"), ("lost", "held")) if call in found.can)
    return Defaults(found.server or Defaults().system, checks, asks)
