"""Settings shared by the adapters of the official Kubernetes client."""

import math


def configuration(client, server):
    """Return the client configuration. Without `tls` in the scenario, assume a server that Fencepost started."""
    token = server.password if server.tls else "fencepost"
    config = client.Configuration(f"https://{server.host}:{server.port}")
    config.api_key = {"BearerToken": f"Bearer {token}"} if token else {}
    config.verify_ssl, config.ssl_ca_cert, config.tls_server_name = server.tls, server.tls_ca, server.tls_name
    config.cert_file, config.key_file = server.tls_cert, server.tls_key
    return config


def timing(lease_s):
    """Return the lease duration, renew deadline and retry period in seconds, raised to the library's minimums."""
    lease = max(math.ceil(lease_s), 3)
    return lease, lease / 2, max(lease / 5, 1)
