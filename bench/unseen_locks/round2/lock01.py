"""Catalogue locks: exports read a dataset together, and a rebuild needs it alone."""

import hashlib
import math
import random
import time
import uuid

import psycopg

SCHEMA = """
SELECT pg_advisory_xact_lock(7001);
CREATE TABLE IF NOT EXISTS dataset_locks (
    dataset bigint, owner uuid, exclusive boolean NOT NULL, expires timestamptz NOT NULL, PRIMARY KEY (dataset, owner))
"""
CLAIM = """
INSERT INTO dataset_locks
SELECT %(dataset)s, %(owner)s, %(exclusive)s, clock_timestamp() + make_interval(secs => %(lease)s)
WHERE NOT EXISTS (
    SELECT 1 FROM dataset_locks
    WHERE dataset = %(dataset)s AND expires > clock_timestamp() AND (exclusive OR %(exclusive)s))
"""
DROP = "DELETE FROM dataset_locks WHERE dataset = %s AND owner = %s RETURNING expires > clock_timestamp()"


class DatasetLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    promises = {"shared": True}

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres connect_timeout=2 tcp_user_timeout=2000"
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        return self._wait(key, True, lease_s, wait_s)

    def acquire_shared(self, key, lease_s, wait_s):
        return self._wait(key, False, lease_s, wait_s)

    def release(self, lock):
        row = self._db().execute(DROP, lock).fetchone()
        return bool(row and row[0])

    def _wait(self, key, exclusive, lease_s, wait_s):
        dataset = int.from_bytes(hashlib.sha256(key.encode()).digest()[:8], "big", signed=True)
        claim = {"dataset": dataset, "owner": uuid.uuid4(), "exclusive": exclusive, "lease": lease_s}
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self._claim(claim):
            if time.monotonic() >= deadline:
                return None
            time.sleep(random.uniform(0.01, 0.04))
        return dataset, claim["owner"]

    def _claim(self, claim):
        conn = self._db()
        with conn.transaction():
            # Claims on one dataset take turns.
            conn.execute("SELECT pg_advisory_xact_lock(%(dataset)s)", claim)
            return conn.execute(CLAIM, claim).rowcount == 1

    def _db(self):
        if self.conn is None or self.conn.closed:
            options = "-c statement_timeout=2000 -c idle_in_transaction_session_timeout=1000"
            conn = psycopg.connect(self.dsn, autocommit=True, options=options)
            conn.execute(SCHEMA)
            conn.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
            self.conn = conn
        return self.conn
