"""The console script `lockd`: run a node, and use a lock from the shell.

Exit codes: 0 done · 1 refused (held, not held, no leader) · 2 unknown: it may have taken effect, or may still ·
254 bad arguments · 255 the node can't be reached, or had to stop.
"""

from __future__ import annotations

import asyncio
import json
import sys
import traceback
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Annotated, Any, NoReturn, TypeVar

import typer

from cluster.address import join_address
from cluster.cli_common import program
from cluster.node import log_dump
from cluster.node.cli_arguments import (
    Json,
    Node,
    SecretFile,
    Timeout,
    address,
    milliseconds,
    node_id,
    peer_addresses,
    secret_in,
)
from cluster.node.client import Client, Reply, connect
from cluster.node.exits import EXIT_FAILED, EXIT_REFUSED, EXIT_UNKNOWN, EXIT_USAGE, fail, report_json
from cluster.node.serve_command import add_serve
from cluster.node.storage import StorageError

T = TypeVar("T")


EPILOG = "Exit codes: 0 done · 1 refused · 2 unknown · 254 bad arguments · 255 the node can't be reached, or failed."

app = program("lockd", "A replicated lock service with leases and fencing tokens.", EPILOG)
add_serve(app)


@app.command()
def acquire(
    key: str,
    lease: Annotated[str, typer.Option(metavar="DURATION", help="The lock expires after this time.")],
    node: Node = "127.0.0.1:7420",
    wait: Annotated[str, typer.Option(metavar="DURATION", help="How long to wait for the lock.")] = "0s",
    timeout: Timeout = "5s",
    secret_file: SecretFile = None,
    as_json: Json = False,
) -> None:
    """Acquire KEY and print the fencing token."""
    lease_ms, wait_ms = milliseconds(lease), milliseconds(wait)
    reply = _ask(node, timeout, secret_file, lambda client: client.acquire(key, lease_ms, wait_ms))
    _print_reply(reply, as_json, f"{reply.token}", token=reply.token)


@app.command()
def release(
    key: str,
    token: int,
    node: Node = "127.0.0.1:7420",
    timeout: Timeout = "5s",
    secret_file: SecretFile = None,
    as_json: Json = False,
) -> None:
    """Release the lock KEY that was granted with TOKEN."""
    reply = _ask(node, timeout, secret_file, lambda client: client.release(key, token))
    _print_reply(reply, as_json, "released")


@app.command()
def inspect(
    key: str,
    node: Node = "127.0.0.1:7420",
    local: Annotated[bool, typer.Option(help="Read this node's local state, which may be stale.")] = False,
    timeout: Timeout = "5s",
    secret_file: SecretFile = None,
    as_json: Json = False,
) -> None:
    """Print the token that holds KEY, or report that KEY is free."""
    reply = _ask(node, timeout, secret_file, lambda client: client.inspect(key, local=local))
    held = "free" if reply.token is None else f"held under token {reply.token}"
    _print_reply(
        reply, as_json, held + (" (local state, may be stale)" if local else ""), token=reply.token, local=local
    )


@app.command()
def status(
    node: Node = "127.0.0.1:7420", timeout: Timeout = "5s", secret_file: SecretFile = None, as_json: Json = False
) -> None:
    """Print a node's status."""
    found = _ask(node, timeout, secret_file, lambda client: client.status())
    if as_json:
        print(json.dumps(found))
    else:
        for name, value in found.items():
            print(f"{name:12} {value}")


def _dump_app(of: str, text: str) -> None:
    """Register the command `lockd <of> dump DIR`."""
    dumps = typer.Typer(help=f"Inspect a node's {of} on disk.", no_args_is_help=True)
    app.add_typer(dumps, name=of)
    dumps.callback()(lambda: None)

    @dumps.command("dump", help=text)
    def dump_one(data: Annotated[Path, typer.Argument(metavar="DIR", help="The node's data directory.")]) -> None:
        lines = log_dump.log_lines if of == "log" else log_dump.snapshot_lines
        try:
            for line in lines(log_dump.read(data)):
                print(json.dumps(line))
        except StorageError as error:
            fail(str(error))


_dump_app("log", "Print each entry, with the result of applying it, as JSON Lines.")
_dump_app("snapshot", "Print the snapshot and the locks in it, as JSON Lines.")

