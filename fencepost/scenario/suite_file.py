"""Reads suite files, which list scenarios to run and the overrides for each.

suite: nightly
scenarios:
  - mutex-kills                                                # a shipped scenario, by name
  - {scenario: my/own.yaml, seeds: 0..4, time_limit: 5m}       # paths are relative to the suite file
  - {scenario: mutex-partitions, matrix: {nodes: [3, 5], place: [local, docker]}}
  - {scenario: mutex-kills, library: my_lock, compose: compose.yaml}     # on your own lock
  - {test: my_lock, hosts: lab.yaml}                           # on SSH hosts
planted:                                                       # each suite run must detect one of these bugs
  - every-node-grants
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import product
from math import prod
from pathlib import Path
from typing import Any

from cluster import places
from cluster.places.networks.selection import NAMES as NETWORKS
from cluster.quantities import A_RANGE, format_duration, parse_numbers
from fencepost import scenario as scenarios
from fencepost.scenario import container_fields, lock_test, release_artefacts, shipped
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.model import NODES_MAX
from fencepost.scenario.reader import for_test, load_for
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.value_parsers import SEED_MAX
from fencepost.scenario.syntax.yaml_document import Fields, InvalidValueError, Item, has_any_field, one_of, open_yaml

FIELDS = ("suite", "description", "scenarios", "planted")
VARIED = ("place", "network", "seed", "nodes", "time_limit", "server_version")
ENTRY_FIELDS = ("scenario", *VARIED, "seeds", "matrix", "weight", "library", "compose", "hosts")
TEST_FIELDS = ("test", "thorough", "lease", "only", "fork", "for", "weight", "compose", "hosts")
FUZZ_FIELDS = ("fuzz", "weight", "compose", "hosts")

#: The maximum number of runs that one entry may expand to.
VARIANTS_MAX = 1000
#: The same for all entries of a list together.
RUNS_MAX = 100_000

WEIGHT_MAX = 1000
#: The usual duration of one run of a `fuzz` entry.
FUZZ_NS = 90 * 10**9

_A_PATH = "a scenario: its path, relative to this file, or a shipped name"
_SEEDS = f"a list of seeds, or {A_RANGE}"


@dataclass(frozen=True, slots=True)
class SuiteEntry:
    """One scenario of a suite and its overrides; None keeps the scenario file's value.

    `version` overrides the version of the library under test. If the suite has a time budget, entries repeat in
    proportion to `weight`.
    """

    file: Path
    place: str | None = None
    seed: int | None = None
    nodes: int | None = None
    time_limit_ns: int | None = None
    version: str | None = None
    network: str | None = None
    weight: int = 1
    #: Whether the suite lists it under `planted`.
    planted: bool = False
    #: An audit's `--subject`.
    subject: str | None = None
    #: An audit's `--from`.
    previous: str | None = None
    #: The adapter and settings of a `test:` entry, whose `file` is the suite's.
    test: tuple[str, LockTestSpec] | None = None
    server_version: str | None = None
    #: An adapter that replaces the scenario's own lock, and the suite file beside which it is looked up.
    library: tuple[str, Path] | None = None
    #: Compose files that replace those of `library` or of the `test` adapter.
    compose: tuple[str, ...] = ()
    #: Whether each run is drawn from its seed, as by `fencepost fuzz`, instead of being the `test`.
    fuzz: bool = False
    #: The time that the suite has for a test, and the cases to run first in it.
    budget_ns: int | None = None
    first: tuple[str, ...] = ()
    #: The cases that earlier suite runs have had, and those of this one, as in `LockTestSpec`.
    earlier: tuple[frozenset[str], ...] = ()
    done: frozenset[str] = frozenset()
    #: The hosts file for the place `ssh`. It also moves a scenario there whose nodes would be local processes.
    hosts: str | None = None
    #: The suite's seed, which is added to that of a scenario unless it is pinned.
    seed_offset: int = 0

    @property
    def name(self) -> str:
        """What to call the entry before it is loaded. The `file` of a test is the whole suite's."""
        if self.test is None:
            return self.file.stem
        return f"{'fuzz' if self.fuzz else 'test'}-{Path(self.test[0]).name}"

    def load(self) -> scenarios.Scenario:
        """Load the scenario and apply the overrides. Raises ScenarioError."""
        hosts = self.hosts if self.place in (None, "ssh") and not self.compose else None
        if self.test is not None:
            scenario = for_test(*self.test, self.file, compose=self.compose, hosts=hosts)
            if self.fuzz:
                scenario = replace(scenario, name=scenario.name.replace("test", "fuzz", 1), time_limit_ns=FUZZ_NS)
        elif self.library is not None:
            scenario = load_for(self.file, *self.library, self.compose, hosts)
        else:
            scenario = scenarios.load(self.file, with_hosts=hosts is None)
        if hosts is not None and (self.place or scenario.place) in ("local", "ssh"):
            scenario = replace(scenario, place="ssh", hosts=hosts)
        scenario = scenarios.override(
            scenario,
            place=self.place,
            network=self.network,
            seed=self._seed(scenario),
            nodes=self.nodes,
            time_limit_ns=self.time_limit_ns,
            version=self.version,
            server_version=self.server_version,
        )
        if self.planted:  # a deliberate bug may do any harm, and none is graver than two holders
            scenario = replace(scenario, expect=scenario.expect.tolerating(["mutual-exclusion"]))
        if self.budget_ns is not None and (test := scenario.test) is not None:
            budget_ns = min(self.budget_ns, test.budget_ns or self.budget_ns)
            scenario = replace(scenario, test=replace(test, budget_ns=budget_ns, first=self.first))
        if scenario.test is not None:
            scenario = replace(scenario, test=replace(scenario.test, earlier=self.earlier, done=self.done))
        return release_artefacts.substituted(container_fields.with_previous(scenario, self.previous), self.subject)

    def _seed(self, scenario: scenarios.Scenario) -> int | None:
        """Return the seed of this run; None to keep the scenario's."""
        # An expected bug may need its seed. A test's seed names its cases, which short nights share out.
        needs_own = scenario.expect.invalid or scenario.reproduces or scenario.test
        if self.seed is not None or needs_own:
            return self.seed
        if not shipped.is_shipped(self.file) and open_yaml(self.file, "a scenario").has_field("seed"):
            return None
        return (scenario.seed + self.seed_offset) % (SEED_MAX + 1)

    def overrides(self) -> dict[str, str]:
        """Describe the overrides, except the seed, by name."""
        given = {
            "library": self.library and self.library[0],
            "compose": "+".join(os.path.relpath(file) for file in self.compose),
            "hosts": self.hosts and os.path.relpath(self.hosts),
            "place": self.place,
            "network": self.network,
            "nodes": self.nodes,
            "time limit": self.time_limit_ns and format_duration(self.time_limit_ns),
            "version": self.version,
            "server": self.server_version,
        }
        if self.test is not None:
            given["only"] = "+".join(self.test[1].only)
            if (lease_ms := self.test[1].lease_ms) != lock_test.LEASE_MS:
                given["lease"] = format_duration(lease_ms * 10**6)
        thorough = {"thorough": "thorough"} if self.test and self.test[1].thorough else {}
        return {name: f"{name} {value}" for name, value in given.items() if value} | thorough


