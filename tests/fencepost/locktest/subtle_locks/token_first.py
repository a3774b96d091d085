"""A PostgreSQL lease whose token is drawn before the lock is taken, so a later holder can have a smaller one."""

import time
import uuid

import psycopg

SCHEMA = """
SELECT pg_advisory_xact_lock(1);
CREATE TABLE IF NOT EXISTS leases (name text PRIMARY KEY, owner text, token bigint, until timestamptz);
CREATE SEQUENCE IF NOT EXISTS fence
"""


class TokenFirst:
    server = "postgresql"
    packages = ["psycopg[binary]==3.3.10"]

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres connect_timeout=3"
        self.db = None
        self.sql(SCHEMA)

    def sql(self, query, *values):
        if self.db is None or self.db.closed:
            self.db = psycopg.connect(self.dsn, autocommit=True)
        return self.db.execute(query, values or None)

    def take(self, key, owner, lease_s):
        token = self.sql("SELECT nextval('fence')").fetchone()[0]
        taken = self.sql(
            """INSERT INTO leases VALUES (%s, %s, %s, now() + %s * interval '1 second')
               ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, token = excluded.token, until = excluded.until
               WHERE leases.until < now()""",
            key,
            owner,
            token,
            lease_s,
        ).rowcount
        return taken and token

    def acquire(self, key, lease_s, wait_s):
        owner, end = uuid.uuid4().hex, time.monotonic() + wait_s
        while not (token := self.take(key, owner, lease_s)):
            if time.monotonic() >= end:
                return None
            time.sleep(0.2)
        return key, owner, token

    def release(self, lock):
        query = "UPDATE leases SET owner = NULL, until = '-infinity' WHERE name = %s AND owner = %s"
        return self.sql(query, *lock[:2]).rowcount == 1

    def token(self, lock):
        return lock[2]
