"""Lock a search index for a rebuild. The token versions the published segments."""

import hashlib
import math
import os
import socket
import threading
import time

import psycopg

SCHEMA = """
DO $$ BEGIN
    PERFORM pg_advisory_xact_lock(4711);
    CREATE SEQUENCE IF NOT EXISTS index_lock_ids;
    CREATE TABLE IF NOT EXISTS index_locks (name text PRIMARY KEY, id bigint, expires timestamptz);
END $$
"""
TAKE = """
INSERT INTO index_locks AS l VALUES (%s, %s, clock_timestamp() + make_interval(secs => %s))
ON CONFLICT (name) DO UPDATE SET id = excluded.id, expires = excluded.expires
WHERE l.expires < clock_timestamp()
RETURNING id
"""
RELEASE = "DELETE FROM index_locks WHERE name = %s AND id = %s RETURNING expires > clock_timestamp()"


class IndexLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    expected = psycopg.OperationalError
    promises = {"lease": "ends", "tokens": "per-key"}

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres dbname=postgres connect_timeout=2"
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        name = hashlib.sha256(key.encode()).hexdigest()
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        (lock_id,) = self.query("SELECT nextval('index_lock_ids')")
        while not self.query(TAKE, (name, lock_id, lease_s)):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))
        return name, lock_id

    def token(self, lock):
        return lock[1]

    def release(self, lock):
        row = self.query(RELEASE, lock)
        return bool(row and row[0])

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
