"""django-pglocks' advisory lock, which either blocks without a limit or does not wait."""

import zlib

import django_pglocks
from django.conf import settings

django_pglocks.long = int  # The only name of Python 2 that 1.0.1 uses.


class AdvisoryLock:
    server = "postgresql"
    packages = ["django-pglocks==1.0.1", "django==2.2.28", "psycopg2-binary==2.9.10"]
    python = "<3.12"
    promises = {"lease": "session"}
    unpromised = ["timely", "answers"]

    def __init__(self, server):
        database = {"HOST": server.host, "PORT": server.port, "NAME": "postgres", "USER": "postgres"}
        settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **database}})

    def lock(self, key, lease_s, wait_s):
        return django_pglocks.advisory_lock(zlib.crc32(key.encode()), wait=wait_s != 0)
