"""Host key verification and private key loading."""

from __future__ import annotations

import base64
import binascii
import hashlib
import os
from pathlib import Path
from typing import Any

import paramiko
from cryptography.exceptions import UnsupportedAlgorithm
from paramiko.pkey import UnknownKeyType

from cluster.errors import PlaceError
from cluster.places.ssh import known_hosts
from cluster.places.ssh.host_config import SSH_PORT, Host

SYSTEM_KNOWN_HOSTS = Path("/etc/ssh/ssh_known_hosts")

#: The signature algorithms of an ssh-rsa key. Most servers and newer paramiko versions reject the last.
_SIGNATURES = {"ssh-rsa": ("rsa-sha2-512", "rsa-sha2-256", "ssh-rsa")}


class KnownKeys(paramiko.MissingHostKeyPolicy):
    """Rejects unknown host keys or, with `accept_new`, trusts and records them on first use.

    paramiko's own known-hosts list is left empty so that it consults this policy for every host. Its parser fails on
    markers, ignores patterns and compares only one of a host's keys.
    """

    def __init__(self, host: Host, *, accept_new: bool) -> None:
        """Read the host's known keys. Raises PlaceError."""
        self._host = host
        self._accept_new = accept_new
        name, port = (host.host_key_alias, SSH_PORT) if host.host_key_alias else (host.address, host.port)
        self._name = known_hosts.entry_name(name, port)
        try:
            self._known = known_hosts.look_up(name, port, (host.known_hosts, SYSTEM_KNOWN_HOSTS))
        except OSError as problem:
            raise PlaceError(f"{problem.filename}: known host keys can't be read: {problem.strerror}") from problem

    def transport(self, sock: Any, **options: Any) -> paramiko.Transport:
        """Create a transport that prefers the host key types that are already known."""
        transport = paramiko.Transport(sock, **options)
        offers = transport.get_security_options()
        known = [name for kind in self._known.types for name in _SIGNATURES.get(kind, (kind,))]
        offers.key_types = tuple(sorted(offers.key_types, key=lambda name: name not in known))
        return transport

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
        shown = key.asbytes()
        for line in self._known.revoked:
            if line.key == shown:
                raise PlaceError(f"the host key of {self._host} was revoked ({line}): {fingerprint(shown)}")
        if self._known.has(shown):
            return
        if self._known.keys:
            raise self._changed(shown)
        entry = f"{self._name} {key.get_name()} {key.get_base64()}"
        if not self._accept_new:
            why = "is unknown"
            if self._known.authorities:
                why = (
                    f"is covered only by a certificate authority ({self._known.authorities[0]}), and host "
                    "certificates are not supported"
                )
            raise PlaceError(
                f"the host key of {self._host} {why} ({fingerprint(shown)}). If you trust it, add this line to"
                f" {self._host.known_hosts}, or give `doctor` or `run` the option --accept-new-host-keys:\n{entry}"
            )
        add(self._host.known_hosts, entry)

    def _changed(self, shown: bytes) -> PlaceError:
        line = min(self._known.keys, key=lambda line: line.type != _type(shown))
        return PlaceError(
            f"the host key of {self._host} has changed: expected {fingerprint(line.key)} ({line}), got "
            f"{fingerprint(shown)}. This could be a man-in-the-middle attack. If the host was reinstalled, remove the "
            f"old key: ssh-keygen -f {line.path} -R '{self._name}'"
        )


def private(path: Path) -> tuple[paramiko.PKey | None, str]:
    """Load a private key, falling back to the SSH agent's copy. Return (key, "") or (None, why an agent is needed).
    Raises PlaceError, or SSHException if the agent fails."""
    if path.suffix == ".pub":  # as in OpenSSH, it selects one of the agent's keys
        held = _held(path)
        return held, "" if held else "is a public key, whose private key no agent has"
    try:
        return paramiko.PKey.from_path(path), ""
    except TypeError:
        why = "has a passphrase"
    except UnsupportedAlgorithm as problem:  # such as ed25519-sk, whose secret is in a security key
        why = f"cannot be used from its file alone ({problem})"
    except (OSError, ValueError, paramiko.SSHException, UnknownKeyType) as problem:
        raise PlaceError(f"{path} can't be read as a private key: {problem}") from problem
    held = _held(path)
    return held, "" if held else why


def _held(path: Path) -> paramiko.PKey | None:
    """Return the SSH agent's copy of the private key in `path`, or None.

    The key is recognized by its public part, which the file stores unencrypted. Trying all of the agent's keys instead
    could exceed the server's limit on login attempts.
    """
    try:
        text = path.read_bytes()
        content = base64.b64decode(b"".join(text.split()[1:2] if path.suffix == ".pub" else text.splitlines()[1:-1]))
    except binascii.Error:  # an older format without the public key
        return None
    return next((key for key in paramiko.Agent().get_keys() if key.asbytes() in content), None)


def add(path: Path, line: str) -> None:
    """Append a line to a known_hosts file. Raises PlaceError."""
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        before = path.read_bytes() if path.exists() else b""
        file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        try:
            os.write(file, (b"" if before.endswith(b"\n") or not before else b"\n") + line.encode() + b"\n")
        finally:
            os.close(file)
    except OSError as problem:
        raise PlaceError(f"{path}: the host key could not be added: {problem.strerror}") from problem


def fingerprint(key: bytes) -> str:
    """Return the key's type and its fingerprint as `ssh-keygen -l` prints it."""
    digest = base64.b64encode(hashlib.sha256(key).digest()).decode().rstrip("=")
    return f"{_type(key)} SHA256:{digest}"


def _type(key: bytes) -> str:
    """Return the key type, which is the first length-prefixed field."""
    return key[4 : 4 + int.from_bytes(key[:4], "big")].decode(errors="replace")