def variants(entries: Sequence[SuiteEntry]) -> dict[int, str]:
    """Return, by index, the overrides in which each entry differs from others of its file, such as "nodes 5"."""
    alike: defaultdict[object, dict[int, dict[str, str]]] = defaultdict(dict)
    for index, one in enumerate(entries):
        alike[one.file, one.test and one.test[0], one.fuzz][index] = one.overrides()
    found: dict[int, str] = {}
    for group in alike.values():
        common = set.intersection(*(set(one.values()) for one in group.values()))
        found |= {index: ", ".join(text for text in one.values() if text not in common) for index, one in group.items()}
    return found


@dataclass(frozen=True, slots=True)
class Suite:
    name: str
    description: str
    entries: tuple[SuiteEntry, ...]
    planted: tuple[SuiteEntry, ...] = ()


def is_suite(path: Path) -> bool:
    """Return whether the file looks like a suite rather than a scenario; False if it is not YAML."""
    return has_any_field(path, "scenarios", "suite")


def load(path: Path) -> Suite:
    """Read a suite file without opening its scenarios. Raises ScenarioError listing every problem."""
    root = open_yaml(path, "a suite")
    fields = root.top_fields(FIELDS)
    suite = Suite(
        fields.get("suite", lambda item: item.text("the suite's name"), path.stem),
        fields.get("description", lambda item: item.text("a description"), ""),
        fields.need("scenarios", lambda item: _entries(item, path), (), "a list of scenario files"),
        fields.get("planted", lambda item: tuple(replace(one, planted=True) for one in _entries(item, path)), ()),
    )
    root.document.finish()
    return suite


def _entries(item: Item, suite: Path) -> tuple[SuiteEntry, ...]:
    if item.is_empty():
        raise InvalidValueError(item.found(), "at least one scenario file")
    runs: list[SuiteEntry] = []

    def add(entry: Item) -> None:
        runs.extend(_variants(entry, suite))
        if len(runs) > RUNS_MAX:
            item.document.add_problem(entry.path, f"more than {RUNS_MAX} runs up to here", "fewer seeds or entries")
            item.document.finish()

    item.each("scenario files", add)
    return tuple(runs)