members_app = typer.Typer(help="List or change the cluster members.", no_args_is_help=True)
app.add_typer(members_app, name="members")


@members_app.command("list")
def list_members(
    node: Node = "127.0.0.1:7420", timeout: Timeout = "5s", secret_file: SecretFile = None, as_json: Json = False
) -> None:
    """Print the members, as the node knows them."""
    members = _ask(node, timeout, secret_file, lambda client: client.status())["members"]
    if as_json:
        print(json.dumps(members))
    else:
        for member in members:
            print(f"{member['id']:12} {member['address']:24} {'voter' if member['voter'] else 'learner'}")


@members_app.command("add")
def add_member(
    member: Annotated[str, typer.Argument(metavar="NAME=HOST:PORT")],
    node: Node = "127.0.0.1:7420",
    timeout: Timeout = "30s",
    secret_file: SecretFile = None,
    as_json: Json = False,
) -> None:
    """Add a node that was started with --join, and wait until it has caught up and is a voter."""
    [(name, (host, port))] = peer_addresses([member]).items()
    reply = _ask(node, timeout, secret_file, lambda client: client.add_member(name, join_address(host, port)))
    _print_reply(reply, as_json, f"{name} is now a voter")


@members_app.command("remove")
def remove_member(
    name: str,
    node: Node = "127.0.0.1:7420",
    timeout: Timeout = "30s",
    secret_file: SecretFile = None,
    as_json: Json = False,
) -> None:
    """Remove a node, which may be the leader. Stop it afterwards."""
    reply = _ask(node, timeout, secret_file, lambda client: client.remove_member(node_id(name)))
    _print_reply(reply, as_json, f"{name} is no longer a member")


@app.command()
def transfer(
    name: str,
    node: Node = "127.0.0.1:7420",
    timeout: Timeout = "5s",
    secret_file: SecretFile = None,
    as_json: Json = False,
) -> None:
    """Ask the leader to hand leadership to node NAME."""
    reply = _ask(node, timeout, secret_file, lambda client: client.move_leadership(node_id(name)))
    _print_reply(reply, as_json, f"leadership transfer to {name} started")


def _ask(node: str, timeout: str, secret_file: Path | None, call: Callable[[Client], Awaitable[T]]) -> T:
    host, port = address(node)
    timeout_s = milliseconds(timeout) / 1000
    secret = secret_in(secret_file)

    async def ask() -> T:
        client = await connect(host, port, timeout_s=timeout_s, secret=secret)
        try:
            return await call(client)
        finally:
            await client.close()

    try:
        return asyncio.run(ask())
    except OSError as error:
        _no_answer(node, error)


def _no_answer(node: str, error: OSError) -> NoReturn:
    fail(f"no answer from {node}: {str(error) or 'timed out'}; is a node running there? (--node, or LOCKD_NODE)")


def _print_reply(reply: Reply, as_json: bool, done: str, **fields: Any) -> None:
    if as_json:
        known = {"outcome": reply.type, "error": reply.error, "leader": reply.leader}
        print(json.dumps({name: value for name, value in known.items() if value is not None} | fields))
    elif reply.type == "ok":
        print(done)
    elif reply.type == "fail":
        print(
            f"lockd: refused: {reply.error}" + (f" (leader: {reply.leader})" if reply.leader else ""), file=sys.stderr
        )
    else:
        under = "" if reply.token is None else f", under token {reply.token}"
        print(f"lockd: outcome unknown ({reply.error}): it may have taken effect{under}, or may still", file=sys.stderr)
    if reply.error is not None and reply.error.startswith("bad-request"):
        raise typer.Exit(EXIT_USAGE)
    raise typer.Exit({"ok": 0, "fail": EXIT_REFUSED, "info": EXIT_UNKNOWN}[reply.type])


def main(commands: typer.Typer = app) -> NoReturn:
    """Run the console script. Exit with 254 on a usage error and 255 on an internal error."""
    command = typer.main.get_command(commands)
    try:
        sys.exit(command.main(standalone_mode=False))
    except typer.Abort:
        sys.exit(130)
    except Exception as error:
        if not hasattr(error, "exit_code") or not hasattr(error, "show"):
            traceback.print_exc()
            sys.exit(report_json(repr(error), EXIT_FAILED))
        error.show()
        sys.exit(report_json(str(error), EXIT_USAGE))
