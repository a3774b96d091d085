"""PostgreSQL's advisory locks, each on a connection of its own, with which it ends."""

import psycopg
from _access import postgresql_options


class AdvisoryLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.3.10"]
    promises = {"lease": "session", "survives": []}

    def __init__(self, server):
        self.where = postgresql_options(server)

    def acquire(self, key, lease_s, wait_s):
        connection = psycopg.connect(**self.where, autocommit=True)
        if wait_s:
            connection.execute(f"SET lock_timeout = {int(wait_s * 1000)}")
            try:
                connection.execute("SELECT pg_advisory_lock(hashtext(%s))", [key])
                return connection
            except psycopg.errors.LockNotAvailable:
                pass
        elif connection.execute("SELECT pg_try_advisory_lock(hashtext(%s))", [key]).fetchone()[0]:
            return connection
        connection.close()
        return None

    def release(self, connection):
        connection.execute("SELECT pg_advisory_unlock_all()")
        connection.close()

    def held(self, connection):
        return not connection.closed


class Pooled(AdvisoryLock):
    """Through a pooler that lends a connection for one transaction."""

    server = "postgresql-pgbouncer"
