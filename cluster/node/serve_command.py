"""`lockd serve`, which runs a node in the foreground. Mutants and faulty-disk nodes reuse the command."""

from __future__ import annotations

import asyncio
import logging
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer

from cluster.address import is_loopback
from cluster.node.cli_arguments import SecretFile, address, node_id, peer_addresses, secret_in
from cluster.node.clock import ClockFileError, FileClock
from cluster.node.config import Config
from cluster.node.core import Core
from cluster.node.exits import fail
from cluster.node.server import NodeFailedError, Server
from cluster.node.snapshots import SNAPSHOT_EVERY
from cluster.node.storage import Storage, StorageError


def add_serve(to: typer.Typer, core_type: type[Core] = Core, storage_type: type[Storage] = Storage) -> None:
    """Register the `serve` command, which builds its node from `parts()`."""

    @to.command()
    def serve(
        id: Annotated[str, typer.Option(metavar="NAME", help="This node's name.")],
        listen: Annotated[str, typer.Option(metavar="HOST:PORT", help="Where clients and peers connect.")],
        data: Annotated[Path, typer.Option(metavar="DIR", help="This node's data directory.", file_okay=False)],
        peer: Annotated[
            list[str] | None,
            typer.Option(metavar="NAME=HOST:PORT", help="Another node and its address. Repeat for each."),
        ] = None,
        join: Annotated[bool, typer.Option(help="Wait to be added to the peers' cluster.")] = False,
        advertise: Annotated[
            str, typer.Option(metavar="HOST:PORT", help="The address for peers to use, if different from --listen.")
        ] = "",
        cluster: Annotated[
            str, typer.Option(metavar="NAME", help="The cluster's name, the same on all nodes.")
        ] = "lockd",
        snapshot_every: Annotated[
            int, typer.Option(min=2, envvar="LOCKD_SNAPSHOT_EVERY", help="Log entries between two snapshots.")
        ] = SNAPSHOT_EVERY,
        clock_file: Annotated[
            Path | None,
            typer.Option(metavar="FILE", help="For tests: read the clock's offset and rate from this file."),
        ] = None,
        applied: Annotated[
            Path | None,
            typer.Option(metavar="FILE", dir_okay=False, help="For tests: log applied entries to this file."),
        ] = None,
        admin: Annotated[
            str, typer.Option(metavar="HOST:PORT", help="Serve /metrics, /health and /status over HTTP here.")
        ] = "",
        secret_file: SecretFile = None,
        insecure: Annotated[
            bool, typer.Option(help="Run without authentication. Requires a loopback address.")
        ] = False,
        secluded: Annotated[
            bool, typer.Option(help="For tests: treat an isolated --listen address as a loopback address.")
        ] = False,
        log_level: Annotated[str, typer.Option(help="debug, info, warning or error.")] = "info",
    ) -> None:
        """Run a node in the foreground, until SIGTERM."""
        level = logging.getLevelNamesMapping().get(log_level.upper())
        if level is None:
            raise typer.BadParameter(f"{log_level!r} is not a log level; use debug, info, warning or error")
        logging.basicConfig(
            level=level, stream=sys.stderr, format="%(asctime)s.%(msecs)03d %(levelname)s %(message)s",
            datefmt="%Y-%m-%dT%H:%M:%S",
        )  # fmt: skip
        host, port = address(listen)
        peers = peer_addresses(peer or [])
        if node_id(id) in peers:
            raise typer.BadParameter(f"--peer names this node itself ({id}); list only the other nodes")
        if advertise:
            address(advertise)
        secret = secret_in(secret_file)
        if insecure == (secret is not None):
            raise typer.BadParameter(
                "pass either the cluster's secret (--secret-file or LOCKD_SECRET) or --insecure, but not both"
            )
        if insecure and not (secluded or is_loopback(host)):
            raise typer.BadParameter(f"--insecure needs a loopback address, not {host}; use a secret instead")
        config = Config(
            id=id,
            host=host,
            port=port,
            peers=peers,
            data=data,
            cluster=cluster,
            join=join,
            advertise=advertise,
            snapshot_every=snapshot_every,
            admin=address(admin) if admin else None,
            secret=secret,
            applied=applied,
        )
        try:
            clock = time.monotonic_ns if clock_file is None else FileClock(clock_file)
            server = _server(config, core_type, storage_type, clock)
            asyncio.run(server.run())
        except (StorageError, NodeFailedError, ClockFileError) as error:
            fail(str(error))
        except OSError as error:
            fail(f"cannot listen on {listen}: {error.strerror or error}; is another node running there?")


def _server(config: Config, core_type: type[Core], storage_type: type[Storage], clock: Callable[[], int]) -> Server:
    try:
        return Server(config, core_type=core_type, storage_type=storage_type, clock=clock)
    except OSError as error:
        fail(f"cannot write to {config.applied}: {error.strerror or error}")
