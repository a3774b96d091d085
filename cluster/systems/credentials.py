"""Credentials and TLS settings for a protected server, used by the harness's probes and passed to adapters."""

from __future__ import annotations

import functools
import ssl
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from cluster.systems.base import Address


@dataclass(frozen=True, slots=True)
class Tls:
    """TLS settings. `ca`, `cert` and `key` are paths of PEM files; `name` must appear in the server's certificate."""

    ca: str | None = None
    cert: str | None = None
    key: str | None = None
    name: str | None = None


@functools.cache
def tls_context(tls: Tls, *, check_name: bool) -> ssl.SSLContext:
    """Return a client context that verifies the certificate chain. Raises OSError for unusable files."""
    context = ssl.create_default_context(cafile=tls.ca)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 would reject most hand-made test authorities
    context.check_hostname = check_name
    if tls.cert is not None:
        context.load_cert_chain(tls.cert, tls.key, password="")  # never prompt on the terminal
    return context


@dataclass(frozen=True, slots=True)
class Access:
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    tls: Tls | None = None
    #: The run started the servers, at addresses that no certificate can name in advance.
    own_servers: bool = False
    #: From a URL in `servers:`.
    scheme: str | None = None
    database: str | None = None
    query: str = field(default="", repr=False)

    def for_adapter(self, address: Address) -> dict[str, Any]:
        """Return the credential and TLS fields of an adapter's `server` argument."""
        tls = self.tls or Tls()
        files = {"tls_ca": tls.ca, "tls_cert": tls.cert, "tls_key": tls.key, "tls_name": tls.name}
        login = {"user": self.user, "password": self.password, "database": self.database}
        return {"url": self.url(address), **login, "tls": self.tls is not None, **files}

    def url(self, address: Address) -> str:
        login = quote(self.user or "", safe="") + (f":{quote(self.password, safe='')}" if self.password else "")
        path = f"/{quote(self.database)}" if self.database else ""
        return f"{self.scheme or 'tcp'}://{login}{'@' * bool(login)}{address}{path}{'?' * bool(self.query)}{self.query}"
