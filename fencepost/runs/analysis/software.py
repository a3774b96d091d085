"""Names the client and the server of a stored run or test, with their versions."""

from __future__ import annotations

from cluster.code_identity import Subject, without_aliases
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import bug_entry
from fencepost.runs.provenance import containers
from fencepost.scenario import program_adapter_file

_OF_SERVERS = ("image", "server")


def has_server(folder: RunFolder) -> bool:
    """Return False for a file lock, whose node only provides a directory."""
    return folder.section("system").get("name") != "files"


def tested(folder: RunFolder) -> str:
    """Return the text of `Tested`, with the revision of the code under test; nothing if that was not recorded."""
    return " on ".join(filter(None, _names(folder, with_revision=True)))


def beside(named: str, folder: RunFolder) -> str:
    """Return the client's package and the server in parentheses, as far as `named` lacks their versions."""
    clients, servers = _sides(folder)
    client = [part for part in clients if part.version][:1]
    server = servers[:1] if has_server(folder) else []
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
    is_of_server = at_fault == bug_entry.SERVER if at_fault else _is_of_server(subject, folder) or is_shipped
    return f"{server}, through {client}" if is_of_server else f"{client}, on {server}"


def _names(folder: RunFolder, *, with_revision: bool) -> tuple[str, str]:
    """Return the client and the server. A system's own client has no name."""
    subject, library = folder.subject(), folder.section("library")
    if subject is None:
        return "", ""
    named = subject.label if with_revision else subject.release
    if not library:
        return "", named
    adapter, (clients, servers) = str(library.get("name")), _sides(folder)
    if _is_of_server(subject, folder):
        package = next((part.release for part in clients if part.kind in ("package", "program")), None)
        return f"{adapter} with {package}" if package else adapter, named * has_server(folder)
    if subject.kind == "package" and library.get("shipped") is False:
        named = f"{adapter} with {named}"  # the package may only be the driver of the user's own lock
    server = servers[0].release if servers else str(folder.section("system").get("version") or "")
    return named, server * has_server(folder)


def _sides(folder: RunFolder) -> tuple[list[Subject], list[Subject]]:
    """Return the components of the client, and those of the server."""
    parts = without_aliases(folder.components())
    servers = [part for part in parts if _is_of_server(part, folder)]
    return [part for part in parts if part not in servers], servers


def _is_of_server(part: Subject, folder: RunFolder) -> bool:
    """Return whether a component is the server's. A program is the user's build of it, or a YAML adapter's client."""
    if part.kind != "program":
        return part.kind in _OF_SERVERS
    if not str(folder.section("library").get("adapter")).lower().endswith(program_adapter_file.SUFFIXES):
        return True
    programs = [one for one in folder.components() if one.kind == "program"]
    reported = folder.section("system").get("version")
    return len(programs) > 1 and part == next((one for one in programs if reported in (one.version, one.release)), None)
