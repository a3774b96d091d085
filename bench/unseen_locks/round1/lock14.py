"""Keep two billing workers from invoicing the same customer."""

import hashlib
import math
import os
import socket
import threading
import time
import uuid

import psycopg

SCHEMA = """
DO $$ BEGIN
    PERFORM pg_advisory_xact_lock(4711);
    CREATE UNLOGGED TABLE IF NOT EXISTS invoice_locks (name text PRIMARY KEY, owner text, expires timestamptz);
END $$
"""
TAKE = """
INSERT INTO invoice_locks AS l VALUES (%s, %s, clock_timestamp() + make_interval(secs => %s))
ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, expires = excluded.expires
WHERE l.expires < clock_timestamp()
RETURNING owner
"""
RELEASE = "DELETE FROM invoice_locks WHERE name = %s AND owner = %s RETURNING expires > clock_timestamp()"


class InvoiceLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    expected = psycopg.OperationalError
    promises = {"lease": "ends", "survives": ["restart"]}

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres dbname=postgres connect_timeout=2"
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        name, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self.query(TAKE, (name, owner, lease_s)):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))
        return name, owner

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
