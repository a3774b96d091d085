"""`fencepost serve`: browse findings, releases, and stored and active runs."""

from __future__ import annotations

import secrets
import socket
from pathlib import Path
from typing import Annotated

import typer
import uvicorn

from cluster.address import is_loopback
from fencepost.basics.exits import UserError
from fencepost.commands.app import StoreOption
from fencepost.findings.accepted import load
from fencepost.gates.web.app import create_app

app = typer.Typer()


@app.command()
def serve(
    host: Annotated[str, typer.Option(metavar="ADDRESS", help="The address to listen on.")] = "127.0.0.1",
    port: Annotated[int, typer.Option(min=0, max=65535, help="The port; 0 picks a free one.")] = 7480,
    findings: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Where known bugs are kept. Default: in the store.")
    ] = None,
    accepted: Annotated[Path | None, typer.Option(metavar="FILE", help="A YAML file of accepted bugs.")] = None,
    folder: StoreOption = Path("store"),
) -> None:
    """Browse runs and bugs in a web browser.

    The site is read-only. If --host is not a loopback address, the printed URL contains an access token, which the
    browser remembers.
    """
    if not folder.is_dir():
        raise UserError(f"{folder}: there is no such directory; use --store to name the directory of runs")
    decided = None if accepted is None else load(accepted)
    local = is_loopback(host)
    token = None if local else secrets.token_urlsafe(16)
    try:
        listening = socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    except OSError as problem:
        raise UserError(f"--host {host} --port {port}: {problem.strerror or problem}") from None
    number = listening.getsockname()[1]
    shown = f"[{host}]" if ":" in host else host
    names = [shown, "localhost", "127.0.0.1", "[::1]"] if local else ["*"]
    print(f"http://{shown}:{number}/{f'?token={token}' if token else ''}", flush=True)
    config = uvicorn.Config(
        create_app(folder, findings or folder / "findings", names, token, decided),
        log_level="warning",
        access_log=False,
    )
    uvicorn.Server(config).run(sockets=[listening])
