"""Run each scheduled report on one worker at a time."""

import hashlib
import math
import os
import socket
import threading
import time
import uuid
from datetime import UTC, datetime, timedelta

import psycopg

SCHEMA = """
DO $$ BEGIN
    PERFORM pg_advisory_xact_lock(4711);
    CREATE TABLE IF NOT EXISTS schedule_locks (name text PRIMARY KEY, owner text, locked_until timestamptz);
END $$
"""
TAKE = """
INSERT INTO schedule_locks AS l VALUES (%s, %s, %s)
ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, locked_until = excluded.locked_until
WHERE l.locked_until < clock_timestamp()
RETURNING owner
"""
RELEASE = "DELETE FROM schedule_locks WHERE name = %s AND owner = %s RETURNING locked_until > clock_timestamp()"


class ScheduleLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    expected = psycopg.OperationalError
    promises = {"lease": "ends"}

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres dbname=postgres connect_timeout=2"
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        name, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            locked_until = datetime.now(UTC) + timedelta(seconds=lease_s)
            if self.query(TAKE, (name, owner, locked_until)):
                return name, owner
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))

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
