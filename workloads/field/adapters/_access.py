"""Converts a scenario's `auth` and `tls` settings to the arguments that client libraries expect."""

import ssl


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
    options = {"db": server.database, "username": server.user, "password": server.password}
    if server.tls:
        options.update(ssl=True, ssl_ca_certs=server.tls_ca, ssl_check_hostname=not server.tls_ca)
        options.update(ssl_certfile=server.tls_cert, ssl_keyfile=server.tls_key)
    return {name: value for name, value in options.items() if value is not None}


def postgresql_options(server):
    options = {"host": server.host, "port": server.port, "dbname": server.database or "postgres"}
    options.update(user=server.user or "postgres", password=server.password)
    if server.tls:
        options.update(sslmode="verify-ca" if server.tls_ca else "verify-full", sslrootcert=server.tls_ca or "system")
        options.update(sslcert=server.tls_cert, sslkey=server.tls_key)
    return options
