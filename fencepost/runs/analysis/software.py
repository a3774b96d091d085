"""Names the client and the server of a stored run or test, with their versions."""

from __future__ import annotations

from cluster.code_identity import without_aliases
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import bug_entry
from fencepost.runs.provenance import containers

_OF_SERVERS = ("image", "server")


def has_server(folder: RunFolder) -> bool:
    """Return False for a file lock, whose node only provides a directory."""
    return folder.section("system").get("name") != "files"


def tested(folder: RunFolder) -> str:
    """Return the text of `Tested`, with the revision of the code under test; nothing if that was not recorded."""
    return " on ".join(filter(None, _names(folder, with_revision=True)))


def beside(named: str, folder: RunFolder) -> str:
    """Return the client's package and the server in parentheses, as far as `named` lacks their versions."""
    parts = without_aliases(folder.components())
    client = [part for part in parts if part.kind not in _OF_SERVERS and part.version][:1]
    server = [part for part in parts if part.kind in _OF_SERVERS and has_server(folder)][:1]
    roles = [*(("client", part) for part in client), *(("server", part) for part in server)]
    missing = [f"{role}: {part.release}" for role, part in roles if part.release not in named]
    return f" ({', '.join(missing)})" if missing else ""


def in_title(folder: RunFolder, at_fault: str) -> str:
    """Return the client and the server. The one at fault comes first, or else the one under test."""
    subject = folder.subject()
    client, server = _names(folder, with_revision=False)
    if server and any(containers.host_mounts(folder)):  # the image may be only the runtime of the user's own server
        server += " with mounted files"
    if subject is None or not client or not server:
        return client or server
    is_shipped = subject.kind == "file" and folder.section("library").get("shipped")
    is_of_server = at_fault == bug_entry.SERVER if at_fault else subject.kind in _OF_SERVERS or is_shipped
    return f"{server}, through {client}" if is_of_server else f"{client}, on {server}"


def _names(folder: RunFolder, *, with_revision: bool) -> tuple[str, str]:
    """Return the client and the server. A system's own client has no name."""
    subject, library = folder.subject(), folder.section("library")
    if subject is None:
        return "", ""
    named = subject.label if with_revision else subject.release
    if not library:
        return "", named
    adapter, parts = str(library.get("name")), without_aliases(folder.components())
    if subject.kind in _OF_SERVERS:
        package = next((part.release for part in parts if part.kind == "package"), None)
        return f"{adapter} with {package}" if package else adapter, named * has_server(folder)
    if subject.kind == "package" and library.get("shipped") is False:
        named = f"{adapter} with {named}"  # the package may only be the driver of the user's own lock
    servers = (part.release for part in parts if part.kind in _OF_SERVERS)
    return named, next(servers, str(folder.section("system").get("version") or "")) if has_server(folder) else ""
