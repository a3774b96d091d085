"""An S3 object that boto3 writes conditionally. It contains the end of the lease, by the clients' clocks."""

import time
import uuid

from _s3_bucket import connect


class S3Lock:
    server = "s3"
    packages = ["boto3==1.45.8"]
    unpromised = ["clocks"]

    def __init__(self, server):
        self.s3 = connect(server)

    def put(self, key, until, **condition):
        try:  # the UUID makes each ETag unique
            return key, self.s3.put_object(Bucket="locks", Key=key, Body=f"{until} {uuid.uuid4()}", **condition)["ETag"]
        except self.s3.exceptions.ClientError as error:
            if error.response["Error"]["Code"] != "PreconditionFailed":
                raise

    def take(self, key, lease_s):
        try:
            old = self.s3.get_object(Bucket="locks", Key=key)
        except self.s3.exceptions.NoSuchKey:
            return self.put(key, time.time() + lease_s, IfNoneMatch="*")
        expired = float(old["Body"].read().split()[0]) < time.time()
        return expired and self.put(key, time.time() + lease_s, IfMatch=old["ETag"])

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        while not (lock := self.take(key, lease_s)) and time.monotonic() < end:
            time.sleep(0.1)
        return lock

    def release(self, lock):
        return self.put(lock[0], 0, IfMatch=lock[1]) is not None
