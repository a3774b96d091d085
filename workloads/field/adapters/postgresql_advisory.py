"""PostgreSQL's advisory locks. Each lock has its own connection and ends with it."""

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
        query = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND granted AND pid = pg_backend_pid()"
        return not connection.closed and connection.execute(query).fetchone() is not None


class Pooled(AdvisoryLock):
    """Connects through pgbouncer in transaction pooling mode."""

    server = "postgresql-pgbouncer"
