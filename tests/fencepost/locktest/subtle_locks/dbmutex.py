"""django-db-mutex, which has one lease per application: every acquire deletes all older rows, of any lock."""

import django
from django.conf import settings


class DbMutex:
    server = "postgresql"
    packages = ["django-db-mutex==3.1.0", "django==4.2.16", "psycopg2-binary==2.9.10"]
    unpromised = ["timely"]

    def __init__(self, server):
        if settings.configured:
            return
        db = {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": "postgres",
            "USER": "postgres",
            "HOST": server.host,
            "PORT": server.port,
        }
        settings.configure(
            DATABASES={"default": db}, INSTALLED_APPS=["db_mutex"], USE_TZ=True, DB_MUTEX_TTL_SECONDS=server.lease_s
        )
        django.setup()
        from django.db import connection, transaction

        with transaction.atomic(), connection.cursor() as c:  # the app's migration, once for all clients
            c.execute("SELECT pg_advisory_xact_lock(1)")
            c.execute(
                "CREATE TABLE IF NOT EXISTS db_mutex_dbmutex (id serial PRIMARY KEY,"
                " lock_id varchar(256) NOT NULL UNIQUE, creation_time timestamptz NOT NULL)"
            )

    def acquire(self, key, lease_s, wait_s):
        from db_mutex import DBMutexError
        from db_mutex.db_mutex import db_mutex

        mutex = db_mutex(key)
        try:
            mutex.start()
        except DBMutexError:
            return None
        return mutex

    def release(self, mutex):
        from db_mutex import DBMutexTimeoutError

        try:
            mutex.stop()
        except DBMutexTimeoutError:
            return False
