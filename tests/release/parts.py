"""The parts of a release, and the tests of each.

Every test belongs to exactly one part, and the last rule of `_part_of` takes whatever is left. So a new slow test needs
no entry here. Two parts run as a seeded sample, and all others whole.

A test's cost alone must not keep it out of CI, or a weakened rule would go unnoticed. So each offline test function
of a decision runs there with at least one set of parameters.
"""

import hashlib
import math
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable
from typing import NamedTuple


class Part(NamedTuple):
    name: str
    workers: int = 1
    #: Whether it only computes. It then gets the CPU that the other part of its stage leaves.
    yields: bool = False
    #: A sample has one test in so many.
    one_in: int = 1
    dist: str = "worksteal"


LINT = Part("lint", yields=True)
SMOKE = Part("smoke", workers=2, dist="loadgroup")
QUICK = Part("quick", workers=4)
RECORDINGS = Part("recordings", workers=2, yields=True)
RULES = Part("rules", workers=2, yields=True)
MATRICES = Part("matrices", workers=2, yields=True, one_in=20)
SERVERS = Part("servers", workers=3)
PLACES = Part("places", workers=3)
LOCKS = Part("locks")  # the table runs its cells in parallel by itself
TUTORIALS = Part("tutorials", workers=2)
COMMANDS = Part("commands")
NEWEST = Part("newest")
OTHERS = Part("others", workers=3, one_in=50)

#: The parts of a stage run in parallel. The quick tests and those of servers and places wait patiently, so they can
#: share both cores with computation. A lock test or a scenario has no verdict if it lacks CPU.
STAGES = (
    (SMOKE, LINT),
    (QUICK, RECORDINGS),
    (SERVERS, RULES),
    (PLACES, MATRICES),
    (LOCKS,),
    (TUTORIALS, COMMANDS),
    (NEWEST,),
    (OTHERS,),
)
PARTS = {part.name: part for stage in STAGES for part in stage}

#: The parts that .ci/run names.
IN_CI = (LINT, SMOKE, QUICK, RECORDINGS, RULES)

#: The tests of verdicts, exemptions, exit codes, acceptances, "fixed" and audits.
DECIDING = (
    "tests/checker/",
    "tests/compatibility/",
    "tests/fencepost/audit/",
    "tests/fencepost/findings/",
    "tests/fencepost/gates/",
    "tests/fencepost/locktest/clusters/",
    "tests/fencepost/locktest/judging/",
    "tests/fencepost/locktest/periods/",
    "tests/fencepost/releases/",
    "tests/fencepost/replays/",
    "tests/fencepost/results/",
    "tests/fencepost/runs/",
    "tests/fencepost/suites/",
    "tests/mutants/",
)
#: Where the live tests with the mark `release` run. The rest of them are `COMMANDS`.
AREAS = {
    SERVERS: ("tests/cluster/systems/",),
    PLACES: ("tests/cluster/places/", "tests/fencepost/places/", "tests/nemesis/"),
    LOCKS: ("tests/fencepost/gates/",),
    NEWEST: ("tests/newest/",),
    TUTORIALS: ("tests/docs/",),
}


class Collected(NamedTuple):
    """A test, with the names of its marks and fixtures."""

    id: str
    marks: Collection[str]
    fixtures: Collection[str] = ()

    @property
    def function(self) -> str:
        return self.id.partition("[")[0]

    @property
    def is_live(self) -> bool:
        return "live" in self.marks or "containers" in self.marks


def by_part(tests: Collection[Collected]) -> dict[Part, list[Collected]]:
    """Return the tests of each part. `RULES` has the first test of each deciding function that CI would lack."""
    parts: dict[Part, list[Collected]] = {part: [] for part in PARTS.values()}
    in_ci = {test.function for test in tests if _part_of(test) in IN_CI}
    for test in sorted(tests, key=lambda test: "exhaustive" in test.marks):
        part = _part_of(test)
        if part is MATRICES and test.id.startswith(DECIDING) and test.function not in in_ci:
            part = RULES
            in_ci.add(test.function)
        parts[part].append(test)
    return parts


def _part_of(test: Collected) -> Part:
    if "slow" not in test.marks:
        return QUICK
    if "smoke" in test.marks:
        return SMOKE
    if "result_of" in test.fixtures:
        return RECORDINGS
    if not test.is_live:
        return MATRICES
    if "release" in test.marks:
        return next((part for part, paths in AREAS.items() if test.id.startswith(paths)), COMMANDS)
    return OTHERS


def offline_tests_of_ci(tests: Collection[Collected]) -> set[str]:
    """Return the IDs of the tests that mutants meet. The recordings cost too much for that."""
    parts = by_part(tests)
    return {test.id for test in parts[QUICK] + parts[RULES] if not test.is_live}


def drawn(part: Part, tests: Iterable[Collected], seed: str) -> list[str]:
    """Return the IDs of a part's tests that a release runs.

    Each file of `MATRICES` gives at least one. Live tests cost more, so of `OTHERS` each directory does.
    """
    chosen, pools = [], defaultdict(list)
    for test in tests:
        file = test.id.partition("::")[0]
        if "release" in test.marks or part.one_in == 1:
            chosen.append(test.id)
        elif "exhaustive" not in test.marks:
            pools[file if part is MATRICES else file.rpartition("/")[0]].append(test.id)
    for pool in pools.values():
        chosen += _shuffled(pool, seed)[: math.ceil(len(pool) / part.one_in)]
    return chosen


def _shuffled(ids: Iterable[str], seed: str) -> list[str]:
    """Return the IDs in an order in which each function has a turn before any has two.

    Unlike a random generator, a hash keeps the order of the others when a test is added.
    """
    turns, turn_of = Counter[str](), {}
    for test in sorted(ids, key=lambda test: hashlib.sha256(f"{seed} {test}".encode()).digest()):
        function = test.partition("[")[0]
        turns[function] += 1
        turn_of[test] = turns[function]
    return sorted(turn_of, key=turn_of.__getitem__)
