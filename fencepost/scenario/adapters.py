"""Finds the adapter for a scenario's library, and derives its promises, packages and default checks."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Callable, Iterator, Mapping
from contextvars import ContextVar
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import workloads
from checker import CATALOG, DEFAULT_CLAIMS, PromiseError, Promises
from checker.claims import (
    acquire_timeouts,
    lost_lock,
)
from checker.claims.catalog import missing
from cluster import systems, venvs
from cluster.libraries import adapter_metadata, program_adapter
from cluster.libraries.adapter_metadata import Adapter
from cluster.pip_requirements import INSTALLED, is_folder, with_absolute_path
from cluster.registry import UnknownNameError, extend_import_path, is_own
from cluster.systems.base import promises_of
from cluster.venvs import interpreters
from cluster.venvs.wheels import is_distribution, is_project
from fencepost.basics.run_folder import RunFolder
from fencepost.scenario import program_adapter_file, replay_code_lookup, server_promises
from fencepost.scenario.model import Scenario

#: The directory of the shipped adapters.
SHIPPED = Path(workloads.__file__).parent / "field" / "adapters"
#: Former adapter files, and the class or variant that each has become. Their other classes kept their names.
MERGED = {
    "curator-no-listener": "curator:no_listener",
    "kazoo-kept": "kazoo:Kept",
    "kazoo-long-session": "kazoo:LongSession",
    "laravel-files": "laravel:files",
    "laravel-timeout": "laravel:timeout",
    "portalocker-unfenced": "portalocker:Unfenced",
    "python-redis-lock-from-url": "python-redis-lock:FromUrl",
    "python-redis-lock-kept": "python-redis-lock:Kept",
    "redis-extend": "redis-py:Extended",
    "redis-from-url": "redis-py:FromUrl",
    "redis-impatient": "redis-py:Impatient",
    "redis-zero-timeout": "redis-py:ZeroTimeout",
    "sherlock-eager": "sherlock:Eager",
    "symfony-initial-ttl": "symfony:initial_ttl",
    "symfony-pdo": "symfony:pdo",
    "symfony-predis": "symfony:predis",
    "symfony-timeout": "symfony:timeout",
    "tooz-etcd-apart": "tooz-etcd:Apart",
}
#: The shipped adapters that pass neither a password nor TLS settings to their library, by file name.
WITHOUT_CREDENTIALS = frozenset(
    """celery_once curator etcd3 etcd3gw etcdctl flock go-etcd kazoo kazoo_read_write kazoo_semaphore laravel planted
    proper-lockfile pysyncobj redis_setnx rslock sherlock_files symfony tooz_etcd tooz_files tooz_mysql tooz_postgresql
    tooz_redis tooz_zookeeper""".split()  # noqa: SIM905
)

_finder: ContextVar[Callable[[str, Path | None], Adapter]] = ContextVar("finder")


def ignores_credentials(found: Adapter) -> bool:
    """Return whether the adapter is a shipped one that would connect without the scenario's `auth` and `tls`."""
    return found.root == SHIPPED.resolve() and found.file.stem in WITHOUT_CREDENTIALS


def for_scenario(scenario: Scenario) -> Adapter | None:
    """Return the scenario's adapter, or None if it uses the system's own client. Raises UnknownNameError."""
    found = None if scenario.library is None else find(scenario.library, scenario.path)
    if found is None or found.program is None or scenario.subject is None:
        return found
    return replace(found, program=found.program.with_artefact(Path(scenario.subject)))


def log_patterns(scenario: Scenario) -> tuple[str, ...]:
    """Return the `fail_on_log` of a scenario and of its adapter. Raises UnknownNameError."""
    adapter = for_scenario(scenario)
    return (*scenario.fail_on_log, *(adapter.fail_on_log if adapter else ()))


def promises(scenario: Scenario) -> Promises | None:
    """Return the promises of the scenario's library or, without one, of its system; None if they are unknown.

    If the library or system cannot be found, use the promises that its run recorded. Raises PromiseError.
    """
    try:
        if scenario.library is not None:
            declared: Any = _declared(find(scenario.library, scenario.path))
        else:
            declared = promises_of(systems.create(scenario.system))
        declared = None if declared is None else server_promises.completed(scenario, declared)
    except UnknownNameError:
        part = "system" if scenario.library is None else "library"
        recorded = {} if scenario.path is None else RunFolder(scenario.path.parent).recorded().get(part)
        declared = recorded.get("promises") if isinstance(recorded, dict) else None
    assumed = {"expiry_factor": scenario.expiry_factor} if scenario.expiry_factor else {}
    return Promises.of({**declared, **assumed}) if isinstance(declared, Mapping) else None


def wall_clock_limit(scenario: Scenario) -> str | None:
    """Return who declares that leases follow the servers' wall clocks, or None. Raises UnknownNameError."""
    found = for_scenario(scenario)
    return server_promises.wall_clock_limit(scenario, {} if found is None else found.promises)


