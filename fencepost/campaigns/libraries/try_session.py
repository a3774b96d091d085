"""Starts the servers and a few library clients for `fencepost try`."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import replace

from cluster import registry, systems
from cluster.errors import PlaceError
from cluster.libraries.clients import LibraryClients
from cluster.places.base import Place
from cluster.systems.server import missing
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries.adapter_checks import CLIENTS, first_lease_s
from fencepost.runs import host_turn
from fencepost.runs.analysis import record
from fencepost.runs.service_under_test import Service
from fencepost.runs.time_budgets import NotReadyError, PhaseError
from fencepost.scenario import Scenario, adapters, container_fields


@contextlib.asynccontextmanager
async def open_session(
    scenario: Scenario, folder: RunFolder, say: Callable[[str], object]
) -> AsyncIterator[tuple[Place, LibraryClients]]:
    """Start the scenario's servers, yield them with connected clients, and stop them afterwards.

    Raises PlaceError, InstallError, and UserError if the user's own servers do not come up.
    """
    record.write(folder, scenario)  # it tells `gc` that the directory is in use
    adapters.environment(scenario, say)
    container_fields.provide(scenario, say)
    if not scenario.is_deployed:
        system = systems.create(scenario.system)
        if (lacking := missing(system)) is not None:
            raise PlaceError(lacking)
    adapter = adapters.for_scenario(scenario)
    assert adapter is not None
    workload = replace(scenario.workload, clients=len(CLIENTS), lease_ms=round(first_lease_s(adapter) * 1000))
    with host_turn.taken(scenario, say):
        async with _started(replace(scenario, workload=workload), folder, say) as session:
            yield session


@contextlib.asynccontextmanager
async def _started(
    scenario: Scenario, folder: RunFolder, say: Callable[[str], object]
) -> AsyncIterator[tuple[Place, LibraryClients]]:
    service = Service(scenario, folder)
    try:
        if scenario.on_hosts:
            say(f"starting {service.version()}")
        else:
            say(f"starting {scenario.system if scenario.deployment is None else ', '.join(scenario.node_names())}")
        await service.start()
        assert service.clients.processes is not None
        for notice in service.notices:
            say(notice)
        yield service.place, service.clients.processes
    except PhaseError as problem:
        is_users = scenario.is_deployed or registry.is_own(scenario.system)
        if is_users and isinstance(problem, NotReadyError):
            raise UserError(str(problem)) from problem
        raise PlaceError(str(problem)) from problem
    finally:
        for message in await service.close():
            say(message)
