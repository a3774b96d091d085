"""Starts a server and a few library clients for `fencepost try`."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from cluster import places, systems, venvs
from cluster.errors import PlaceError
from cluster.libraries import program_adapter
from cluster.libraries.adapter_metadata import Adapter
from cluster.libraries.clients import LibraryClients, Server
from cluster.places.base import CutsClients
from cluster.readiness import await_ready
from cluster.systems.base import client_nodes, node_counts
from cluster.systems.server import access_of, missing
from fencepost.libraries.adapter_checks import SHORT_LEASE_S

READY_BUDGET_S = 60.0


@contextlib.asynccontextmanager
async def open_session(
    library: Adapter, system_name: str, folder: Path, clients: tuple[str, ...], say: Callable[[str], object]
) -> AsyncIterator[LibraryClients]:
    """Start the system's smallest local cluster, yield connected clients, and stop everything afterwards.

    Raises PlaceError, UnknownNameError, InstallError.
    """
    if library.program is not None:
        program_adapter.prepare(library.program, say)
    python = venvs.build(library.packages, say, python=library.python).python
    system = systems.create(system_name)
    if (lacking := missing(system)) is not None:
        raise PlaceError(lacking)
    place = places.create("local", system, places.node_names(node_counts(system).least), folder, seed=0)
    running = LibraryClients(library, python, folder)
    try:
        say(f"starting {system_name}")
        await place.start()
        readiness = await await_ready(place, place.nodes, READY_BUDGET_S)
        if not readiness.complete:
            raise PlaceError(f"{system_name} did not become ready: {readiness.describe()}")
        addresses = {
            node: place.client_address(node) if isinstance(place, CutsClients) else place.address(node)
            for node in place.nodes
        }
        node = client_nodes(system, place.nodes)[0]
        await running.start(dict.fromkeys(clients, Server(node, addresses, SHORT_LEASE_S, access_of(system))), place)
        yield running
    finally:
        try:
            await running.close()
        finally:
            await place.close()
