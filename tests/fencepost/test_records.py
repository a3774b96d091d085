"""A kind of fault and a guarantee are each described once. These tests name what a new one lacks."""

from __future__ import annotations

import ast
import random
import re
from collections.abc import Iterator, Mapping
from dataclasses import MISSING, fields
from functools import cache
from pathlib import Path
from unittest.mock import Mock

import pytest

from checker import CATALOG, verifier
from checker.claims.claim import ClaimRecord
from checker.faults.traits import TRAITS, FaultTraits, Reach
from cluster.places.base import Capability
from nemesis import kinds
from nemesis.faults.clocks import EXACT
from nemesis.faults.registry import built_in
from nemesis.kinds import KINDS, Kind, TargetType
from nemesis.walk.moves import MOVES

ROOT = Path(__file__).parents[2]
PACKAGES = "checker", "cluster", "fencepost", "nemesis", "workloads"
#: A rule may be about a few particular names. This many are a table.
NAMES_MIN = 4

#: Where kinds of fault may be listed, and why a new kind needs no entry there.
LISTS_OF_KINDS = {
    "checker/faults/traits.py": "the records",
    "nemesis/kinds.py": "the records",
    "checker/verifier/": "it is independent; `test_fault_traits` compares its list",
    "nemesis/faults/": "the kinds that one injector serves",
    "nemesis/walk/": "the kinds of one situation",
    "fencepost/campaigns/locktest/periods/": "the kinds of one mode; the others are drawn as hindrances",
    "fencepost/campaigns/fuzzing/simulated/variants.py": "a selection that the corpus depends on",
    "fencepost/campaigns/libraries/fixture_scenario.py": "the faults that the pytest fixture has methods for",
}
LISTS_OF_CLAIMS = {
    "checker/verifier/": "it is independent; a test here compares its list",
    "checker/check.py": "the claims that the engine for long histories has code for",
    "checker/columns/claims.py": "that code",
    "fencepost/results/diagnosis/clusters/incident.py": "the evidence that one diagnosis reads",
    "fencepost/campaigns/fuzzing/simulated/short_variants.py": "a selection that the corpus depends on",
}


@cache
def sources() -> dict[str, str]:
    paths = (path for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
    return {path.relative_to(ROOT).as_posix(): path.read_text() for path in paths}


def spellings_of_kinds() -> dict[str, str]:
    constants = {name: value for name, value in vars(kinds).items() if isinstance(value, str) and value in KINDS}
    return {f'"{kind}"': kind for kind in TRAITS} | constants | {f"kinds.{name}": constants[name] for name in constants}


def spellings_of_claims() -> dict[str, str]:
    declared = ((path, re.search(r'\nCLAIM = "(.+)"', text)) for path, text in sources().items() if "checker/" in path)
    constants = {f"{Path(path).stem}.CLAIM": match[1] for path, match in declared if match}
    return {f'"{claim}"': claim for claim in CATALOG} | constants


def tables(text: str, spellings: Mapping[str, str]) -> Iterator[int]:
    """Yield the line of each literal collection that has `NAMES_MIN` of the names as its items or keys."""
    if len({name for spelling, name in spellings.items() if spelling in text}) < NAMES_MIN:
        return  # parsing every module would take seconds
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Dict | ast.List | ast.Set | ast.Tuple):
            items = node.keys if isinstance(node, ast.Dict) else node.elts
            simple = (item for item in items if isinstance(item, ast.Constant | ast.Name | ast.Attribute))
            written = {ast.unparse(item).replace("'", '"') for item in simple}
            if len({spellings[one] for one in written & spellings.keys()}) >= NAMES_MIN:
                yield node.lineno


@pytest.mark.parametrize(
    ("spellings", "allowed", "record"),
    [
        (spellings_of_kinds, LISTS_OF_KINDS, "Kind or FaultTraits"),
        (spellings_of_claims, LISTS_OF_CLAIMS, "ClaimRecord"),
    ],
    ids=["kinds", "claims"],
)
def test_no_table_stands_outside_the_records(spellings, allowed, record):
    names = spellings()
    others = {path: text for path, text in sources().items() if not path.startswith(tuple(allowed))}
    found = [f"{path}:{line}" for path, text in others.items() for line in tables(text, names)]
    assert not found, f"derive these from a required field of {record}"


@pytest.mark.parametrize(
    ("spellings", "text", "lines"),
    [
        (spellings_of_kinds, 'X = 1\nY = ("kill", kinds.STOP, PAUSE, "disk-full")', [2]),
        (spellings_of_kinds, 'X = {"kill": 1, "stop": 2, "pause": 3, "loss": 4}', [1]),
        (spellings_of_kinds, 'X = ("kill", KILL, "stop", "pause"), "loss"', []),
        (spellings_of_claims, 'X = [fencing.CLAIM, lost_lock.CLAIM, "ghosts", "order"]', [1]),
    ],
)
def test_a_table_is_found_however_its_names_are_spelled(spellings, text, lines):
    assert list(tables(text, spellings())) == lines


@pytest.mark.parametrize("record", [Kind, FaultTraits, ClaimRecord])
def test_no_decision_has_a_default(record):
    decisions = [field for field in fields(record) if field.kw_only or record is not Kind]  # not a file's syntax
    assert [one.name for one in decisions if (one.default, one.default_factory) != (MISSING, MISSING)] == []


def test_every_kind_of_fault_on_servers_has_an_injector():
    of_servers = {name for name, kind in KINDS.items() if kind.aims in (TargetType.NODES, TargetType.LINKS)}
    # The workload's clients inject the others.
    wanted = {name for name in of_servers if KINDS[name].needs is not Capability.LOSE_REPLIES}
    injected = {injector.kind for injector in built_in(Mock(nodes=["n1"], tiers=()), EXACT)}
    assert wanted - injected == set(), "list an injector in nemesis/faults/registry.py"


def test_the_two_records_of_a_kind_agree_on_whether_it_acts_on_one_request():
    assert set(kinds.MESSAGE_FAULTS) == {name for name, one in TRAITS.items() if one.reach is Reach.REQUEST}


def test_a_kind_refers_only_to_kinds_that_exist():
    assert {other for kind in KINDS.values() for other in (kind.weaker, kind.alike)} - {None} <= set(KINDS)


def test_a_drawn_fault_has_its_required_options_and_no_others():
    for name, kind in KINDS.items():
        drawn = [kind.random.options(random.Random(seed), 1) for seed in range(10) if kind.random]
        drawn += [kind.move.options(random.Random(seed)) for seed in range(10) if kind.move]
        # The search names a command itself.
        required = {option for option, one in kind.parameters.items() if one.required and name != kinds.COMMAND}
        for options in drawn:
            assert required <= options.keys() <= kind.parameters.keys(), f"`random` or `move` of {name}"


def test_the_moves_have_one_order():
    assert [move.rank for move in MOVES.values()] == list(range(1, len(MOVES) + 1))


def test_a_claim_is_provable_exactly_if_the_independent_verifier_knows_it():
    assert {name for name, claim in CATALOG.items() if claim.unprovable is None} == set(verifier.CLAIMS)
