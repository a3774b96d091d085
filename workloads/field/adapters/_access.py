"""Converts a scenario's `auth` and `tls` settings to the arguments that client libraries expect."""

import contextlib
import ssl
import tempfile
from pathlib import Path
from urllib.parse import quote, urlencode


def tls_context(server):
    """Return the SSL context for connecting to the server, or None without TLS.

    With a private certificate authority only the chain is verified, because no certificate names the address of a
    container or a proxy.
    """
    if not server.tls:
        return None
    context = ssl.create_default_context(cafile=server.tls_ca)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 would reject most hand-made authorities
    context.check_hostname = not server.tls_ca
    if server.tls_cert:
        context.load_cert_chain(server.tls_cert, server.tls_key)
    return context


def redis_options(server):
    """Return redis-py's connection arguments, omitting unneeded ones because old versions lack some."""
    database = None if server.database == "0" else server.database  # a cluster client rejects even the default
    options = {"db": database, "username": server.user, "password": server.password}
    if server.tls:
        options.update(ssl=True, ssl_ca_certs=server.tls_ca, ssl_check_hostname=not server.tls_ca)
        options.update(ssl_certfile=server.tls_cert, ssl_keyfile=server.tls_key)
    return _given(options)


def redis_url(server):
    options = redis_options(server)
    scheme, database = "rediss" if options.pop("ssl", False) else "redis", options.pop("db", 0)
    return f"{scheme}://{server.host}:{server.port}/{database}{_query(options)}"


def postgresql_options(server):
    options = {"host": server.host, "port": server.port, "dbname": server.database or "postgres"}
    options.update(user=server.user or "postgres", password=server.password)
    if server.tls:
        options.update(sslmode="verify-ca" if server.tls_ca else "verify-full", sslrootcert=server.tls_ca or "system")
        options.update(sslcert=server.tls_cert, sslkey=server.tls_key)
    return options


def postgresql_url(server):
    """Return a SQLAlchemy URL for psycopg."""
    return f"postgresql+psycopg://{_query(postgresql_options(server))}"


def mysql_options(server):
    """Return the arguments of Connector/Python's `connect`."""
    options = {"host": server.host, "port": server.port, "user": server.user or "root", "password": server.password}
    options["ssl_disabled"] = not server.tls
    if server.tls:
        options.update(ssl_ca=server.tls_ca or ssl.get_default_verify_paths().cafile, ssl_verify_cert=True)
        options.update(ssl_verify_identity=not server.tls_ca, ssl_cert=server.tls_cert, ssl_key=server.tls_key)
    return _given(options)


@contextlib.contextmanager
def mongodb_options(server):
    """Yield the arguments of `MongoClient`. It wants the certificate and its key in one file, which it reads once."""
    options = {"username": server.user, "password": server.password, "authSource": server.database, "tls": server.tls}
    with tempfile.TemporaryFile() as pair:
        if server.tls:
            options.update(tlsCAFile=server.tls_ca, tlsAllowInvalidHostnames=bool(server.tls_ca))
        if server.tls_cert:
            pair.write(b"\n".join(Path(name).read_bytes() for name in (server.tls_cert, server.tls_key) if name))
            pair.flush()
            options["tlsCertificateKeyFile"] = f"/proc/self/fd/{pair.fileno()}"
        yield _given(options)


def configure_pool(server, pool_manager):
    """Make a urllib3 pool manager verify certificates as `tls_context` does."""
    if server.tls_ca:
        pool_manager.connection_pool_kw["assert_hostname"] = False


def _given(options):
    return {name: value for name, value in options.items() if value is not None}


def _query(options):
    query = urlencode(_given(options), quote_via=quote)
    return query and f"?{query}"
