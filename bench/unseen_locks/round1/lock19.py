"""Assign a queue shard to one consumer, which renews its lease between batches."""

import hashlib
import math
import os
import socket
import threading
import time
import uuid
from types import SimpleNamespace

import psycopg

SCHEMA = """
DO $$ BEGIN
    PERFORM pg_advisory_xact_lock(4711);
    CREATE TABLE IF NOT EXISTS shards (name text PRIMARY KEY, owner text, epoch bigint, expires timestamptz);
END $$
"""
TAKE = """
INSERT INTO shards AS s VALUES (%s, %s, 1, clock_timestamp() + make_interval(secs => %s))
ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, epoch = s.epoch + 1, expires = excluded.expires
WHERE s.owner IS NULL OR s.expires < clock_timestamp()
RETURNING epoch
"""
MINE = "WHERE name = %s AND owner = %s AND expires > clock_timestamp() RETURNING epoch"
RENEW = f"UPDATE shards SET expires = greatest(expires, clock_timestamp() + make_interval(secs => %s)) {MINE}"
RELEASE = f"UPDATE shards SET owner = NULL {MINE}"


class ShardLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    expected = psycopg.OperationalError
    promises = {"lease": "ends", "tokens": "per-key"}

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres dbname=postgres connect_timeout=2"
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        name, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not (row := self.query(TAKE, (name, owner, lease_s))):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))
        return SimpleNamespace(name=name, owner=owner, epoch=row[0], lease_s=lease_s)

    def token(self, lock):
        return lock.epoch

    def renew(self, lock):
        return self.query(RENEW, (lock.lease_s, lock.name, lock.owner)) is not None

    def release(self, lock):
        return self.query(RELEASE, (lock.name, lock.owner)) is not None

    def query(self, sql, params=None):
        if self.conn is None or self.conn.closed:
            self.conn = psycopg.connect(self.dsn, autocommit=True)
            self.execute(SCHEMA)
        return self.execute(sql, params).fetchone()

    def execute(self, sql, params=None):
        # psycopg has no read timeout, so a timer shuts the socket down.
        with socket.socket(fileno=os.dup(self.conn.fileno())) as sock:
            timer = threading.Timer(1, sock.shutdown, [socket.SHUT_RDWR])
            timer.start()
            try:
                return self.conn.execute(sql, params)
            except psycopg.Error:
                self.conn.close()
                raise
            finally:
                timer.cancel()
                timer.join()