def _variants(item: Item, suite: Path) -> tuple[SuiteEntry, ...]:
    """Expand one entry into a run for each seed and each cell of its matrix."""
    folder = suite.parent
    if not item.is_mapping():
        return (SuiteEntry(_file(item, folder)),)
    if item.has_field("test") or item.has_field("fuzz"):
        return (_test(item, suite),)
    fields = item.fields(ENTRY_FIELDS)
    file = fields.need("scenario", lambda entry: _file(entry, folder), folder, _A_PATH)
    weight = fields.get("weight", lambda entry: entry.integer(1, WEIGHT_MAX), 1)
    varied: dict[str, Any] = {_attribute(name): fields.get(name, _READERS[name], None) for name in VARIED}
    library = fields.get("library", lambda entry: (entry.text("an adapter"), suite), None)
    if "compose" in fields and "library" not in fields:
        raise InvalidValueError("`compose` without `library`", "the adapter of those containers as well")
    one = SuiteEntry(file, weight=weight, library=library, **_servers(fields, suite), **varied)
    nothing: dict[str, tuple[Any, ...]] = {}
    axes = fields.get("matrix", _matrix, nothing)
    if "seeds" in fields:
        seeds: tuple[int, ...] = fields.get("seeds", _seeds, (0,))
        axes = {"seed": seeds, **axes}
    if prod(map(len, axes.values())) > VARIANTS_MAX:
        raise InvalidValueError("too many combinations of seeds and matrix values", f"{VARIANTS_MAX} at most")
    cells = product(*axes.values())
    return tuple(replace(one, **dict(zip(map(_attribute, axes), cell, strict=True))) for cell in cells)


def _test(item: Item, suite: Path) -> SuiteEntry:
    fuzz = not item.has_field("test")
    fields = item.fields(FUZZ_FIELDS if fuzz else TEST_FIELDS)
    library = fields.need("fuzz" if fuzz else "test", value_parsers.text("an adapter"), "", "an adapter")
    weight = fields.get("weight", lambda entry: entry.integer(1, WEIGHT_MAX), 1)
    spec = lock_test.of_fields(fields)
    return SuiteEntry(suite, weight=weight, test=(library, spec), fuzz=fuzz, **_servers(fields, suite))


def _servers(fields: Fields, suite: Path) -> dict[str, Any]:
    """Read the fields that say where an entry's servers run."""
    if "compose" in fields and "hosts" in fields:
        raise InvalidValueError("both `compose` and `hosts`", "one of them")
    files: tuple[str, ...] = fields.get("compose", lambda item: container_fields.compose_files(item, suite.parent), ())
    return {"compose": files, "hosts": fields.get("hosts", value_parsers.path(suite.parent, "a hosts file"), None)}


def _matrix(item: Item) -> dict[str, tuple[Any, ...]]:
    fields = item.fields(VARIED)
    return {name: fields.get(name, partial(_each, _READERS[name]), ()) for name in VARIED if name in fields}


def _each(read: Callable[[Item], Any], item: Item) -> tuple[Any, ...]:
    return item.each("values", read)


def _seeds(item: Item) -> tuple[int, ...]:
    if item.is_list() or "," in item.text(_SEEDS):
        return item.each("seeds", _seed)
    seeds = value_parsers.parsed(item, parse_numbers, _SEEDS)
    if seeds.stop > SEED_MAX + 1:
        raise InvalidValueError(item.found(), _SEEDS)
    if len(seeds) > VARIANTS_MAX:
        raise InvalidValueError(item.found(), f"{VARIANTS_MAX} seeds at most")
    return tuple(seeds)


def _seed(item: Item) -> int:
    return item.integer(0, SEED_MAX)


def _attribute(field: str) -> str:
    return "time_limit_ns" if field == "time_limit" else field


def _file(item: Item, folder: Path) -> Path:
    written = item.text(_A_PATH).strip()
    # Accept Windows path separators.
    name = Path(written if "\\" not in written or (folder / written).exists() else written.replace("\\", "/"))
    file = folder / name
    if not file.exists() and (known := shipped.resolve(name)) != name:
        return known
    tidy = Path(os.path.normpath(file))
    # Removing `..` changes the target if the directory is a symbolic link.
    return tidy if not file.exists() or (tidy.exists() and tidy.samefile(file)) else file


_READERS: dict[str, Callable[[Item], Any]] = {
    "place": value_parsers.known(places.names(), "the name of a place"),
    "network": one_of(NETWORKS),
    "seed": _seed,
    "nodes": lambda item: item.integer(1, NODES_MAX),
    "time_limit": value_parsers.time_ns,
    "server_version": value_parsers.text("the server's version"),
}
