"""Serialize a tenant's migrations with an advisory lock on a dedicated connection."""

import hashlib
import math

import psycopg


class MigrationLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    expected = psycopg.OperationalError
    promises = {"lease": "session", "survives": []}
    safe_for = ["threads"]

    def __init__(self, server):
        self.dsn = (
            f"host={server.host} port={server.port} user=postgres dbname=postgres "
            "connect_timeout=2 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1"
        )

    def acquire(self, key, lease_s, wait_s):
        number = int.from_bytes(hashlib.sha256(key.encode()).digest()[:8], "big", signed=True)
        conn = psycopg.connect(self.dsn, autocommit=True)
        try:
            if wait_s >= 0:
                conn.execute("SELECT set_config('lock_timeout', %s, false)", [f"{math.ceil(wait_s * 1000)}ms"])
            conn.execute("SELECT pg_advisory_lock(%s::bigint)", [number])
        except psycopg.errors.LockNotAvailable:
            conn.close()
            return None
        except BaseException:
            conn.close()
            raise
        return conn, number

    def held(self, lock):
        conn, _ = lock
        try:
            conn.execute("SELECT 1")
        except psycopg.OperationalError:
            conn.close()
        return not conn.closed

    def release(self, lock):
        conn, number = lock
        if conn.closed:
            return False
        try:
            return conn.execute("SELECT pg_advisory_unlock(%s::bigint)", [number]).fetchone()[0]
        finally:
            conn.close()
