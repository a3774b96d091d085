"""Options and argument parsing shared by the commands that run or search."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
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
MutantOption = Annotated[
    str | None, typer.Option(metavar="NAME", help="Test this mutant, a lockd with a deliberate bug.")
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


@contextlib.contextmanager
def connected(address: str | None) -> Iterator[worker_pools.DaskPool | None]:
    """Yield the Dask workers at the address of `--engine`; None for this machine. Raises UserError."""
    try:
        engine = worker_pools.named(address)
        pool = engine.open() if isinstance(engine, worker_pools.Dask) else None
    except worker_pools.EngineError as problem:
        raise UserError(f"--engine: {problem}") from None
    with pool or contextlib.nullcontext():
        yield pool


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


def seconds(text: str | None) -> float | None:
    """Return the value of `--for`, if it is given. Raises UserError."""
    return None if text is None else duration_ns("--for", text) / 1e9


def duration_ns(option: str, text: str) -> int:
    """Parse the value of an option. Raises UserError."""
    try:
        return parse_duration_ns(text)
    except ValueError as problem:
        raise UserError(f"{option}: found {text!r}; expected {problem}") from None
