"""Settings shared by the adapters of the official Kubernetes client."""

import math


def configuration(client, server):
    """Without `tls` in the scenario, the server is one that Fencepost started."""
    token = server.password if server.tls else "fencepost"
    config = client.Configuration(f"https://{server.host}:{server.port}")
    config.api_key = {"BearerToken": f"Bearer {token}"} if token else {}
    config.verify_ssl, config.ssl_ca_cert, config.tls_server_name = server.tls, server.tls_ca, server.tls_name
    config.cert_file, config.key_file = server.tls_cert, server.tls_key
    return config


def timing(lease_s):
    """Return the lease duration, the renew deadline and the retry period. The library allows no shorter ones."""
    lease = max(math.ceil(lease_s), 3)
    return lease, lease / 2, max(lease / 5, 1)
