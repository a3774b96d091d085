"""Lets a proxy read TLS connections, by being the server of the client and a client of the server.

It is only for a server whose certificate no client verifies. Neither side is offered HTTP/2, so both speak HTTP/1.1.
asyncio's own TLS transport cannot be used: it reads ahead while a link is cut, and has no half-closed connections.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import socket
import ssl
import tempfile
from functools import cache

_RECORD_BYTES = 16 * 1024


class Session:
    """One end of a TLS connection. After each call, the caller sends `outgoing()` to the peer."""

    def __init__(self, *, server_side: bool) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        context = server_context() if server_side else client_context()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=server_side)
        #: Whether the peer has announced the end of its data.
        self.ended = False

    async def connect(self, sock: socket.socket) -> None:
        """Complete a client's handshake on `sock`. Raises OSError."""
        loop = asyncio.get_running_loop()
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                self._tls.do_handshake()
                break
            await loop.sock_sendall(sock, self.outgoing())
            if not (received := await loop.sock_recv(sock, _RECORD_BYTES)):
                raise ConnectionResetError("the server closed the connection during the TLS handshake")
            self._incoming.write(received)
        await loop.sock_sendall(sock, self.outgoing())

    def decrypt(self, received: bytes) -> bytes:
        """Return the content of the records that are now complete. Raises SSLError."""
        self._incoming.write(received)
        content = b""
        with contextlib.suppress(ssl.SSLWantReadError):
            with contextlib.suppress(ssl.SSLZeroReturnError):
                while record := self._tls.read(_RECORD_BYTES):
                    content += record
            self.ended = True
        return content

    def encrypt(self, content: bytes) -> None:
        with contextlib.suppress(ssl.SSLError):  # the session is over; a closed socket would drop the data too
            self._tls.write(content)

    def finish(self) -> None:
        """Announce the end of this side's data, without waiting for the peer's."""
        with contextlib.suppress(ssl.SSLError):
            self._tls.unwrap()

    def outgoing(self) -> bytes:
        return self._outgoing.read()


@cache
def client_context() -> ssl.SSLContext:
    """Return a context that accepts any certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


@cache
def server_context() -> ssl.SSLContext:
    """Return a context with a self-signed certificate, whose key lasts as long as this process."""
    from cryptography import x509  # slow to import, and few runs need it
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.hashes import SHA256
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=fencepost-proxy")
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC))
        .not_valid_after(datetime.datetime(2100, 1, 1, tzinfo=datetime.UTC))
        .sign(key, SHA256())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.NamedTemporaryFile(buffering=0) as file:  # `ssl` loads keys only from files
        file.write(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        file.write(certificate.public_bytes(Encoding.PEM))
        context.load_cert_chain(file.name)
    return context
