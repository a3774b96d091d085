"""Writes the files of `fencepost new story` and `new scenario`, fitted to an adapter and its servers."""

from __future__ import annotations

import json
import math
import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

import jinja2
import yaml

from checker import Promises
from checker.claims import acquire_timeouts
from cluster.places.base import Capability
from cluster.systems.files import Files
from fencepost.basics import command_hints
from fencepost.basics.exits import UserError
from fencepost.campaigns.libraries.starter_files import TEMPLATES, Skeleton, write_new
from fencepost.runs.store.layout import folder_name
from fencepost.scenario import Scenario, adapters, fault_plan, schema
from fencepost.scenario.lock_test import default_lease_ms
from nemesis import roles
from workloads.lock_relay import TEAMS

#: The first of these that fits a lock is the start of a story with any other name.
STORIES = ("kill-leader", "deposed-leader", "restart-all", "crash-under-load", "kill-holder")
#: With fewer nodes, those that remain without the leader are no majority.
CLUSTER_NODES_MIN = 3
#: Longer than a failover or a restart.
LONG_S = 60
#: The usual and the most clients of a scenario. Each is a process, so a large semaphore goes without `rules`.
CLIENTS, CLIENTS_MAX = 5, 15
_SUFFIX = re.compile(r"(?<=.)\.ya?ml$")


def write(name: str | None, folder: Path, lock: Scenario | None, compose: Sequence[Path] = ()) -> Skeleton:
    """Write the story `name`, or all that fit, for the adapter of `lock` or else for lockd. Raises UserError.

    `compose` has the Compose files that the adapter does not name itself.
    """
    unfit = {} if lock is None else _unfit(lock)
    fitting = _fitting(lock)
    stem = None if name is None else folder_name(_SUFFIX.sub("", name))
    if stem is None:
        chosen = {story: story for story in fitting}
    elif stem in unfit:
        raise UserError(f"new story: {stem} needs {unfit[stem]}; for this lock, choose from {', '.join(fitting)}")
    else:
        chosen = {stem: stem if stem in STORIES else fitting[0]}
    return _write({file: f"story-{story}" for file, story in chosen.items()}, folder, lock, compose)


def write_scenario(name: str, folder: Path, lock: Scenario | None, compose: Sequence[Path] = ()) -> Skeleton:
    """Write a scenario with a random load and timed faults. The arguments are those of `write`."""
    name = _SUFFIX.sub("", name)
    promises = (lock and adapters.promises(lock)) or Promises()
    lease_s = max(2, math.ceil(promises.min_lease_s or 0))
    needed = max(CLIENTS, TEAMS * promises.permits)
    rules = needed <= CLIENTS_MAX
    values = {"name": json.dumps(name), "lease_s": lease_s, "rules": rules, "clients": needed if rules else CLIENTS}
    return _write({folder_name(name): "scenario"}, folder, lock, compose, **values)


def _write(
    chosen: Mapping[str, str], folder: Path, lock: Scenario | None, compose: Sequence[Path], **values: object
) -> Skeleton:
    """Write the `chosen` template for each file's stem."""
    templates = jinja2.Environment(
        loader=jinja2.FileSystemLoader(TEMPLATES), undefined=jinja2.StrictUndefined, trim_blocks=True
    )
    values |= _values(lock) | {"library": lock and _library_fields(lock, folder, compose), "fitting": _fitting(lock)}
    texts = {f"{stem}.yaml": templates.get_template(f"{name}.yaml.txt").render(values) for stem, name in chosen.items()}
    files = write_new(folder, {file: schema.LINK + text for file, text in texts.items()})
    return Skeleton(files, tuple(command_hints.command([verb, str(files[0])]) for verb in ("validate", "run")))


def _fitting(lock: Scenario | None) -> list[str]:
    return [story for story in STORIES if lock is None or story not in _unfit(lock)]


def _unfit(lock: Scenario) -> dict[str, str]:
    """Return the stories that cannot happen to a lock, each with what it needs."""
    if lock.system == Files.name or Capability.KILL not in fault_plan.capabilities(lock):
        return {story: "a server that can be killed" for story in STORIES if story != "kill-holder"}
    if lock.nodes < CLUSTER_NODES_MIN:
        return dict.fromkeys(("kill-leader", "deposed-leader"), f"a cluster of at least {CLUSTER_NODES_MIN} nodes")
    if _leader_role(lock) == roles.PRIMARY:
        return {"deposed-leader": "clients that stay with one node"}
    return {}


def _leader_role(lock: Scenario) -> str:
    """Return the kind of role that comes closest to the node that grants locks."""
    if roles.PRIMARY in fault_plan.roles(lock):
        return roles.PRIMARY
    return roles.LEADER if fault_plan.has_leader(lock) else roles.ANY


def _values(lock: Scenario | None) -> dict[str, object]:
    answered = ", retry: 20s, needs: answered"
    if lock is None:
        return {"leader": roles.LEADER, "answered": answered, "expires": True} | _durations(Promises())
    promises = adapters.promises(lock)
    return {
        "leader": _leader_role(lock),
        "nodes": lock.nodes,
        # An acquire without a timeout may block for as long as the lock is held, so no answer can be required.
        "answered": answered if acquire_timeouts.CLAIM in lock.checks else "",
        "expires": promises is None or promises.lease != "never",
    } | _durations(promises or Promises())


def _durations(promises: Promises) -> dict[str, object]:
    """Return the stories' short and long lease, and the time within which a short one must end."""
    short_s = default_lease_ms(promises.min_lease_s) // 1000
    expiry_s = math.ceil(short_s * (promises.expiry_factor or 1))
    return {"short": f"{short_s}s", "long": f"{max(LONG_S, short_s)}s", "within": f"{max(LONG_S, 2 * expiry_s)}s"}


def _library_fields(lock: Scenario, folder: Path, compose: Sequence[Path]) -> str:
    """Return the YAML that names the adapter. Paths start at the story, so that it runs from any directory."""
    adapter = adapters.for_scenario(lock)
    assert adapter is not None
    name = adapter.name.rpartition("/")[2]
    if adapter.root != adapters.SHIPPED.resolve():
        name = os.path.relpath(adapter.root / name, folder.resolve())
    fields: dict[str, object] = {"library": name}
    if compose:
        fields["compose"] = [os.path.relpath(file.resolve(), folder.resolve()) for file in compose]
    return yaml.safe_dump(fields, sort_keys=False, allow_unicode=True).rstrip()
