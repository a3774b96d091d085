import contextlib

import django
from django.conf import settings
from django.db import connection, transaction
from django_pglocks import advisory_lock


class InTransaction:
    """The lock is taken inside a transaction, which its body aborts."""

    server = "postgresql"
    packages = ["django-pglocks==1.0.4", "django==4.2.16", "psycopg2-binary==2.9.10", "six==1.16.0"]
    promises = {"lease": "session"}
    unpromised = ["answers", "timely"]

    def __init__(self, server):
        if not settings.configured:
            db = {
                "ENGINE": "django.db.backends.postgresql",
                "NAME": "postgres",
                "USER": "postgres",
                "HOST": server.host,
                "PORT": server.port,
            }
            settings.configure(DATABASES={"default": db})
            django.setup()

    @contextlib.contextmanager
    def lock(self, key, lease_s, wait_s):
        with transaction.atomic(), advisory_lock(key, wait=wait_s != 0) as granted:
            yield granted

    def failing_body(self, lock):
        connection.cursor().execute("SELECT 1/0")