def promised(found: Adapter) -> Promises:
    """Return an adapter's own promises, without those that depend on a scenario's servers. Raises PromiseError."""
    return Promises.of(_declared(found))


def _declared(found: Adapter) -> dict[str, Any]:
    """Return an adapter's declared promises plus the implied ones.

    `token` implies increasing tokens per key, and `acquire_shared` implies that readers share the lock.
    """
    declared = dict(found.promises)
    if "acquire_shared" in found.can:
        declared.setdefault("shared", True)
    if "token" in found.can:
        declared.setdefault("tokens", "per-key")
    return declared


def describe(scenario: Scenario) -> str:
    """Describe the library and its packages for display. Raises UnknownNameError."""
    return ", ".join([scenario.library or "none", *packages(scenario)])


def environment(scenario: Scenario, say: Callable[[str], object]) -> venvs.Environment:
    """Build the clients' environment, with the recorded versions if the scenario repeats a run.

    Raises InstallError, UnknownNameError.
    """
    found, earlier = for_scenario(scenario), replayed_directory(scenario)
    assert found is not None
    if found.program is not None:
        if scenario.version not in (None, INSTALLED, version := program_adapter.prepare(found.program, say).version):
            has = f"has version {version}" if version else "reports no version"
            raise venvs.InstallError(f"version {scenario.version} cannot be installed: the program {found.name} {has}")
        return venvs.build((), say)
    python = scenario.python or _python_of_replay(earlier, found.python)
    replacement = substitute(scenario)
    wanted = found.packages if replacement and found.packages and scenario.version == INSTALLED else packages(scenario)
    pins = () if earlier is None else replay_code_lookup.pins(earlier)
    try:
        return venvs.build(wanted, say, python=python, pins=pins, substitute=replacement)
    except venvs.InstallError as problem:
        if (remedy := _python_remedy(str(problem), in_scenario=scenario.python is not None)) is None:
            raise
        raise venvs.InstallError(f"{problem}\n{remedy}") from problem


def _python_of_replay(earlier: RunFolder | None, wanted: str | None) -> str | None:
    """Return the earlier run's Python if it is installed and within the `wanted` versions; else `wanted`."""
    if earlier is None or not (used := earlier.section(replay_code_lookup.LIBRARY).get("python")):
        return wanted
    minor = str(used).rpartition(".")[0]
    allowed = None if wanted is None else interpreters.specifier(wanted)
    try:
        available = interpreters.find(minor).version
    except venvs.InstallError:  # the run then warns that its Python differs
        return wanted
    return minor if allowed is None or available in allowed else wanted


def _python_remedy(output: str, *, in_scenario: bool) -> str | None:
    """Return how to choose the clients' Python if the installer's `output` blames its version; else None."""
    if needed := re.search(r"(?:does not satisfy|requires) Python ?`?([<>=!~][<>=!~\d.,*]*[\d*])", output):
        versions = needed[1]
    elif "Python ABI tag" in output or "Python version tag" in output:
        versions = "VERSION"
    else:
        return None
    setting = f'`python: "{versions}"` in the scenario' if in_scenario else f'`python = "{versions}"` in the adapter'
    return f"to run the clients on another Python, set {setting}"


def replayed_directory(scenario: Scenario) -> RunFolder | None:
    """Return the run or finding directory that the scenario was read from, or None for an ordinary scenario file."""
    run = None if scenario.path is None else RunFolder(scenario.path.parent)
    return run if run is not None and run.section(replay_code_lookup.SYSTEM) else None


def substitute(scenario: Scenario) -> str | None:
    """Return the path of the Python package given with `--subject`, or None.

    A replay without that option uses the package of the original run.
    """
    if scenario.subject is not None:
        path = Path(scenario.subject)
        return scenario.subject if is_project(path) or is_distribution(path) else None
    earlier = replayed_directory(scenario)
    stored = earlier and earlier.section(replay_code_lookup.LIBRARY).get("substitute")
    return with_absolute_path(stored, earlier.path) if earlier and isinstance(stored, str) else None


def uses_stored_code(scenario: Scenario) -> bool:
    """Return whether the library's code is a copy stored by an earlier run, rather than the user's current files.

    Raises UnknownNameError.
    """
    found = for_scenario(scenario)
    if found is None or scenario.subject is not None:
        return False
    return substitute(scenario) is not None or replay_code_lookup.run_containing(found.root) is not None


def packages(scenario: Scenario) -> tuple[str, ...]:
    """Return the requirements to install for the scenario's library. Raises UnknownNameError."""
    found = for_scenario(scenario)
    return () if found is None else adapter_metadata.packages(found, scenario.version)


