"""Creates a boto3 client and the bucket `locks`, without the user's AWS configuration or instance metadata."""

import contextlib
import os

import boto3
from _access import configure_pool
from botocore.config import Config

os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)
for name in ("AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_DEFAULTS_MODE", "AWS_CSM_ENABLED"):
    os.environ.pop(name, None)


def connect(server):
    # A retried conditional write fails because of its own first attempt.
    config = Config(retries={"total_max_attempts": 1}, connect_timeout=3, read_timeout=3, proxies={})
    if server.tls_cert:
        config = config.merge(Config(client_cert=(server.tls_cert, server.tls_key)))
    session = boto3.Session(server.user or "fencepost", server.password or "fencepost", region_name="us-east-1")
    endpoint = f"{'https' if server.tls else 'http'}://{server.host}:{server.port}"
    s3 = session.client("s3", endpoint_url=endpoint, config=config, verify=server.tls_ca)
    configure_pool(server, s3._endpoint.http_session._manager)  # botocore has no option for this
    with contextlib.suppress(s3.exceptions.BucketAlreadyOwnedByYou):
        s3.create_bucket(Bucket="locks")
    return s3
