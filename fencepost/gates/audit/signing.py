"""SSH signatures of an audit's statement: a detached one, and one in a DSSE envelope as in-toto specifies."""

from __future__ import annotations

import subprocess
import tempfile
from pathlib import Path

import msgspec

from fencepost.basics.audit_folder import STATEMENT
from fencepost.basics.exits import UserError
from fencepost.gates.audit.checksums import ENVELOPE, SIGNATURE

#: Keeps a signature that was made for another purpose from being accepted.
NAMESPACE = "fencepost-audit"
PAYLOAD_TYPE = "application/vnd.in-toto+json"


class _Signature(msgspec.Struct):
    keyid: str
    sig: bytes


class _Envelope(msgspec.Struct, rename="camel"):
    """A DSSE envelope. msgspec encodes bytes as base64, which is what DSSE requires."""

    payload_type: str
    payload: bytes
    signatures: list[_Signature]


def sign(folder: Path, key: Path) -> None:
    """Sign the audit's statement with `key`, as a detached signature and in a DSSE envelope. Raises UserError."""
    statement = (folder / STATEMENT).read_bytes()
    with tempfile.TemporaryDirectory() as scratch:
        encoded = Path(scratch, "encoded")
        encoded.write_bytes(_pre_authentication_encoding(statement))
        # One call signs both files, so that a passphrase is requested once.
        _ssh_keygen(["sign", "-f", key, "-n", NAMESPACE, folder / STATEMENT, encoded], "the statement cannot be signed")
        signature = encoded.with_suffix(".sig").read_bytes()
        keyid = _verify(ENVELOPE, encoded.read_bytes(), signature, None, None)
    envelope = _Envelope(PAYLOAD_TYPE, statement, [_Signature(keyid, signature)])
    (folder / ENVELOPE).write_bytes(msgspec.json.encode(envelope) + b"\n")


def signer(folder: Path, signers: Path | None, identity: str | None) -> str | None:
    """Verify the signatures and return the key's fingerprint, or None if there are none. Raises UserError.

    Without `signers`, a file in SSH's allowed signers format, a valid signature by any key is accepted.
    """
    statement = (folder / STATEMENT).read_bytes()
    keys = set()
    if (folder / SIGNATURE).exists():
        keys.add(_verify(SIGNATURE, statement, (folder / SIGNATURE).read_bytes(), signers, identity))
    if (folder / ENVELOPE).exists():
        try:
            envelope = msgspec.json.decode((folder / ENVELOPE).read_bytes(), type=_Envelope)
        except (msgspec.DecodeError, UnicodeError) as problem:
            raise UserError(f"{ENVELOPE} is not a DSSE envelope: {problem}") from None
        if (envelope.payload_type, envelope.payload) != (PAYLOAD_TYPE, statement) or not envelope.signatures:
            raise UserError(f"{ENVELOPE} is not a signed copy of {STATEMENT}")
        for one in envelope.signatures:
            keys |= {one.keyid, _verify(ENVELOPE, _pre_authentication_encoding(statement), one.sig, signers, identity)}
    if len(keys) > 1:
        raise UserError(f"the signatures name different keys: {', '.join(sorted(keys))}")
    if not keys and signers is not None:
        raise UserError(f"{SIGNATURE}: is missing")
    return next(iter(keys), None)


def _pre_authentication_encoding(payload: bytes) -> bytes:
    return b"DSSEv1 %d %b %d %b" % (len(PAYLOAD_TYPE), PAYLOAD_TYPE.encode(), len(payload), payload)


def _verify(name: str, content: bytes, signature: bytes, signers: Path | None, identity: str | None) -> str:
    mode = ["check-novalidate"] if signers is None else ["verify", "-f", str(signers), "-I", str(identity)]
    failure = f"{name}: is not a valid signature" + ("" if signers is None else f" by {identity}")
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        file.write(signature)
        output = _ssh_keygen([*mode, "-n", NAMESPACE, "-s", file.name], failure, content)
    return output.split()[-1]


def _ssh_keygen(arguments: list[str | Path], failure: str, content: bytes | None = None) -> str:
    try:
        done = subprocess.run(["ssh-keygen", "-Y", *arguments], input=content, capture_output=True, check=False)
    except FileNotFoundError:
        raise UserError("signatures need ssh-keygen; install the OpenSSH client") from None
    if done.returncode:
        raise UserError(f"{failure}: {(done.stderr or done.stdout).decode(errors='replace').strip()}")
    return done.stdout.decode(errors="replace")
