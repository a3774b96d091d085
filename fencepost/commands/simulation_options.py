"""Options and argument parsing shared by the search commands."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

import typer

from cluster import mutants
from cluster.quantities import parse_duration_ns
from fencepost.basics.exits import UserError
from fencepost.scenario import Scenario
from fencepost.workers import worker_pools
from fencepost.workers.worker_pools import Engine

JobsOption = Annotated[
    int | None,
    typer.Option("--jobs", "-j", min=1, metavar="N", help="The number of worker processes. Default: one per core."),
]

EngineOption = Annotated[
    str | None,
    typer.Option("--engine", metavar="ADDRESS", help="Run on a Dask cluster: dask://HOST:PORT of its scheduler."),
]


def engine_named(name: str | None, jobs: int | None) -> Engine:
    try:
        return worker_pools.named(name, jobs)
    except worker_pools.EngineError as problem:
        raise UserError(f"--engine: {problem}") from None


def with_mutant(scenario: Scenario, mutant: str | None) -> Scenario:
    """Return the scenario with `mutant`, a deliberately broken lockd, as its system; unchanged if it is None.

    Raises UserError.
    """
    if mutant is None:
        return scenario
    known_mutant(mutant)
    if scenario.system != "lockd":
        raise UserError(f"{scenario.name} tests {scenario.system}; only lockd has mutants")
    return replace(scenario, mutant=mutant)


def known_mutant(name: str) -> None:
    if name not in mutants.names():
        raise UserError(f"no mutant {name!r}; expected one of {', '.join(sorted(mutants.names()))}")


def seconds(option: str, text: str) -> float:
    try:
        return parse_duration_ns(text) / 1e9
    except ValueError as problem:
        raise UserError(f"{option}: found {text!r}; expected {problem}") from None
