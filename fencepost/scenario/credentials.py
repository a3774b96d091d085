"""Reads and resolves a scenario's credentials: `auth`, `tls` and the URLs in `servers`.

A scenario is copied into run directories, findings and audits, so it holds only references to secrets: `$VARIABLE` or a
file's path. They are resolved when needed, and no message repeats them.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import parse_qsl, quote, unquote, urlsplit

from cluster import redaction
from cluster.address import split_address
from cluster.systems.base import Address
from cluster.systems.credentials import Access, Tls, tls_context
from cluster.systems.server import Server
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.yaml_decoding import text_of
from fencepost.scenario.syntax.yaml_document import InvalidValueError, Item

A_SERVER = "HOST:PORT, such as 127.0.0.1:6379, or a URL, such as redis://:$PASSWORD@127.0.0.1:6379/0"
A_REFERENCE = "$VARIABLE, or `password_file` in `auth`, because scenarios are copied into stored runs"

VARIABLE = re.compile(r"\$(?:\{(\w+)\}|(\w+))")
_TLS_SCHEMES = ("rediss", "valkeys", "https", "grpcs", "tls", "ssl")


@dataclass(frozen=True, slots=True)
class Auth:
    user: str | None = None
    #: A reference, such as $REDIS_PASSWORD.
    password: str | None = None
    password_file: str | None = None


class CredentialError(ValueError):
    def __init__(self, field: str, found: str, remedy: str) -> None:
        super().__init__(f"{field}: found {found}; expected {remedy}")
        self.field, self.found, self.remedy = field, found, remedy


def read_auth(item: Item, folder: Path) -> Auth:
    def reference(password: Item) -> str:
        if not VARIABLE.fullmatch(text := password.text(A_REFERENCE)):
            raise InvalidValueError("a literal password", A_REFERENCE)
        return text

    if not item.is_mapping():
        raise InvalidValueError("no fields", "{user: NAME, password: $VARIABLE} or {password_file: PATH}")
    fields = item.fields(("user", "password", "password_file"))
    if "password" in fields and "password_file" in fields:
        raise InvalidValueError("both password and password_file", "one of them")
    user = fields.get("user", value_parsers.text("a user name"), None)
    return Auth(
        user, fields.get("password", reference, None), fields.get("password_file", value_parsers.path(folder), None)
    )


def read_tls(item: Item, folder: Path) -> Tls | None:
    if not item.is_mapping():
        return Tls() if item.boolean() else None
    fields = item.fields(("ca", "cert", "key", "name"))
    if "key" in fields and "cert" not in fields:
        raise InvalidValueError("`key` without `cert`", "both fields")
    ca, cert, key = (fields.get(name, value_parsers.path(folder), None) for name in ("ca", "cert", "key"))
    return Tls(ca, cert, key, fields.get("name", value_parsers.text("the name in the server's certificate"), None))


def read_server(item: Item) -> str:
    """Read one entry of `servers`: HOST:PORT or a URL. Raises InvalidValueError.

    URLs are checked later, by `resolve`, so that a stored run can be read without the variables that they refer to.
    """
    text = item.text(A_SERVER)
    if not _is_url(text) and split_address(text) is None:
        raise InvalidValueError(item.found(), A_SERVER)
    return text


def resolve(servers: Sequence[str], auth: Auth, tls: Tls | None, system: object) -> tuple[list[Address], Access]:
    """Return the servers' addresses and the credentials, and register the run's secrets for redaction.

    `auth` and `tls` override the credentials and TLS settings in the URLs of `servers`. Raises CredentialError.
    """
    redaction.register_environment()
    server = system if isinstance(system, Server) else Server()
    parsed = [_server(text, f"servers[{position}]", server.usual_port) for position, text in enumerate(servers)]
    from_urls = {access for _, access in parsed} - {Access()}
    if len(from_urls) > 1:
        raise CredentialError("servers", "URLs that differ in more than host and port", "the same login for all")
    access = from_urls.pop() if from_urls else Access(own_servers=not servers)
    password, tls = _password(auth) or access.password, tls or access.tls
    redaction.register(password or "")
    if tls is not None:
        _check(tls)
        if tls.name is None and len({address.host for address, _ in parsed}) == 1:
            tls = replace(tls, name=parsed[0][0].host)  # clients may be given a proxy's address instead
    scheme = server.schemes[tls is not None] if access.scheme in (None, *server.schemes) else access.scheme
    user = _expand(auth.user, "auth.user") if auth.user else access.user
    return [address for address, _ in parsed], replace(access, user=user, password=password, tls=tls, scheme=scheme)


def _is_url(text: str) -> bool:
    return re.search("[/@$]", text) is not None


def _server(written: str, field: str, usual_port: int | None) -> tuple[Address, Access]:
    if not _is_url(written) and (plain := split_address(written)) is not None:
        return Address(*plain), Access()
    scheme, _, rest = written.partition("://") if "://" in written else ("", "", written)
    login, at, location = rest.rpartition("@")
    # A NATS URL has its token in the place of the user.
    secret = login if scheme == "nats" and ":" not in login else login.partition(":")[2]
    if any(one and not VARIABLE.fullmatch(one) for one in (secret, _query_password(location.partition("?")[2]))):
        raise CredentialError(field, "a URL with a literal password", A_REFERENCE)
    location, mark, query = location.partition("?")
    text = (
        _expand(login, field, escape=True) + at + _expand(location, field) + mark + _expand(query, field, escape=True)
    )
    try:
        url = urlsplit(f"{scheme}://{text}" if scheme else text if "://" in text else f"//{text}")
        host, port = url.hostname, url.port or usual_port
    except ValueError:
        host = port = None
    if not host or not port:
        raise CredentialError(field, "a URL without a valid host and port", A_SERVER)
    redaction.register(url.password or "")
    user, password = unquote(url.username or ""), unquote(url.password or "") or _query_password(url.query)
    if url.scheme == "nats" and not password:
        user, password = "", user
    tls = Tls() if url.scheme in _TLS_SCHEMES or re.search("sslmode=(require|verify)", url.query) else None
    database = unquote(url.path.strip("/")) or None
    access = Access(user or None, password or None, tls, False, url.scheme or None, database, url.query)
    return Address(host, port), access


def _query_password(query: str) -> str:
    return dict(parse_qsl(query)).get("password", "")


def _expand(text: str, field: str, *, escape: bool = False) -> str:
    def value(match: re.Match[str]) -> str:
        if not (found := os.environ.get(name := match[1] or match[2])):
            raise CredentialError(field, f"${name}, which is unset or empty", "the variable to be set")
        return quote(found, safe="") if escape else found

    return VARIABLE.sub(value, text)


def _password(auth: Auth) -> str | None:
    if auth.password_file is None:
        return auth.password and _expand(auth.password, "auth.password")
    try:
        password, reason = text_of(Path(auth.password_file).read_bytes(), auth.password_file).rstrip("\r\n"), "empty"
    except (OSError, UnicodeError) as problem:
        password, reason = "", getattr(problem, "strerror", "not text")
    if not password:
        raise CredentialError("auth.password_file", f"{auth.password_file} ({reason})", "a file with the password")
    return password


def _check(tls: Tls) -> None:
    for name, path in (("ca", tls.ca), ("cert", tls.cert), ("key", tls.key)):
        if path is not None and not os.path.isfile(path):
            raise CredentialError(f"tls.{name}", f"no file {path}", "the path of a PEM file")
    try:
        tls_context(tls, check_name=True)
    except OSError as problem:
        remedy = "PEM files, with an unencrypted key that matches the certificate"
        raise CredentialError("tls", f"unusable files ({problem})", remedy) from None
