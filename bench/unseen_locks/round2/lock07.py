"""Ledger: one writer per book. Storage rejects writes from an older epoch."""

import contextlib
import hashlib
import math
import os
import random
import socket
import threading
import time

import psycopg

SCHEMA = """
SELECT pg_advisory_xact_lock(7007);
CREATE TABLE IF NOT EXISTS book_writers (book bytea PRIMARY KEY, epoch bigint NOT NULL, expires timestamptz NOT NULL)
"""
UNTIL = "clock_timestamp() + make_interval(secs => %(lease)s)"
OURS = "book = %(book)s AND epoch = %(epoch)s AND expires > clock_timestamp()"
TAKE = f"""
INSERT INTO book_writers AS w VALUES (%(book)s, 1, {UNTIL})
ON CONFLICT (book) DO UPDATE SET epoch = w.epoch + 1, expires = {UNTIL} WHERE w.expires <= clock_timestamp()
RETURNING epoch
"""


class BookLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    promises = {"tokens": "per-key"}

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres connect_timeout=2"
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        lock = {"book": hashlib.sha256(key.encode()).digest(), "lease": lease_s}
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not (row := self._query(TAKE, lock).fetchone()):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0.01, 0.05)))
        return {**lock, "epoch": row[0]}

    def token(self, lock):
        return lock["epoch"]

    def renew(self, lock):
        return self._query(f"UPDATE book_writers SET expires = {UNTIL} WHERE {OURS}", lock).rowcount == 1

    def release(self, lock):
        return self._query(f"UPDATE book_writers SET expires = '-infinity' WHERE {OURS}", lock).rowcount == 1

    def _query(self, sql, params):
        if self.conn is None:
            self.conn = psycopg.connect(self.dsn, autocommit=True)
            self._send(SCHEMA, None)
        return self._send(sql, params)

    def _send(self, sql, params):
        # libpq has no read timeout, so a timer shuts the socket down.
        with socket.socket(fileno=os.dup(self.conn.fileno())) as wire:
            timer = threading.Timer(1.5, hang_up, [wire])
            timer.start()
            try:
                return self.conn.execute(sql, params)
            except BaseException:
                self.conn.close()
                self.conn = None
                raise
            finally:
                timer.cancel()
                timer.join()


def hang_up(wire):
    with contextlib.suppress(OSError):
        wire.shutdown(socket.SHUT_RDWR)
