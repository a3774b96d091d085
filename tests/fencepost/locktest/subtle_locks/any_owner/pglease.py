"""Leases in a PostgreSQL table, with fencing tokens and a heartbeat."""

import logging
import threading
import time
import uuid

import psycopg

log = logging.getLogger(__name__)

SCHEMA = """CREATE TABLE IF NOT EXISTS leases (
    name text PRIMARY KEY, owner text, token bigint NOT NULL, expires_at timestamptz NOT NULL)"""

TAKE = """INSERT INTO leases VALUES (%(name)s, %(owner)s, 1, now() + %(ttl)s * interval '1 s')
    ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, token = leases.token + 1, expires_at = excluded.expires_at
    WHERE leases.owner IS NULL OR leases.expires_at < now() RETURNING token"""
EXTEND = """UPDATE leases SET expires_at = now() + %(ttl)s * interval '1 s'
    WHERE name = %(name)s AND owner = %(owner)s RETURNING 1"""
FREE = "UPDATE leases SET owner = NULL WHERE name = %(name)s AND owner IS NOT NULL RETURNING 1"


class LeaseTimeout(Exception):
    """Someone else holds the lease."""


class Leases:
    def __init__(self, dsn):
        self._dsn, self._conn, self._mutex = dsn, None, threading.Lock()

    def migrate(self):
        with psycopg.connect(self._dsn) as conn:
            conn.execute("SELECT pg_advisory_xact_lock(4711)")
            conn.execute(SCHEMA)

    def _one(self, sql, **params):
        with self._mutex:
            if self._conn is None or self._conn.closed:
                self._conn = psycopg.connect(self._dsn, autocommit=True, connect_timeout=2)
            return self._conn.execute(sql, params).fetchone()

    def acquire(self, name, ttl=30.0, timeout=0.0):
        owner, deadline = uuid.uuid4().hex, time.monotonic() + timeout
        while True:
            asked = time.monotonic()
            row = self._one(TAKE, name=name, owner=owner, ttl=ttl)
            if row:
                return Lease(self, name, owner, row[0], ttl, asked)
            if time.monotonic() >= deadline:
                raise LeaseTimeout(name)
            time.sleep(0.1)


class Lease:
    def __init__(self, leases, name, owner, token, ttl, asked):
        self._leases, self.name, self._owner, self.token, self._ttl = leases, name, owner, token, ttl
        self._over, self._until = threading.Event(), asked + ttl
        threading.Thread(target=self._heartbeat, daemon=True).start()

    @property
    def valid(self):
        return not self._over.is_set() and time.monotonic() < self._until

    def _heartbeat(self):
        while not self._over.wait(self._ttl / 3):
            asked = time.monotonic()
            try:
                if not self._leases._one(EXTEND, name=self.name, owner=self._owner, ttl=self._ttl):
                    self._over.set()
                self._until = asked + self._ttl
            except psycopg.Error:
                log.warning("heartbeat for %s failed, will retry", self.name)

    def release(self):
        self._over.set()
        return bool(self._leases._one(FREE, name=self.name, owner=self._owner))
