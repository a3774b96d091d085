"""Reporting: one refresh per materialised view. Waiters queue in PostgreSQL instead of polling."""

import hashlib
import time

import psycopg


class RefreshLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    promises = {"lease": "session", "survives": []}
    safe_for = ["threads"]

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres connect_timeout=5 tcp_user_timeout=3000"

    def acquire(self, key, lease_s, wait_s):
        started = time.monotonic()
        view = int.from_bytes(hashlib.blake2b(key.encode(), digest_size=8).digest(), "big", signed=True)
        conn = psycopg.connect(self.dsn, autocommit=True, application_name="view-refresh")
        granted = False
        try:
            granted = conn.execute("SELECT pg_try_advisory_lock(%s)", [view]).fetchone()[0]
            if not granted and wait_s != 0:
                if wait_s > 0:
                    # Connecting counts against the caller's limit.
                    left_ms = max(0, round((started + wait_s - time.monotonic()) * 1000))
                    conn.execute("SELECT set_config('lock_timeout', %s, false)", [f"{left_ms}ms"])
                granted = self._queue(conn, view)
        finally:
            if not granted:
                conn.close()
        return (conn, view) if granted else None

    def held(self, lock):
        conn, _ = lock
        query = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND granted AND pid = pg_backend_pid()"
        try:
            return conn.execute(query).fetchone() is not None
        except psycopg.OperationalError:
            return False

    def release(self, lock):
        conn, view = lock
        try:
            return not conn.closed and conn.execute("SELECT pg_advisory_unlock(%s)", [view]).fetchone()[0]
        finally:
            conn.close()

    def _queue(self, conn, view):
        try:
            conn.execute("SELECT pg_advisory_lock(%s)", [view])
        except psycopg.errors.LockNotAvailable:
            return False
        return True