def find(name: str, scenario: Path | None) -> Adapter:
    """Look for an adapter beside the scenario, in the current directory and among the shipped ones.

    `fencepost.scenario.replay_code_lookup` has the rules for a scenario in a run directory. Raises UnknownNameError.
    """
    return _finder.get(_find)(name, scenario)


@contextlib.contextmanager
def pinned() -> Iterator[None]:
    """Read each adapter only once inside the block. Every case of a test asks for it several times."""
    token = _finder.set(cache(_find))
    try:
        yield
    finally:
        _finder.reset(token)


def _find(name: str, scenario: Path | None) -> Adapter:
    folders = [Path.cwd(), SHIPPED]
    if scenario is not None:
        run = RunFolder(scenario.parent)
        recorded = run.section(replay_code_lookup.LIBRARY)
        earlier = [run.path, *replay_code_lookup.source_folders(run, replay_code_lookup.LIBRARY)]
        if recorded.get("name") == name and "adapter" in recorded:
            for folder in [SHIPPED, *earlier] if recorded.get("shipped") else earlier:
                with contextlib.suppress(UnknownNameError):  # an unrelated file can have the same name
                    return _with_stored_wheels(
                        replace(program_adapter_file.find(str(recorded["adapter"]), [folder]), name=name)
                    )
        folders[:0] = earlier
    try:
        return _with_stored_wheels(program_adapter_file.find(name, folders))
    except adapter_metadata.NoSuchAdapterError:
        module, _, class_name = name.partition(":")
        if (merged := MERGED.get(module.replace("_", "-"))) is None:
            raise
        wanted = f"{merged.partition(':')[0]}:{class_name}" if class_name else merged
        return replace(program_adapter_file.find(wanted, [SHIPPED]), name=name)


def add_system_folder(name: str | None, scenario: Path | None) -> None:
    """Add the adapter's directory to the import path if the adapter's `server` names a user's system module."""
    with contextlib.suppress(UnknownNameError):  # validation reports it
        if name is not None and is_own((found := find(name, scenario)).server or ""):
            extend_import_path(found.root)


def moved(scenario: Scenario, target: Path) -> Scenario:
    """Return a copy of the scenario to save at `target`, with its adapter path made relative to that location."""
    found, folder = for_scenario(scenario), target.resolve().parent
    if found is None or found.root == SHIPPED.resolve():
        return scenario
    prefix = "" if found.root == folder else f"{os.path.relpath(found.root, folder)}/"
    return replace(scenario, library=prefix + found.name.rpartition("/")[2])


def _with_stored_wheels(found: Adapter) -> Adapter:
    """Point a stored adapter's local packages at the wheels that were stored with it."""
    if (run := replay_code_lookup.run_containing(found.root)) is None:
        return found
    wheels = iter(run.section(replay_code_lookup.LIBRARY).get("wheels") or ())
    stored = (
        with_absolute_path(next(wheels, None) or one, run.path) if is_folder(one) else one for one in found.packages
    )
    return replace(found, packages=tuple(stored))


#: The claims checked for a library. Replies are judged separately, because many releases do not report a lost lock.
CLAIMS = tuple(name for name, claim in CATALOG.items() if claim.for_libraries)


def why_inapplicable(claim: str, found: Adapter, declared: Promises) -> str | None:
    """Return why a claim does not apply to this library, or None if it applies."""
    if claim in found.unpromised:
        return "the adapter lists it as `unpromised`"
    if claim == acquire_timeouts.CLAIM and found.makes_locks:
        return "the lock does not accept a wait timeout"
    if claim == lost_lock.CLAIM and found.can.isdisjoint(("held", "renew")) and not found.may_have_more:
        return "the adapter has neither `held` nor `renew`, so a holder cannot learn that it lost the lock"
    return missing(claim, declared)


class Defaults(NamedTuple):
    """The defaults that an adapter supplies for fields that its scenario omits."""

    #: None if the adapter names no server.
    system: str | None = None
    checks: tuple[str, ...] = (*DEFAULT_CLAIMS, "recovery")
    #: The optional workload operations that the adapter supports.
    asks: tuple[str, ...] = ()
    adapter: Adapter | None = None

    @property
    def handover(self) -> bool:
        return self.adapter is not None and "handover" in self.adapter.safe_for


def defaults(name: str | None, scenario: Path) -> Defaults:
    """Return the defaults for an adapter. An invalid adapter gets the general ones; validation reports it."""
    try:
        if name is None:
            return Defaults()
        found = find(name, scenario)
        declared = promised(found)
    except (UnknownNameError, PromiseError):
        return Defaults()
    checks = tuple(claim for claim in CLAIMS if why_inapplicable(claim, found, declared) is None)
    asks = tuple(f for f, call in (("renew", "renew"), ("lost", "held")) if call in found.can)
    if found.form == "election":
        asks = ()  # its release shows whether it still leads, and a question right after a pause races the callback
    return Defaults(found.server, checks, asks, found)
