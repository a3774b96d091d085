"""Options and argument parsers shared by the `lockd` subcommands."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Annotated

import typer

from cluster.address import split_address
from cluster.node.authentication import SECRET_BYTES_MIN
from cluster.node.protocol import NODE_ID
from cluster.quantities import parse_duration_ns


def address(text: str) -> tuple[str, int]:
    found = split_address(text)
    if found is None:
        raise typer.BadParameter(f"{text!r} is not a valid HOST:PORT")
    return found


def milliseconds(text: str) -> int:
    try:
        return round(parse_duration_ns(text) / 1e6)
    except ValueError as problem:
        raise typer.BadParameter(f"{text!r} is not a duration; expected {problem}") from None


def node_id(text: str) -> str:
    if NODE_ID.fullmatch(text) is None:
        raise typer.BadParameter(f"{text!r} is not a valid node name: use 1 to 32 letters, digits, '.', '_' or '-'")
    return text


def peer_addresses(texts: list[str]) -> dict[str, tuple[str, int]]:
    peers: dict[str, tuple[str, int]] = {}
    for text in texts:
        name, equals, at = text.partition("=")
        if not equals:
            raise typer.BadParameter(f"{text!r} is not a valid NAME=HOST:PORT")
        if name in peers:
            raise typer.BadParameter(f"peer {name} is given twice")
        peers[node_id(name)] = address(at)
    return peers


Node = Annotated[str, typer.Option("--node", metavar="HOST:PORT", envvar="LOCKD_NODE", help="The node to contact.")]
SecretFile = Annotated[
    Path | None, typer.Option(help="A file with the cluster's secret; or set LOCKD_SECRET.", dir_okay=False)
]
Json = Annotated[bool, typer.Option("--json", help="Print one JSON object.")]
Timeout = Annotated[str, typer.Option(metavar="DURATION", help="How long to wait for an answer.")]


def secret_in(file: Path | None) -> bytes | None:
    """Return the cluster secret from `file` or LOCKD_SECRET, or None if neither is set."""
    text = os.environ.get("LOCKD_SECRET", "")
    if file is not None:
        try:
            text = file.read_text().strip()
        except (OSError, UnicodeDecodeError) as error:
            raise typer.BadParameter(f"cannot read the secret in {file}: {error}") from error
    if not text and file is None:
        return None
    if len(text.encode()) < SECRET_BYTES_MIN:
        raise typer.BadParameter(f"the secret must be at least {SECRET_BYTES_MIN} bytes long, not {len(text.encode())}")
    return text.encode()
